"""The tasks that edit keys, names, kernel settings and repositories keep what others wrote, and keep the host usable."""

from __future__ import annotations

import subprocess
from typing import TYPE_CHECKING, Any

import pytest

from nornir_stack import Node, bind
from nornir_stack.inventory import learned_keys_file
from nornir_stack.node.login_checks import _TIMER
from nornir_stack.tasks.keys.known_hosts import add_known_host, generate_host_key
from nornir_stack.tasks.system.hostnames import hostname, hosts_file
from nornir_stack.tasks.system.people.authorized_keys import authorized_keys
from nornir_stack.tasks.system.software.repositories import (
    package_mirror,
    package_proxy,
    pin_packages,
    remove_repository,
    repository,
)
from nornir_stack.tasks.system.sysctl import sysctl
from tests.unit.fleets import fleet
from tests.unit.scripted import Reply, reasons
from tests.unit.system.models import ROCKY_9, list_changes

if TYPE_CHECKING:
    from pathlib import Path

    from nornir.core.task import Task

    from nornir_stack import Result
    from nornir_stack.execution.chain_parts import BoundTask
    from tests.unit.scripted import Script, Site

OLD_KEY, NEW_KEY = generate_host_key()[1], generate_host_key()[1]
KEYS_FILE = "/home/ops/.ssh/authorized_keys"
USER = "ops:x:1000:1000::/home/ops:/bin/sh\ngroup ops\nfiles .ssh/authorized_keys"
FORWARDING = bind(sysctl, values={"net.ipv4.ip_forward": 1})


@pytest.fixture
def site(scripted: Script) -> Site:
    site = scripted(fleet({"db": ["db1"]}))
    site["db1"].files.update({KEYS_FILE: f"{OLD_KEY}\n", "/etc/keys": f"{OLD_KEY}\n", "/etc/hosts": "10.0.0.9 db2\n"})
    return site


@pytest.mark.parametrize(
    ("probe", "keys", "reason"),
    [
        (USER, [], "could not log in"),
        (USER, [NEW_KEY[:-9]], "is not a public key"),
        ("", [NEW_KEY], "does not exist"),
        (f"{USER}\nunsafe", [NEW_KEY], "StrictModes"),
        (f"{USER}\nlink /home/ops/.ssh", [NEW_KEY], "is a symbolic link"),
        (USER.replace(".ssh/authorized_keys", "/etc/keys"), [NEW_KEY], "sshd reads the keys of ops from /etc/keys"),
        (f"{USER} /etc/keys", [NEW_KEY], "can also log in"),
    ],
    ids=["no keys", "cut key", "no user", "unsafe home", "link", "other file", "second file"],
)
def test_keys_are_not_replaced_by_ones_that_would_not_work(site: Site, probe: str, keys: list[str], reason: str) -> None:
    """The operator would be locked out, or an old key would still work."""
    site["db1"].answer("read the SSH directory", probe)
    assert reason in site.refusal(bind(authorized_keys, user="ops", keys=keys, exclusive=True))


@pytest.mark.parametrize(("arguments", "keys"), [({}, [OLD_KEY, NEW_KEY]), ({"exclusive": True}, [NEW_KEY])])
def test_other_keys_are_removed_only_on_request(site: Site, arguments: dict[str, Any], keys: list[str]) -> None:
    """By default the task only adds keys."""
    answer_logins(site)
    assert site.run(bind(authorized_keys, user="ops", keys=[NEW_KEY], **arguments)).ok
    assert site["db1"].files[KEYS_FILE].splitlines() == keys
    assert list_verdicts(site) == ["start", "confirm"]


def answer_logins(site: Site, *, login: int = 0, verdict: int = 0) -> None:
    site["db1"].answer("true", lambda _: Reply(exit_code=login))
    site["db1"]._answers.insert(0, site["db1"]._answers.pop())  # scripts have this word too
    site["db1"].answer("read the SSH directory", USER)
    site["db1"].answer("start the timer", "/timer")
    site["db1"].answer("the change of the logins", Reply(exit_code=verdict))


def list_verdicts(site: Site) -> list[str]:
    return [command.argv[4] for command in site["db1"].commands(_TIMER) if command.argv[4] != "note"]


