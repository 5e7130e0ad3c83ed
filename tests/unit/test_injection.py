"""Values of the inventory reach configuration files, scripts and units. None can bring in a second setting or a command."""

from __future__ import annotations

import dataclasses
import subprocess
from typing import TYPE_CHECKING, Annotated, Any, get_args, get_origin, get_type_hints

import pytest
from pydantic import TypeAdapter, ValidationError

from nornir_stack.errors import UsageError
from nornir_stack.inventory.network_settings import Network
from nornir_stack.inventory.roles import known_roles
from nornir_stack.secret import Secret
from nornir_stack.settings import AbsolutePath, Address, Line, PathPattern, Text
from nornir_stack.tasks.galera.arbitrator import render_garb
from nornir_stack.tasks.galera.settings import Galera
from nornir_stack.tasks.maintenance.settings import Care
from nornir_stack.tasks.networking.link_settings import Interface, Target
from nornir_stack.tasks.openstack.config.settings import ConfigSettings
from nornir_stack.tasks.openstack.packstack.parameters import format_value
from nornir_stack.tasks.openstack.settings import SwiftSettings
from nornir_stack.tasks.storage.settings import Storage
from nornir_stack.tasks.system.disks.fstab import Entry, parse_fstab
from nornir_stack.tasks.system.firewalls.rules import rule_set
from nornir_stack.tasks.system.hostnames import check_entries
from nornir_stack.tasks.system.settings import System
from nornir_stack.tasks.system.sysctl import sysctl_path
from nornir_stack.validation import validate

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

# The ini editor reads each value back before it writes the file.
_CHECKED_BY_THE_EDITOR = {ConfigSettings}


def plain_text_fields(cls: Any, seen: set[Any]) -> Iterator[str]:
    """Find the fields of a settings class, and of the classes in it, that accept any text."""
    if cls in seen or cls in _CHECKED_BY_THE_EDITOR:
        return
    seen.add(cls)
    hints = get_type_hints(cls, include_extras=True)
    for field in dataclasses.fields(cls):
        for leaf in leaves(hints[field.name]):
            if leaf is str:
                yield f"{cls.__qualname__}.{field.name}"
            elif dataclasses.is_dataclass(leaf):
                yield from plain_text_fields(leaf, seen)


def leaves(hint: Any) -> Iterator[Any]:
    """Return the types in a hint. A type with a check is one of them."""
    if get_origin(hint) is Annotated:
        inner = get_args(hint)[0]
        yield from () if inner is str else leaves(inner)
    elif get_args(hint):
        for part in get_args(hint):
            yield from leaves(part)
    else:
        yield hint


def test_no_setting_accepts_any_text() -> None:
    """A new setting has a type that is checked. `str` alone accepts a second line."""
    roles, broken = known_roles()
    assert not broken
    seen: set[Any] = set()
    assert [name for classes in roles.values() for cls in classes for name in plain_text_fields(cls, seen)] == []
    assert len(seen) > 20


@pytest.mark.parametrize(
    "path",
    [
        "/ca.pem;pc.ignore_sb=true",  # another provider option of Galera
        '/ca".pem',
        "/ca$(echo INJECTED >&2)",  # a command in /etc/default/garb
        "/run/haproxy/admin.sock mode 666 level admin #",  # a socket that is open to all
        "/run/x; echo INJECTED >&2",  # a command in a script that keepalived runs as root
        "/srv/a\t*(rw,no_root_squash)",  # an export to everybody
        "/srv/%h",  # a specifier in a systemd unit
        "/srv/my data",
        "/etc/ssl/a=b.pem",
        "/srv/a\n",
        "srv/a",
    ],
)
def test_a_path_has_no_character_with_a_meaning(path: str) -> None:
    """All files have the same rule, because shells, units, exports, haproxy.cfg and Galera's options quote differently."""
    for kind in (AbsolutePath, PathPattern):
        with pytest.raises(ValidationError, match="expected an absolute path"):
            TypeAdapter(kind).validate_python(path)


@pytest.mark.parametrize("path", ["/dev/disk/by-path/pci-0000:00:1f.2-ata-1", "/srv/Backups_2026/db+1@site/~old", "/"])
def test_usual_paths_are_accepted(path: str) -> None:
    """Names of devices from udev contain these characters, too."""
    assert TypeAdapter(AbsolutePath).validate_python(path) == path


@pytest.mark.parametrize("end", ["\n", "\r", "\0", "\x0b", "\x1b[2J", "\x7f", "\x85", "\u2028"])
def test_text_has_one_line(end: str) -> None:
    """`Node.edit_lines` uses `str.splitlines`, for which all but three of these characters end a line."""
    for kind in (Line, Text):
        with pytest.raises(ValidationError, match="expected one line of text"):
            TypeAdapter(kind).validate_python(f"1{end}wsrep_on = OFF")


