"""Bad input on the command line, with real hosts: a clear error, the right exit code, and no change."""

from __future__ import annotations

import signal
from contextlib import contextmanager
from typing import TYPE_CHECKING

import pytest

from nornir_stack.lab.host_system import wait_for
from tests.integration.cluster_lab import CONFIG, DB, Cluster, Ran, changed_between, inside, tell

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from nornir_stack.lab import Lab

LOOKED_AT = ("/etc", "/var/lib/dpkg", "/var/lib/mysql", "/root", "/usr", "/srv")
OTHER_KEY = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIJ7Rk3bKZ0qgYkWwC1r3K3x0b8c5m2nq9p0QwErTyUiO"
CONFIG_FOLDER = CONFIG.rpartition("/")[0]


@pytest.fixture(scope="module")
def prepared(boot: Callable[..., Lab], tmp_path_factory: pytest.TempPathFactory) -> Cluster:
    """Return three hosts that have the packages but no cluster."""
    return Cluster(boot(*DB, image="db"), tmp_path_factory.mktemp("bad") / "inventory")


@pytest.fixture
def cluster(prepared: Cluster) -> Iterator[Cluster]:
    """Write a correct inventory before each test, and reconnect the hosts after it."""
    prepared.write()
    yield prepared
    prepared.lab.reconnect()


@contextmanager
def untouched(cluster: Cluster) -> Iterator[None]:
    """Assert that no file and no server of any host changes."""
    before, units = cluster.stamps(*LOOKED_AT), cluster.started()
    yield
    assert changed_between(before, cluster.stamps(*LOOKED_AT)) == {}
    assert cluster.started() == units


def sentence(ran: Ran, code: int, *words: str) -> None:
    """Assert the exit code, and that the output contains all of `words` and no traceback."""
    tell(ran.err[-1500:])
    assert ran.code == code, ran.said
    assert "Traceback" not in ran.said
    said = " ".join(ran.said.split())
    assert [word for word in words if word not in said] == []


@pytest.mark.parametrize(
    ("galera", "words"),
    [
        ("      buffer_pol_size: 1G\n", ("groups.yaml:", "galera.buffer_pol_size: unknown", "Did you mean 'buffer_pool_size'")),
        ("      applier_threads: many\n", ("groups.yaml:", "applier_threads")),
        ("      datadir: not/a/path\n", ("groups.yaml:", "datadir", "not/a/path")),
        ("      server_options: {innodb_locks_unsafe_for_binlog: 1}\n", ("groups.yaml:", "innodb_locks_unsafe_for_binlog")),
        ("      server_options: {wsrep_on: 'OFF'}\n", ("groups.yaml:", "wsrep_on")),
        ("      databases: [\n", ("groups.yaml:",)),
        ("      server_options: {x: !secret fil:x}\n", ("groups.yaml:", "expected env:NAME, file:PATH or cmd:COMMAND")),
    ],
)
def test_inventory_errors_have_file_and_line(cluster: Cluster, galera: str, words: tuple[str, ...]) -> None:
    """Errors in the inventory name the file and the line: unknown keys, wrong types, dangerous settings, broken YAML.

    An unknown key also gets the nearest known key. The exit code is 2.
    """
    cluster.write(galera=galera)
    with untouched(cluster):
        sentence(cluster.cli("run", "galera.deploy"), 2, *words)


def test_missing_secret_stops_the_run(cluster: Cluster) -> None:
    """A reference to a missing secret file stops the run before it changes anything."""
    (cluster.folder / "password").unlink()
    with untouched(cluster):
        sentence(cluster.cli("run", "galera.deploy"), 1, f"secret file:{cluster.folder}/password: No such file or directory")


@pytest.mark.parametrize(
    ("words", "said"),
    [
        (("galera.depoy",), ("'galera.depoy'", "Did you mean 'galera.deploy'")),
        (("galera.deploy", "los=db1"), ("unknown parameter 'los'", "Did you mean 'lost'")),
        (("galera.deploy", "lost=db9"), ("db9",)),
        (("galera.deploy", "--limit", "bd1"), ("bd1", "Did you mean 'db1'")),
        (("system.swap_file",), ("size",)),
    ],
)
def test_command_line_errors(cluster: Cluster, words: tuple[str, ...], said: tuple[str, ...]) -> None:
    """Unknown chains, parameters and hosts, and values of a wrong type, end with exit code 2."""
    with untouched(cluster):
        sentence(cluster.cli("run", *words), 2, *said)


def test_invalid_task_value(cluster: Cluster) -> None:
    """An invalid size is found before a host is contacted."""
    with untouched(cluster):
        sentence(cluster.cli("run", "system.swap_file", "size=big"), 2, "found 'big'", "such as 512M")


def test_undefined_template_variable(cluster: Cluster) -> None:
    """The error names the template, its line and the variable. The file is not written."""
    words = ("path=/etc/lacking.conf", "text=port {{ prot }}", "values={}")
    with untouched(cluster):
        sentence(
            cluster.cli("run", "system.template", "--limit", "db1", *words), 1, "/etc/lacking.conf:1", "'prot' is undefined"
        )


