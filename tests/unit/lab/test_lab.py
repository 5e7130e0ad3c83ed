"""The lab without containers: keys, images, and errors."""

from __future__ import annotations

import os
from ipaddress import IPv4Network
from typing import TYPE_CHECKING
from unittest.mock import Mock

import asyncssh
import pytest

from nornir_stack.cli.main import main
from nornir_stack.errors import UsageError
from nornir_stack.inventory import load
from nornir_stack.lab import HostSpec, Lab, LabSpec, container, lab_of_inventory
from nornir_stack.lab import host_system as machine
from nornir_stack.lab.host_system import LabError
from nornir_stack.lab.keys import create_key_pair, write_keys
from tests import ROOT

if TYPE_CHECKING:
    from pathlib import Path


def halves(path: Path) -> tuple[bytes, bytes]:
    public = asyncssh.read_public_key(path.with_name(path.name + ".pub"))
    return asyncssh.read_private_key(path).public_data, public.public_data


def test_a_key_pair_is_kept(tmp_path: Path) -> None:
    """Only its owner can read the private key."""
    path = tmp_path / "key"
    public = create_key_pair(path)
    before = path.read_bytes()
    assert create_key_pair(path) == public == path.with_name("key.pub").read_text()
    assert path.read_bytes() == before
    assert path.stat().st_mode & 0o777 == 0o600


@pytest.mark.parametrize("lost", ["public", "private", "emptied private", "another public"])
def test_a_damaged_key_pair_is_repaired(tmp_path: Path, lost: str) -> None:
    """The public key follows from the private key. Without the private key, a new pair is created."""
    path, public = tmp_path / "key", tmp_path / "key.pub"
    before = create_key_pair(path)
    if lost == "public":
        public.unlink()
    elif lost == "another public":
        public.write_text(create_key_pair(tmp_path / "other"))
    elif lost == "private":
        path.unlink()
    else:
        path.write_text("")
    after = create_key_pair(path)
    assert (after == before) is ("public" in lost)
    assert halves(path)[0] == halves(path)[1]
    assert path.stat().st_mode & 0o777 == 0o600


@pytest.mark.parametrize("verb", ["down", "reconnect", "start", "stop", "kill", "reset", "disconnect"])
def test_changes_of_a_lab_need_root(verb: str, monkeypatch: pytest.MonkeyPatch) -> None:
    """Other users do not see root's containers, and would report success."""
    monkeypatch.setattr(os, "geteuid", lambda: 1000)
    with pytest.raises(UsageError, match=r"needs root\. Run the command with sudo\."):
        getattr(Lab(LabSpec("none", IPv4Network("10.99.0.0/24"), ())), verb)()


