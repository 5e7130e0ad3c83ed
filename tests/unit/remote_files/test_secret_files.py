"""A file with a secret is never readable by other users, whichever method writes it."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

from nornir_stack import Node, Secret
from nornir_stack.redaction.masking import remember_secret
from nornir_stack.remote_files.shell import file_commands
from tests.unit.fleets import fleet
from tests.unit.scripted import reasons

if TYPE_CHECKING:
    from collections.abc import Callable

    from nornir.core.task import Task

    from tests.unit.scripted import Script, Site

PATH = "/etc/app.conf"
LONG, SHORT = Secret(literal="Zx81kd-02mfQpw7A"), Secret(literal="qwerz")
WRITERS: dict[str, Callable[..., bool]] = {
    "a Secret": lambda node, **options: node.write_file(PATH, SHORT, **options),
    "a text": lambda node, **options: node.write_file(PATH, f"login {LONG.reveal()}\n", **options),
    "a private key": lambda node, **options: node.write_file(PATH, b"-----BEGIN EC PRIVATE KEY-----\n", **options),
    "lines": lambda node, **options: node.edit_lines(PATH, lambda _: [f"db://u:{SHORT.reveal()}@h"], **options),
    "ini": lambda node, **options: node.edit_ini(PATH, "main", {"password": SHORT.reveal()}, **options),
}


@pytest.fixture
def site(scripted: Script) -> Site:
    return scripted(fleet({"web": ["web1"]}))


def write(site: Site, writer: Callable[..., bool], **options: str) -> str:
    """Return the mode with which the file was written, or the error."""

    def task(task: Task) -> Any:
        node = Node(task)
        writer(node, **options)
        return node.result()

    return reasons(site.run(task)) or site["web1"].commands(file_commands._WRITE)[-1].argv[5]


@pytest.mark.parametrize("writer", WRITERS)
@pytest.mark.parametrize(
    ("present", "options", "outcome"),
    [
        (None, {}, "0600"),
        (None, {"owner": "root:app"}, "0640"),
        (None, {"mode": "0644"}, "lets all users read it"),
        (("0664", "root:app"), {}, "0660"),
        (("0644", "root:root"), {"owner": ":app"}, "0640"),
        (("0644", "root:root"), {"mode": "0600"}, "0600"),
        (("0644", "root:root"), {}, f"chgrp GROUP {PATH}"),  # the program might not start again
    ],
)
def test_others_cannot_read_a_secret(
    site: Site, writer: str, present: tuple[str, str] | None, options: dict[str, str], outcome: str
) -> None:
    if present:
        site["web1"].files[PATH], site["web1"].attributes[PATH] = "", present
    assert outcome in write(site, WRITERS[writer], **options)


@pytest.mark.parametrize(
    ("line", "value", "mode"),
    [
        ("login {}", "kq3Zp8Lw", "0600"),
        ("mariadb -p{}", "s3cret!", "0600"),
        ("requirepass {}", "hunter2", "0600"),
        ("password = {}", "12345678", "0600"),
        ('{{"user": "app", "token": "{}"}}', "qwerz", "0600"),
        ("login {}", "correcthorsebattery", "0600"),
        ("host = {0}\nurl = db://app:{0}@db1", "nova", "0600"),
        ("motd = hello", "kq3Zp8Lw", ""),
        ("# hosts\n10.0.0.1 {}", "db-node1", ""),
        ("10.0.0.1 {}", "db-node1", ""),
        ("Origin: {}", "Debian", ""),
        ("port = {}", "3306", ""),
        ("rotate --secret {}.conf", "nova", ""),
    ],
)
def test_a_short_secret_may_also_be_an_ordinary_word(site: Site, line: str, value: str, mode: str) -> None:
    """A host can have the name of somebody's weak password, and all users must still read /etc/hosts."""
    remember_secret(value)  # as after a login. The task that writes the file has not revealed it
    content = line.format(value)
    assert write(site, lambda node: node.write_file(PATH, content)) == mode