def test_a_wrong_host_key_is_refused(cluster: Cluster) -> None:
    """A host key that differs from known_hosts prevents the login. The error names the line and the command that removes it."""
    known = cluster.folder / "known_hosts"
    known.write_text("".join(f"{cluster.address(name)} {OTHER_KEY}\n" for name in DB))
    cluster.write(known_hosts=str(known))
    with untouched(cluster):
        ran = cluster.cli("run", "galera.deploy")
        sentence(ran, 1, f"the host key differs from the one in {known} line 1", "ssh-keygen -R", "unreachable")


def test_unknown_host_key_is_refused(cluster: Cluster) -> None:
    """The library does not trust a host without an entry in known_hosts."""
    known = cluster.folder / "known_hosts"
    known.write_text("")
    cluster.write(known_hosts=str(known))
    with untouched(cluster):
        sentence(cluster.cli("run", "galera.deploy"), 1, "the host key is not trusted", "ssh-keyscan")


def test_refused_login(cluster: Cluster) -> None:
    """The error names the refused user, and what to check. It does not contain the password."""
    (cluster.folder / "wrong").write_text("not-the-password")
    defaults = cluster.folder / "defaults.yaml"
    login = f"username: nobody\npassword: !secret file:{cluster.folder}/wrong"
    defaults.write_text(defaults.read_text().replace("username: root", login))
    with untouched(cluster):
        ran = cluster.cli("run", "galera.deploy")
        sentence(ran, 1, "the login of 'nobody' was refused", "Check the user name, the key and the password")
    assert "not-the-password" not in ran.said


def test_unreachable_host_does_not_stop_the_others(cluster: Cluster) -> None:
    """The report shows a disconnected host as unreachable. The other hosts are prepared, but no server starts."""
    cluster.lab.disconnect("db2")
    ran = cluster.cli("run", "galera.deploy")
    sentence(
        ran, 1, f"{cluster.address('db2')}:22: no answer within 10 s", "db2 unreachable in 'prepare'", "changes on db1, db3."
    )
    assert {said["unit"] for said in cluster.seen().values()} == {"inactive"}


def test_full_disk_keeps_the_old_file(cluster: Cluster) -> None:
    """Without disk space for the new configuration, the old file stays complete.

    No temporary file remains, and no server starts.
    """
    old = "# the old file\n"
    small = f"mount -t tmpfs -o size=16k tmpfs {CONFIG_FOLDER} && echo '{old.strip()}' >{CONFIG}"
    inside(cluster.lab, "db2", f"{small}; cat /dev/zero >{CONFIG_FOLDER}/full 2>/dev/null; true")
    try:
        ran = cluster.cli("run", "galera.deploy")
        sentence(ran, 1, "No space left on device", CONFIG)
        assert inside(cluster.lab, "db2", f"cat {CONFIG}") == old
        assert inside(cluster.lab, "db2", f"ls -A {CONFIG_FOLDER}").split() == ["full", CONFIG.rpartition("/")[2]]
        assert {said["unit"] for said in cluster.seen().values()} == {"inactive"}
    finally:
        inside(cluster.lab, "db2", f"umount {CONFIG_FOLDER}")


def test_unknown_package(cluster: Cluster) -> None:
    """The error names the package that apt does not know. Nothing is installed."""
    with untouched(cluster):
        sentence(cluster.cli("run", "system.packages", "--limit", "db1", "present=no-such-package"), 1, "no-such-package")


def test_second_run_names_the_first(cluster: Cluster) -> None:
    """The second of two runs ends with exit code 4.

    It names the user, process, time and chain of the run that holds the lock.
    """
    first = cluster.start_cli("run", "galera.deploy")
    locked = "test -s /run/lock/nornir-stack && cat /run/lock/nornir-stack"
    wait_for(lambda: f"pid {first.pid} " in cluster.lab.enter("db1", "sh", "-c", locked).stdout, 60, "the first run's lock")
    first.send_signal(signal.SIGSTOP)
    try:
        with untouched(cluster):
            second = cluster.cli("run", "galera.deploy", "--wait", "0")
            sentence(second, 4, "is locked by", f"pid {first.pid} since", "(galera.deploy)")
        sentence(cluster.cli("lock", "show"), 0, "db1: locked by root@", f"pid {first.pid}")
    finally:
        first.send_signal(signal.SIGCONT)
        first.send_signal(signal.SIGINT)
        first.send_signal(signal.SIGINT)
        first.communicate(timeout=120)


def test_unmounted_data_disk_is_refused(cluster: Cluster) -> None:
    """If a member's data disk is declared but not mounted, its data is unknown. The chain refuses to start."""
    cluster.write(galera="      data_mount: /srv/db\n      datadir: /srv/db/mysql\n")
    with untouched(cluster):
        sentence(cluster.cli("run", "galera.deploy"), 1, "The data disk of db1 is not mounted", "Mount it.")
