"""Text in an argument means what it means on the command line, on every path to a task."""

import inspect

import pytest
from nornir.plugins.runners import SerialRunner

from nornir_stack import Duration, Node, UsageError, all_hosts, bind, chain, parses_arguments
from nornir_stack.cli.find_tasks import entries
from nornir_stack.cli.parameters import arguments, parameters
from nornir_stack.signatures import signature_of
from nornir_stack.tasks import system
from nornir_stack.value_parsers import as_written
from tests.unit.fleets import fleet
from tests.unit.system.test_people import ACCOUNTS

NOT_SECONDS = {"days", "hours", "flow_control", "disk_free"}


@pytest.fixture
def site(scripted):
    site = scripted(fleet({"web": ["web1"]}))
    site["web1"].answer("read the users and groups", ACCOUNTS)
    return site


@parses_arguments
def echo(task, wipe: bool = False, *, keep: bool = True, port: int | None = None, wait: Duration = 1, version: str = ""):
    return {"wipe": wipe, "keep": keep, "port": port, "wait": wait, "version": version}


@pytest.mark.parametrize("path", ["direct", "run_task", "task.run"])
@pytest.mark.parametrize(("wipe", "command"), [("no", "userdel -- kim"), ("yes", "delete /home/kim")])
def test_no_keeps_the_home(site, path, wipe, command):
    given = {"user": "kim", "present": False, "remove_home": wipe}

    def leave(task):
        if path == "direct":
            system.user(task, **given)
        elif path == "run_task":
            Node(task).run_task(system.user, **given)
        else:
            task.run(system.user, **given)

    report = site.run(leave, dry_run=True)
    assert command in report.stages[0].hosts[0].tasks[0].changes[-1]


def test_both_runners_pass_the_parsed_value(site):
    for nr in (site.nr, site.nr.with_runner(SerialRunner())):
        assert nr.run(echo, wipe="no")["web1"].result["wipe"] is False


def test_each_kind_has_its_parser():
    parsed = echo(None, "off", keep="No", port="80", wait="2m", version=as_written(1.1, "1.10"))
    assert parsed == {"wipe": False, "keep": False, "port": 80, "wait": 120.0, "version": "1.10"}


@pytest.mark.parametrize(
    ("given", "message"),
    [({"keep": ""}, "true or false"), ({"keep": None}, "found None"), ({"port": "010"}, "octal"), ({"wait": "1M"}, "duration")],
)
def test_a_doubtful_value_is_refused(given, message):
    with pytest.raises(UsageError, match=message):
        echo(None, **given)


def test_a_task_that_does_not_parse_gets_no_text_for_a_duration():
    def pause(task, wait: Duration = 1): ...

    with pytest.raises(UsageError, match="needs @parses_arguments"):
        bind(pause, wait="2s")


def test_a_chain_function_gets_parsed_values(site):
    received = []

    @chain(hosts=all_hosts)
    def clean(run, *, wipe: bool, wait: Duration):
        received.append((wipe, wait))

    clean(wipe="no", wait="5m").run(site.nr)
    assert received == [(False, 300.0)]


def test_the_methods_of_a_node_parse_their_switches(site):
    def cut(task):
        Node(task).change("ip", "link", "set", "eth0", "down", keeps_connection="no")

    assert "can cut the connection" in site.run(cut).stages[0].hosts[0].tasks[0].error
    for name, method in inspect.getmembers(Node, inspect.isfunction):
        has_switch = any(parameter.annotation == "bool" for parameter in signature_of(method).parameters.values())
        assert name.startswith("_") or not has_switch or hasattr(method, "parses_arguments"), name


def test_each_command_parses_its_arguments():
    """Put `@parses_arguments` on a new one, and give its seconds the type `Duration`."""
    for entry in entries():
        function = entry.load()
        is_chain_function = "__signature__" in vars(function)
        assert is_chain_function or hasattr(function, "parses_arguments") or not parameters(function), entry.name
        assert {parameter.name for parameter in parameters(function) if parameter.type == "float"} <= NOT_SECONDS, entry.name


def test_the_command_line_takes_units():
    assert arguments(system.reboot, ["timeout=5m"]) == {"timeout": 300.0}
    assert arguments(system.wait_for, ["timeout=1.5"]) == {"timeout": 1.5}
