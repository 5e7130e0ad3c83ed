"""A command imports only what it needs, and ends without delay. benchmarks/start.py measures the effect."""

from __future__ import annotations

import subprocess
import sys
from typing import TYPE_CHECKING

import pytest

from nornir_stack.cli.find_tasks import entries, summary
from nornir_stack.inventory import load
from nornir_stack.inventory.roles import EVERYONE, EVERYONES_KEYS, Roles, known_roles
from tests import ROOT

if TYPE_CHECKING:
    from pathlib import Path

PRINT_MODULES = """
import atexit, sys
from nornir_stack.cli.main import main
atexit.register(lambda: print(*sys.modules))
sys.exit(main())
"""
CLIENTS = ["asyncssh", "netmiko", "openstack"]
FOR_RUNS = ["cryptography", "jinja2", "pymysql", "rich"]
ENGINE = ["nornir", "pydantic", "ruamel", "nornir_stack.chains", "nornir_stack.inventory"]
# The example inventory has no host that needs them.
OTHER_ROLES = ["nornir_stack.tasks.vm", "nornir_stack.tasks.monitoring", "nornir_stack.tasks.openstack.nova"]


def run_main(*words: str, folder: Path = ROOT) -> subprocess.CompletedProcess[str]:
    command = [sys.executable, "-c", PRINT_MODULES, *words]
    return subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False, timeout=120)


@pytest.mark.parametrize(
    ("line", "code", "unused"),
    [
        ("--help", 0, [*CLIENTS, *FOR_RUNS, *ENGINE, "nornir_stack.tasks"]),
        ("list", 0, [*CLIENTS, *FOR_RUNS, *ENGINE, "nornir_stack.tasks.galera"]),
        ("inventory check -i inventory", 0, [*CLIENTS, *FOR_RUNS, *OTHER_ROLES, "nornir_stack.execution.runner"]),
        ("run galera.status -i inventory --limit nobody", 2, [*CLIENTS, *OTHER_ROLES]),  # ends before it connects
    ],
)
def test_a_command_does_not_import_what_it_does_not_use(line: str, code: int, unused: list[str]) -> None:
    done = run_main(*line.split())
    assert done.returncode == code, done.stderr
    imported = done.stdout.splitlines()[-1].split()
    assert "nornir_stack.cli.main" in imported
    assert [name for name in unused if name in imported] == []


PLAIN_SCRIPT = """
import sys
import nornir_stack
from nornir_stack import Chain, Node, Stage, all_hosts

def look(task):
    Node(task).read("true")

with nornir_stack.open(sys.argv[1]) as nr:
    assert Chain("look", Stage("look", [look], all_hosts)).run(nr, dry_run=True).ok
print(*sys.modules)
"""


def run_python(code, *arguments):
    done = subprocess.run([sys.executable, "-c", code, *arguments], capture_output=True, text=True, check=False, timeout=120)
    assert (done.returncode, done.stderr) == (0, "")
    return done.stdout


def test_a_script_for_plain_hosts_imports_no_domain_and_no_renderer(tmp_path):
    """The user's own keys do not change that, in any of the three files."""
    (tmp_path / "hosts.yaml").write_text("web1: {groups: [shop], data: {connection: local, rack: a}}")
    (tmp_path / "groups.yaml").write_text("shop: {data: {release: two}}")
    (tmp_path / "defaults.yaml").write_text("data: {owner: kim}")
    imported = run_python(PLAIN_SCRIPT, tmp_path).split()
    unused = [*CLIENTS, *FOR_RUNS, "nornir_stack.tasks", "nornir_stack.cli", "nornir_stack.lab", "nornir_stack.reports.html"]
    assert "nornir_stack.execution.executor" in imported
    assert [name for name in unused if name in imported] == []


def test_the_listed_keys_are_those_of_the_settings():
    """A new settings class needs its key in nornir_stack/inventory/roles.py."""
    roles, _ = known_roles()
    assert Roles().list_settings_keys() == {cls.key for classes in roles.values() for cls in classes}
    assert {cls.key for cls in roles[EVERYONE]} == EVERYONES_KEYS


def test_the_settings_for_all_hosts_need_no_check_without_their_key():
    """That is why an inventory without the key does not import them."""
    inventory = load(ROOT / "inventory").inventory
    for cls in Roles()[EVERYONE]:
        settings = cls()
        assert not any(hasattr(cls, name) for name in ("from_host", "login_addresses", "names", "jump_routes"))
        assert list(getattr(settings, "addresses", tuple)()) == []
        assert not hasattr(cls, "check") or not list(cls.check(dict.fromkeys(inventory.hosts, settings), inventory))


AT_EXIT = """
import atexit, gc, sys
before = gc.get_freeze_count()
atexit.register(lambda: print(gc.get_freeze_count() > before))
import nornir_stack
"""


def test_a_program_ends_without_garbage_collections():
    assert run_python(AT_EXIT + "from nornir_stack.connections.event_loop import get_loop; get_loop()") == "True\n"


@pytest.mark.parametrize(
    "ending",
    [
        "file = open(sys.argv[1], 'w'); file.write('kept')",
        "class Log: file = open(sys.argv[1], 'w')\nLog.file.write('kept')",
        "class Late:\n def __del__(self, open=open, path=sys.argv[1]): open(path, 'w').write('kept')\nlate = Late(); late.me = late",
    ],
)
def test_the_finalizers_of_a_program_still_run_at_its_end(ending, tmp_path):
    assert run_python(AT_EXIT + ending, tmp_path / "out") == "False\n"
    assert (tmp_path / "out").read_text() == "kept"


def test_a_local_connection_does_not_import_an_ssh_client():
    code = "import sys, nornir_stack.connections.local; sys.exit('asyncssh' in sys.modules)"
    assert subprocess.run([sys.executable, "-c", code], cwd=ROOT, check=False).returncode == 0


def test_the_source_has_the_summary_of_the_function() -> None:
    """`list` reads the source, and `list --all` imports it."""
    own = [entry for entry in entries() if entry.domain]
    assert [entry.read_summary() for entry in own] == [summary(entry.load()) for entry in own]
