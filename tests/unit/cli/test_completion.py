"""The Tab key completes hosts, roles, choices and folders."""

from io import StringIO

import pytest
from argcomplete import CompletionFinder

from nornir_stack.cli.completion import HOST_PARAMETERS
from nornir_stack.cli.find_tasks import entries
from nornir_stack.cli.options.parser import build
from nornir_stack.cli.parameters import parameters
from tests import ROOT


@pytest.mark.parametrize(
    ("line", "wanted"),
    [
        ("run galera.deploy --limit l", ["lb1"]),
        ("exec uptime --limit db1,-m", ["db1,-member"]),
        ("run galera.deploy lost=db1,db", ["db1,db1", "db1,db2", "db1,db3"]),
        ("run horizon.tune php=", ["keep", "fpm"]),
        ("run galera.recover backup_first=", ["yes", "no"]),
        ("lock break l", ["lb1"]),
        ("schedule run d", ["drift"]),
        ("lab ssh l", ["lb1"]),
        ("inventory show l", ["lb1"]),
        ("report --output j", ["json", "junit"]),
        ("inventory check -i nornir_stack/cl", ["nornir_stack/cli/"]),
    ],
)
def test_hosts_roles_choices_and_folders_complete(line, wanted, monkeypatch):
    """Each is offered where it fits. test_cli.py completes in a separate process, as a shell does."""
    typed = f"nornir-stack {line}"
    environment = {
        "_ARGCOMPLETE": "1",
        "_ARGCOMPLETE_SHELL": "bash",
        "_ARGCOMPLETE_IFS": "\n",
        "_ARGCOMPLETE_COMP_WORDBREAKS": " \t\n\"'><=;|&(:",
        "COMP_LINE": typed,
        "COMP_POINT": str(len(typed)),
    }
    for name, value in environment.items():
        monkeypatch.setenv(name, value)
    monkeypatch.chdir(ROOT)
    monkeypatch.setattr(CompletionFinder, "_init_debug_stream", lambda _: None)  # it would take descriptor 9 from pytest
    answers = StringIO()
    CompletionFinder()(build(), exit_method=lambda _: None, output_stream=answers)
    assert [answer.strip() for answer in answers.getvalue().splitlines()] == wanted


def test_parameters_that_complete_hosts_exist() -> None:
    """A renamed parameter would lose its completion."""
    assert {one.name for entry in entries() for one in parameters(entry.load())} >= HOST_PARAMETERS
