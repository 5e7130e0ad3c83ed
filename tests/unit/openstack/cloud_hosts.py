"""Scripted hosts of a cloud: their units, packages and configuration files."""

from __future__ import annotations

import re
import subprocess
from typing import TYPE_CHECKING, Any

from nornir.core.inventory import Group

from nornir_stack import Secret
from nornir_stack.tasks.openstack.services.cinder import CINDER_CONF
from nornir_stack.tasks.openstack.services.neutron import AGENT_FILES, ML2_CONF, NEUTRON_CONF, OVN_METADATA_INI
from nornir_stack.tasks.openstack.services.nova import NOVA_CONF
from nornir_stack.tasks.system.facts import _PROBE as FACTS_PROBE
from tests.unit.fleets import fleet
from tests.unit.scripted import Reply

if TYPE_CHECKING:
    from collections.abc import Mapping
    from pathlib import Path

    import pytest
    from nornir.core import Nornir

    from nornir_stack import Command
    from tests.unit.scripted import ScriptedHost, Site

ADDRESSES = {"c1": "192.0.2.10", "c2": "192.0.2.20", "n1": "192.0.2.11", "n2": "192.0.2.12", "s1": "192.0.2.13"}
VIRTUAL_IP_STATE = "read the state of the virtual IP"  # the guard of load balancers reads this
COMPUTE_STATE = "/run/libvirt/qemu"  # a part of the script that the guard of compute nodes runs
_FILES = (
    NOVA_CONF,
    "/etc/nova/nova-compute.conf",
    NEUTRON_CONF,
    ML2_CONF,
    CINDER_CONF,
    OVN_METADATA_INI,
    *AGENT_FILES.values(),
)


def add_virtual_ips(nr: Nornir, internal: str = "192.0.2.100", public: str = "198.51.100.100") -> Nornir:
    """Give the controllers the load balancer of a cloud, and its Galera cluster unless other hosts have one."""
    inventory = nr.inventory
    roles = ["loadbalancer"] if "db" in inventory.groups else ["loadbalancer", "db"]
    for host in inventory.hosts.values():
        if host.has_parent_group("controller"):
            for name in roles:
                host.groups.add(inventory.groups.setdefault(name, Group(name)))
            host.data.setdefault("galera", {"cluster_name": "cloud", "address": ADDRESSES.get(host.name, "10.0.0.5")})
            host.data["loadbalancer"] = {
                "virtual_address": internal,
                "name": "services.cloud.test",
                "public": {"name": "cloud.test", "address": public},
                "listeners": {"writes": {"port": 3306, "mode": "single-writer"}},
            }
    return nr


def cloud_fleet(
    roles: Mapping[str, list[str]],
    data: Mapping[str, dict[str, Any]] | None = None,
    *,
    virtual_ips: bool = True,
    **openstack: Any,
) -> Nornir:
    """Return an inventory with these roles and the cloud `cloud1`. All hosts of `ADDRESSES` get the settings `openstack`."""
    nr = fleet({"cloud": ["cloud1"], **roles}, data)
    if virtual_ips:
        add_virtual_ips(nr)
    secrets = {
        "secret": Secret(literal="the-secret-of-all-q8Zr1mVx4Tn7"),
        "admin_password": Secret(literal="the-word-of-admin"),
    }
    for name, host in nr.inventory.hosts.items():
        if host.has_parent_group("cloud"):
            host.data["connection"] = "openstack"
        elif name in ADDRESSES:
            host.data["openstack"] = {"address": ADDRESSES[name], "network_driver": "openvswitch", **secrets, **openstack}
    return nr


def unit_changes(site: Site) -> list[str]:
    """List the changes of units, such as `n1: restart nova-compute`."""
    matches = [re.fullmatch(r"(\w+): systemctl (\w+) -- (.*)\.service", change) for change in site.changes]
    return [match.expand(r"\1: \2 \3") for match in matches if match]