def test_a_server_option_cannot_bring_another() -> None:
    """`wsrep_on` is refused by name. A newline brought it in behind another option. An empty value is valid."""
    data: dict[str, Any] = {"cluster_name": "c", "address": "10.0.0.1"}
    assert validate(Galera, {**data, "server_options": {"sql_mode": ""}})[1] == []
    _, problems = validate(Galera, {**data, "server_options": {"innodb_io_capacity": "1\nwsrep_on = OFF\n[client]"}})
    assert [problem.path[:2] for problem in problems] == [("server_options", "innodb_io_capacity")]


def test_the_file_of_garbd_runs_nothing() -> None:
    """garb-systemd is a shell script that reads its settings as shell code."""
    tls = {name: f"/etc/ssl/{name}:1a+b@c~.pem" for name in ("ca", "cert", "private_key")}
    galera, problems = validate(Galera, {"cluster_name": "MariaDB Galera Cluster", "address": "10.0.0.1", "tls": tls})
    assert galera, problems
    script = f'{render_garb(galera, ["10.0.0.1"])}printf "%s" "$GALERA_OPTIONS"'
    done = subprocess.run(["sh", "-ec", script], capture_output=True, text=True, check=True)
    assert (done.stderr, done.stdout.split(";")[0]) == ("", f"socket.ssl_ca={tls['ca']}")


@pytest.mark.parametrize(
    "use",
    [
        lambda: check_entries({"10.0.0.1": ["db1\n"]}),
        lambda: check_entries({"10.0.0.1": ["db1\n1.2.3.4 x"]}),
        lambda: check_entries({"fe80::1%x\n1.2.3.4": ["db1"]}),
        lambda: rule_set("web", ["80/tcp"], ['fe80::1%"/><accept/>']),
        lambda: format_value(Secret(literal="abcd ;efgh")),  # the rest would be a comment
        lambda: sysctl_path("vm.swappiness\n"),
        lambda: format_value(Secret(literal="abcd\nCONFIG_X=1")),
    ],
)
def test_arguments_of_tasks_have_one_line(use: Callable[[], object]) -> None:
    """In a regular expression, `$` also matches before a newline at the end."""
    with pytest.raises(UsageError):
        use()


def test_a_mount_point_stays_one_field_of_fstab() -> None:
    """fstab(5) writes white space as octal numbers."""
    entry = Entry("/dev/x", "/a b\t\n/dev/y /etc none bind", "ext4")
    assert parse_fstab(entry.line.split("\n")) == [entry]


@pytest.mark.parametrize("kind", [Address, Interface, Target])
def test_an_address_has_no_zone(kind: Any) -> None:
    """Python accepts any text after `%`. In /etc/network/interfaces, a second line could be a command that root runs."""
    with pytest.raises(ValidationError, match=r"expected an IP address|has a zone"):
        TypeAdapter(kind).validate_python("fe80::1%x\n    up reboot #")
    _, problems = validate(Network, {"cidr": "fe80::%x\ny/64"})
    assert [problem.path for problem in problems] == [("cidr",)]


@pytest.mark.parametrize(
    ("cls", "data", "path"),
    [
        (SwiftSettings, {"devices": ["d_1"]}, ("devices", 0)),  # the ring would get the device `d`
        (
            Storage,
            {"nfs_exports": {"/srv": {"clients": ["db1"], "options": "rw,no_root_sqash"}}},
            ("nfs_exports", "/srv", "options"),
        ),
        (Storage, {"nfs_exports": {"/srv": {"clients": ["10.0.0.300"]}}}, ("nfs_exports", "/srv", "clients", 0)),
        (Care, {"logs": {"rotations": {"my logs": {"paths": ["/var/log/x"]}}}}, ("logs", "rotations", "my logs")),
        (System, {"extra_hosts": {"10.0.0.5": ["10.1"]}}, ("extra_hosts", "10.0.0.5", 0)),  # the resolver reads an address
        (System, {"package_proxy": 'http://m";APT::Get::AllowUnauthenticated"1'}, ("package_proxy",)),
        (System, {"sysctl": {"ip_forward": 1}}, ("sysctl", "ip_forward")),
    ],
)
def test_a_value_that_a_program_would_misread_is_refused(cls: Any, data: dict[str, Any], path: tuple[str | int, ...]) -> None:
    """`nornir-stack inventory check` reports it, before a host is contacted."""
    assert [problem.path for problem in validate(cls, data)[1]] == [path]