@pytest.mark.parametrize(
    ("arguments", "login", "verdict", "last", "reason"),
    [
        ({"keys": [NEW_KEY], "exclusive": True}, 1, 0, "undo", "so it was restored"),
        ({"keys": [f'from="192.0.2.1" {OLD_KEY}']}, 1, 0, "undo", "so it was restored"),
        ({"keys": [NEW_KEY], "exclusive": True}, 1, 1, "undo", "its restore failed"),
        ({"keys": [NEW_KEY], "exclusive": True}, 0, 1, "confirm", "took over 60 s"),
    ],
    ids=["key removed", "key restricted", "no restore", "too late"],
)
def test_keys_stay_only_after_a_new_login(
    site: Site, *, arguments: dict[str, Any], login: int, verdict: int, last: str, reason: str
) -> None:
    """The timer starts before the write, so the host is safe even if the run is killed."""
    answer_logins(site, login=login, verdict=verdict)
    assert reason in reasons(site.run(bind(authorized_keys, user="ops", **arguments)))
    assert list_verdicts(site) == ["start", last]
    labels = [command.line.split()[0] for command in site["db1"].sent]
    assert labels.index("start") < labels.index("write")


def trust(task: Task, *, key: str = NEW_KEY, is_new: bool = False) -> Result[None]:
    node = Node(task)
    add_known_host(node, task.host, key, is_new=is_new)
    return node.result()