def run_script(command: Command, folder: Path, programs: Mapping[str, str], paths: Mapping[str, Path] | None = None) -> Reply:
    """Run a script on this machine. `programs` are shell scripts that replace programs, and `paths` replace those of the host."""
    for name, script in programs.items():
        (folder / name).write_text(f"#!/bin/sh\n{script}\n")
        (folder / name).chmod(0o755)
    words = list(command.argv)
    for old, new in (paths or {}).items():
        words = [word.replace(old, str(new)) for word in words]
    process = subprocess.run(words, env={"PATH": f"{folder}:/usr/bin:/bin"}, capture_output=True, text=True, check=False)
    return Reply(process.stdout, process.returncode, process.stderr)


def has_firewall(host: ScriptedHost, monkeypatch: pytest.MonkeyPatch) -> None:
    """Let a host have the declared rules, encrypted tunnels and the right owners of its files already."""
    for read in ("read addresses and routes", "read the firewall", "read owners and modes", "look for the CA among"):
        host.answer(read)
    host.answer("read the state of packages", lambda command: "".join(f"ii \t{name}\t1\n" for name in command.argv[4:]))
    monkeypatch.setattr("nornir_stack.tasks.openstack.firewall.deploy._load", lambda *_: None)
    monkeypatch.setattr("nornir_stack.tasks.openstack.nova.manage_nodes.encrypt_tunnels", lambda *_, **__: None)


class Units:
    """The systemd of a host that has all Debian packages of the cloud, with empty configuration files.

    Attributes:
        running: Each running unit to the files of the host at its start.
        enabled: The units that start at boot.
    """

    def __init__(self, host: ScriptedHost, *running: str) -> None:
        self._host = host
        host.files.update(dict.fromkeys(_FILES, ""))
        self.running = {f"{name}.service": dict(host.files) for name in running}
        self.enabled = set(self.running)
        host.answer("uname -n", host.name)
        host.answer(FACTS_PROBE, host._facts)  # this script contains `uname -n`, too
        host.answer("systemctl is-active", self._is_active)
        host.answer("systemctl show -p UnitFileState", self._show_file_state)
        host.answer("SYSTEMCTL_SKIP_SYSV", self._change)
        host.answer("NeedDaemonReload", self._show)
        host.answer("read the start of", self._start_and_file_times)
        host.answer("read the times of files and services", self._all_times)
        host.answer("read the state of packages", lambda command: "".join(f"ii \t{name}\t1\n" for name in command.argv[4:]))
        host.answer(COMPUTE_STATE, "enabled\nrunning\ninstances\n")

    def configure(self, path: str, text: str) -> None:
        """Set a file that the running units have read already."""
        for files in (self._host.files, *self.running.values()):
            files[path] = text

    def _is_active(self, command: Command) -> Reply:
        if command.argv[-1] in self.running:
            return Reply("active")
        return Reply("inactive", 3)

    def _show_file_state(self, command: Command) -> str:
        return "UnitFileState=enabled" if command.argv[-1] in self.enabled else "UnitFileState=disabled"

    def _change(self, command: Command) -> None:
        verb, _, unit = command.argv[-3:]
        match verb:
            case "start" | "restart":
                self.running[unit] = dict(self._host.files)
            case "stop":
                del self.running[unit]
            case "enable":
                self.enabled.add(unit)
            case "disable":
                self.enabled.remove(unit)

    def _show(self, command: Command) -> str:
        unit = command.argv[4]
        active = "active" if unit in self.running else "inactive"
        enabled = "enabled" if unit in self.enabled else "disabled"
        return f"Id={unit}\nLoadState=loaded\nActiveState={active}\nSubState=\nUnitFileState={enabled}\n"

    def _start_and_file_times(self, command: Command) -> str:
        unit, *paths = command.argv[4:]
        if unit not in self.running:
            return "n/a\n"
        is_stale = any(self.running[unit].get(path) != self._host.files.get(path) for path in paths)
        return f"Thu 1970-01-01 00:01:00 UTC\n{90 if is_stale else 30}\n"

    def _all_times(self, command: Command) -> str:
        count, *names = command.argv[4:]
        files = [f"file 30 {path}\nreal {path}\n" for path in names[: int(count)]]
        start = "ActiveState=active\nExecMainStartTimestampMonotonic=60000000"
        units = [f"Id={unit}\n{start}\n\n" for unit in names if unit in self.running]
        return "".join([*files, "boot 0\n", *units])