def test_the_lab_of_another_user(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Under sudo the home folder is root's. `kill` does not report success for hosts that it cannot find there."""
    monkeypatch.setattr(os, "geteuid", lambda: 0)
    lab = Lab(LabSpec("none", IPv4Network("10.99.0.0/24"), (HostSpec("db1", "10.99.0.11/24"),), tmp_path / "none"))
    with pytest.raises(UsageError, match="keep your home folder with 'sudo -E'"):
        lab.kill("db1")


def test_cleaning_up_removes_only_the_hosts_own_link(monkeypatch: pytest.MonkeyPatch) -> None:
    """Linux shortens link names to 15 characters. The short name of `control2` is the link of `control`, which may run."""
    ran: list[tuple[str, ...]] = []

    def run(*argv: str, **_: object) -> str:
        ran.append(argv)
        return ""

    monkeypatch.setattr(container, "run", run)
    monkeypatch.setattr(machine, "has_systemd", lambda: True)
    monkeypatch.setattr(machine, "remove", lambda _: None)
    nodes = tuple(HostSpec(name, f"10.99.0.1{number}/24") for number, name in enumerate(("control", "control2")))
    lab = Lab(LabSpec("unit", IPv4Network("10.99.0.0/24"), nodes))
    for node in lab.hosts.values():
        node._clean_up("")
    assert [argv[3] for argv in ran if argv[:3] == ("ip", "link", "delete")] == ["vb-unit-control", "vb-unit-control2"]


@pytest.mark.parametrize(("is_running", "reason"), [(True, "Timeout after"), (False, "n1 stopped while booting")])
def test_a_failed_boot_shows_its_messages(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path, is_running: bool, reason: str
) -> None:
    """The host may be gone when somebody reads the error, such as with the VM or the runner of CI that had the lab."""
    monkeypatch.setattr(container, "_BOOT_SECONDS", 0)
    monkeypatch.setattr(container.Container, "running", is_running)
    monkeypatch.setattr(container.Container, "answers_ssh", lambda _: False)
    monkeypatch.setattr(container.Container, "log", tmp_path / "console.log")
    monkeypatch.setattr(container.Container, "init", int(is_running))
    monkeypatch.setattr(container.Container, "enter", lambda *_: Mock(stdout="Failed to start ssh.service"))
    (tmp_path / "console.log").write_text("" if is_running else "Failed to start ssh.service")
    lab = Lab(LabSpec("unit", IPv4Network("10.99.0.0/24"), (HostSpec("n1", "10.99.0.11/24"),)))
    with pytest.raises(LabError, match=f"(?s){reason}.*Failed to start ssh"):
        lab.hosts["n1"].wait_ready()


def test_lab_down_without_root(monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> None:
    """The exit code is 2, and the error says what to do."""
    monkeypatch.setattr(os, "geteuid", lambda: 1000)
    assert main(["lab", "down", "-i", str(ROOT / "inventory")]) == 2
    told = capsys.readouterr()
    assert "Taking a lab down needs root. Run the command with sudo." in told.err
    assert "is gone" not in told.out


LAB = "data: {networks: {data: {cidr: 10.99.0.0/24}}, lab: {name: unit, network: data}}\n"
HOSTS = """
c1: {hostname: 10.99.0.11, groups: [controller]}
n1: {hostname: 10.99.0.12, groups: [compute, storage]}
n2: {hostname: 10.99.0.13, groups: [network], data: {lab: {image: network}}}
db1: {hostname: 10.99.0.14, groups: [db]}
"""


def test_the_image_depends_on_the_roles(tmp_path: Path) -> None:
    """Hosts of a cloud have the image with its services, unless they name another one."""
    (tmp_path / "defaults.yaml").write_text(LAB)
    (tmp_path / "groups.yaml").write_text(
        "".join(f"{name}: {{}}\n" for name in ("controller", "compute", "storage", "network", "db"))
    )
    (tmp_path / "hosts.yaml").write_text(HOSTS)
    nodes = lab_of_inventory(load(tmp_path).inventory).hosts
    assert {node.name: node.image for node in nodes} == {"c1": "cloud", "n1": "cloud", "n2": "network", "db1": "base"}


def test_the_inventory_adds_packages_to_the_mirror(tmp_path: Path) -> None:
    (tmp_path / "defaults.yaml").write_text(LAB.replace("network: data", "network: data, packages: [etcd-server]"))
    (tmp_path / "hosts.yaml").write_text("etcd1: {hostname: 10.99.0.11}")
    spec = lab_of_inventory(load(tmp_path).require().inventory)
    assert {"etcd-server", "haproxy"} <= set(spec.mirror_of("trixie"))


@pytest.mark.parametrize(
    ("image", "suite", "offered"), [("cloud", "trixie", True), ("cloud", "bookworm", False), ("db", "trixie", False)]
)
def test_the_mirror_has_what_the_image_of_a_cloud_lacks(image: str, suite: str, *, offered: bool) -> None:
    """Debian 12 does not have this package, and other hosts do not need it."""
    spec = LabSpec("t", IPv4Network("10.99.0.0/24"), (HostSpec("c1", "10.99.0.11/24", image, suite=suite),))
    assert ("neutron-periodic-workers" in spec.mirror_of(suite)) is offered


@pytest.mark.parametrize(("fleet", "names"), [("inventory", {"root", "page", "app"}), ("inventory/cloud", {"master", "admin"})])
def test_the_labs_secrets_are_created_once(
    fleet: str, names: set[str], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The secrets are random files in the lab's folder that only their owner can read."""
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.delenv("XDG_STATE_HOME", raising=False)
    spec = lab_of_inventory(load(ROOT / fleet).require().inventory)
    write_keys(spec)
    made = {path: path.read_text() for path in (spec.state / "secrets").iterdir()}
    assert {path.name for path in made} == names
    assert len(set(made.values())) == len(names)
    assert {path.stat().st_mode & 0o777 for path in made} == {0o600}
    write_keys(spec)
    assert {path: path.read_text() for path in made} == made