@pytest.fixture
def learned(site: Site, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Return the file for the keys that the library learns. The user has an empty ~/.ssh."""
    monkeypatch.setenv("HOME", str(tmp_path))
    (tmp_path / ".ssh").mkdir()
    path = learned_keys_file(site.nr.inventory.defaults)
    path.parent.mkdir(parents=True, exist_ok=True)
    return path


def test_only_a_new_vm_replaces_a_host_key(site: Site, learned: Path) -> None:
    """The report says so, and the keys of other hosts stay."""
    learned.write_text(f"db1 {OLD_KEY}\ndb10 {OLD_KEY}\n")
    assert f"ssh-keygen -R 'db1' -f {learned}" in site.refusal(trust)
    assert site.run(bind(trust, is_new=True)).ok
    assert site.run(trust).exit_code == 0
    assert site.changes == [f"db1: replace the host key of db1 in {learned}"]
    assert learned.read_text() == f"db10 {OLD_KEY}\ndb1 {NEW_KEY}\n"


@pytest.mark.parametrize("is_hashed", [False, True])
def test_the_users_file_is_only_read(site: Site, learned: Path, tmp_path: Path, is_hashed: bool) -> None:
    """A hypervisor cannot add a second key for a host that the user knows."""
    own = tmp_path / ".ssh/known_hosts"
    own.write_text(f"db1 {OLD_KEY}\n")
    if is_hashed:
        subprocess.run(["ssh-keygen", "-q", "-H", "-f", str(own)], check=True, capture_output=True)
    before = own.read_text()
    assert "than ~/.ssh/known_hosts has" in site.refusal(trust)
    assert site.run(bind(trust, key=OLD_KEY)).changed == ()
    assert site.run(bind(trust, is_new=True)).ok
    assert (own.read_text(), learned.read_text()) == (before, f"db1 {NEW_KEY}\n")


@pytest.mark.parametrize("text", ["KEY\n* KEY", "KEY comment", "@cert-authority * KEY", "ssh-ed25519 AAAA", ""])
def test_a_hypervisor_can_report_only_one_key(site: Site, learned: Path, text: str) -> None:
    """A second line would make this machine trust the hypervisor's key for all hosts."""
    assert "is not one key" in site.refusal(bind(trust, key=text.replace("KEY", NEW_KEY), is_new=True))
    assert not learned.exists()


def test_names_of_others_stay(site: Site) -> None:
    """The task refuses to give one of them a second address."""
    assert "Correct or remove" in site.refusal(bind(hosts_file, entries={"10.0.0.2": ["db2"]}))
    assert site.run(bind(hosts_file, entries={"10.0.0.1": ["db1"]})).ok
    assert site["db1"].files["/etc/hosts"].startswith("10.0.0.9 db2\n")


def test_a_host_gets_only_a_valid_new_name(site: Site) -> None:
    """The kernel does not get the name that it has already."""
    site["db1"].answer("uname -n", "db1")
    assert "is not a host name" in site.refusal(bind(hostname, to="-F /etc/shadow"))
    assert site.run(bind(hostname, to="db1")).ok
    assert site.changes == ["db1: write /etc/hostname"]


@pytest.mark.parametrize(
    ("task", "probe", "reason"),
    [
        (FORWARDING, "", "has no setting"),
        (FORWARDING, "value net/ipv4/ip_forward 0\nfile /etc/sysctl.conf:net.ipv4.ip_forward=0", "after our file"),
        (bind(sysctl), "", "no values"),
    ],
)
def test_a_kernel_setting_that_would_not_last_is_refused(site: Site, task: BoundTask, probe: str, reason: str) -> None:
    """Without values, the task would empty its file."""
    site["db1"].answer("read kernel settings", probe)
    assert reason in site.refusal(task)


def test_only_a_kernel_setting_that_differs_is_written(site: Site) -> None:
    """A write of ip_forward resets other settings of all links. The task fails if the kernel keeps its old value."""
    site["db1"].answer("read kernel settings", "value net/ipv4/ip_forward 1\nvalue vm/swappiness 60")
    assert site.run(FORWARDING).ok
    report = site.run(bind(sysctl, values={"net.ipv4.ip_forward": 1, "vm.swappiness": 1}))
    assert [change for change in site.changes if ": write" not in change] == ["db1: set vm/swappiness = 1"]
    assert "did not accept vm/swappiness = 1" in reasons(report)


def add_repository(**arguments: Any) -> BoundTask:
    return bind(repository, **{"label": "db", "uri": "http://mirror/db", "key": "/etc/keys", "suite": "trixie", **arguments})


def pin(**arguments: Any) -> BoundTask:
    arguments = {"label": "db", "packages": ["mariadb"], "to": "version 1*", **arguments}
    return bind(pin_packages, **arguments)


@pytest.mark.parametrize(
    ("task", "reason"),
    [
        (add_repository(), "apt could not read its sources"),
        (add_repository(label="../debian"), "is not the name of a repository"),
        (add_repository(uri="mirror db"), "is not a URL"),
        (add_repository(suite="a b"), "is not a suite"),
        (add_repository(suite=""), "apt needs a suite"),
        (add_repository(key="keys"), "key is neither"),
        (add_repository(key="/etc/missing"), "does not exist"),
        (bind(remove_repository, names=["db", "../debian"]), "is not the name of a repository"),
        (pin(label="../debian"), "is not the name of a repository"),
        (pin(packages=[]), "at least one package"),
        (pin(to="1*"), "is not valid"),
        (pin(packages=["a b"]), "is not the name of a package"),
        (bind(package_mirror, replace={"http://deb.debian.org": "mirror db"}), "is not a URL"),
        (bind(package_proxy, uri="proxy db"), "is not a URL"),
    ],
)
def test_a_file_that_would_stop_apt_is_refused(site: Site, task: BoundTask, reason: str) -> None:
    """A name with a path would overwrite or delete a file of others."""
    site["db1"].answer("let apt check", Reply(exit_code=1))
    assert reason in site.refusal(task)


def test_a_proxy_that_apt_does_not_use_fails(site: Site) -> None:
    """A later file has another proxy."""
    site["db1"].answer("ask apt for its proxy", 'Acquire::http::Proxy "http://other";')
    assert "Remove that line" in reasons(site.run(bind(package_proxy, uri="http://proxy")))


@pytest.mark.parametrize(
    ("release", "path"), [("", "/etc/apt/sources.list.d/{}.sources"), (ROCKY_9, "/etc/yum.repos.d/{}.repo")], ids=["apt", "dnf"]
)
def test_only_the_named_repository_is_removed(site: Site, release: str, path: str) -> None:
    """rpm does not trust a key of this repository, so it keeps all its keys."""
    host = site["db1"]
    host.files.update({path.format("db"): "", path.format("db2"): ""})
    if release:
        host.files["/etc/os-release"] = release
        host.answer("read the keys of rpm")
    assert site.run(bind(remove_repository, names=["db"])).ok
    assert list_changes(site) == [f"db1: remove {path.format('db')}"]
