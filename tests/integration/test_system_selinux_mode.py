"""A VM with SELinux and Debian's policy."""

from __future__ import annotations

from contextlib import ExitStack
from typing import TYPE_CHECKING

import pytest

from nornir_stack.node import Node
from nornir_stack.tasks.system.facts import facts
from nornir_stack.tasks.system.selinux import file_context, selinux_mode
from tests.integration import usermode
from tests.integration.conftest import nornir
from tests.integration.test_system_with_own_kernel import good, inside, one, twice

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from nornir.core import Nornir
    from nornir.core.task import Task

    from nornir_stack.lab import Lab
    from nornir_stack.results.task_result import Result

PACKAGES = ("policycoreutils-python-utils", "selinux-policy-default")


@pytest.fixture(scope="module")
def nr(boot: Callable[..., Lab], tmp_path_factory: pytest.TempPathFactory) -> Iterator[Nornir]:
    """Label the files at the first boot. From the second boot on, the processes have their domains."""
    lab = boot("n1")  # the VM uses its bridge and its keys
    machine = usermode.made(lab, tmp_path_factory.mktemp("selinux"), "node1", PACKAGES)
    with ExitStack() as stack:
        nr = stack.enter_context(nornir(lab, {}))
        usermode.known(nr, lab, machine, ["db"], {})
        with usermode.running(lab, machine, memory_mib=768, security="selinux"):
            inside(nr, "node1", "restorecon -RFx -e /usr/share / && sync")
            nr.close_connections()
        stack.enter_context(usermode.running(lab, machine, memory_mib=768, security="selinux"))
        stack.callback(nr.close_connections)
        yield nr


def type_of(nr: Nornir, path: str) -> str:
    return inside(nr, "node1", f"stat -c %C {path}").split(":")[2]


def test_the_mode_changes(nr: Nornir) -> None:
    """Each mode is set once."""
    for mode in ("enforcing", "permissive", "enforcing"):
        twice(nr, "node1", selinux_mode, to=mode)
        assert inside(nr, "node1", "getenforce").lower() == mode
        assert good(one(nr, "node1", facts, fresh=True)).value(facts, "node1").selinux == mode


def test_a_data_directory_gets_its_type(nr: Nornir) -> None:
    """The policy and the files get the type once. A file that was moved there is labelled too."""
    inside(nr, "node1", "mkdir /srv/mysql; touch /srv/mysql/old")
    for script in (":", "touch /root/moved; mv /root/moved /srv/mysql/old"):
        inside(nr, "node1", script)
        twice(nr, "node1", file_context, path="/srv/mysql", type="mysqld_db_t")
        assert type_of(nr, "/srv/mysql/old") == "mysqld_db_t"


def write(task: Task) -> Result[None]:
    node = Node(task)
    node.write_file("/etc/hosts", "127.0.0.1 localhost node1\n")
    node.make_directory("/etc/mysql")
    node.write_file("/etc/mysql/my.cnf", "[mysqld]\n")
    return node.result()


def test_files_have_their_types(nr: Nornir) -> None:
    """A replaced file keeps its type, and a new one has that of the policy."""
    good(one(nr, "node1", write))
    assert [type_of(nr, path) for path in ("/etc/hosts", "/etc/mysql/my.cnf")] == ["net_conf_t", "mysqld_etc_t"]
