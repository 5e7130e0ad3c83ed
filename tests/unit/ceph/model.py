"""Scripted hosts of Ceph."""

from __future__ import annotations

import json
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

from nornir_stack import Secret
from nornir_stack.remote_files.shell import file_commands
from nornir_stack.tasks.ceph.cluster.options import declared_options
from nornir_stack.tasks.ceph.users.derived_keys import derive_uuid
from tests.unit.fleets import fleet
from tests.unit.installed_host import InstalledHost
from tests.unit.system.disks import disk

if TYPE_CHECKING:
    from nornir_stack.commands import Command
    from tests.unit.scripted import Script

GIB = 1 << 30


def large_disk(text: str) -> str:
    """Give a disk of `tests.unit.system.disks` 100 GiB."""
    return text.replace(f"size={10 * GIB}", f"size={100 * GIB}")


@dataclass
class CephHost:
    """What a host has.

    Attributes:
        osds: The place and the size of each OSD, by its number.
        more: Further lines of read_osds.sh.
    """

    units: InstalledHost
    has_monitor: bool = False
    osds: dict[int, tuple[str, int]] = field(default_factory=dict)
    free: int = 500 * GIB
    more: str = ""


class CephModel:
    """Empty hosts whose answers follow the changes that they get.

    Attributes:
        own_names: What `uname -n` prints on each host.
        checks: Ceph's health checks, with their severity.
        pools: The copies of each pool.
        applications: Those of the pools that the library has not created.
    """

    def __init__(self, scripted: Script, **settings: dict[str, Any]) -> None:
        data = {}
        for number, (name, own) in enumerate(settings.items(), 1):
            data[name] = {
                "ceph": {"address": f"10.0.0.{number}", "secret": Secret(literal="a-long-secret-q8Zr1mVx4Tn7Lb0W"), **own}
            }
        self.site = scripted(fleet({"ceph": list(settings)}, data))
        self.fsid = derive_uuid(self.site.nr.inventory, "fsid")
        self.hosts = {name: CephHost(InstalledHost(self.site[name])) for name in settings}
        self.options = declared_options(self.site.nr.inventory)
        self.own_names = {name: name for name in settings}
        self.checks: dict[str, str] = {}
        self.pools = {"volumes": 1, "own": 1}
        self.applications: dict[str, dict[str, Any]] = {"own": {"rbd": {}}}
        self.limits = {"nearfull": 0.7, "backfillfull": 0.8, "full": 0.85}
        self.fullest, self.is_clean = 0.1, True
        self.map_flags, self.group_state = "sortbitwise", "active+clean"
        for name in settings:
            self._answer(name)

    def _answer(self, name: str) -> None:
        host, state = self.site[name], self.hosts[name]
        host.answer("read the state of /dev/", lambda command: large_disk(disk(command.argv[4])))
        host.answer("list the OSDs", lambda _: self._list_osds(state))
        host.answer("read the monitor", lambda _: self._read_monitor(state))
        host.answer("read the state of Ceph", lambda _: self._read_state(state))
        host.answer(file_commands._READ_STATE, lambda command: self._read_file(name, command))
        host.answer("compare the user")
        host.answer("config dump", self._dump_options)
        host.answer("config set", lambda command: self.options.update({command.argv[-3:-1]: command.argv[-1]}))
        host.answer(
            "mon metadata", lambda _: json.dumps([{"name": key, "hostname": own} for key, own in self.own_names.items()])
        )
        host.answer("mgr dump", '{"modules": []}')
        host.answer("ceph-mon --mkfs", lambda _: self._create_monitor(name))
        host.answer("ceph-osd -i", lambda command: self._create_osd(state, command))
        host.answer(
            "bluefs-bdev-expand", lambda command: state.osds.update({int(command.argv[4]): ("file", int(command.argv[5]))})
        )
        host.answer("osd pool set", lambda command: self.pools.update({command.argv[-3]: int(command.argv[-1])}))
        host.answer("-ratio", lambda command: self.limits.update({command.argv[-2].split("-")[1]: float(command.argv[-1])}))

    def _dump_options(self, _: Command) -> str:
        rows = self.options.items()
        return json.dumps([{"section": daemons, "mask": "", "name": name, "value": value} for (daemons, name), value in rows])

    def _read_file(self, name: str, command: Command) -> str:
        """Give Ceph's keyrings and folders the mode and the owner that they were written with."""
        path, answer = command.argv[4], self.site[name]._read_file(command)
        if path.startswith("/var/lib/ceph/mgr"):
            return answer.replace("|644|", "|600|").replace("root:0", "ceph:64045")
        return answer.replace("|644|", "|640|") if path.endswith(".keyring") else answer

    def _create_monitor(self, name: str) -> None:
        self.hosts[name].has_monitor = True
        self.site[name].folders.add(f"/var/lib/ceph/mon/ceph-{name}")

    def _create_osd(self, host: CephHost, command: Command) -> None:
        host.osds[sum(len(other.osds) for other in self.hosts.values())] = (command.argv[4], int(command.argv[5]))

    def _list_osds(self, host: CephHost) -> str:
        lines = [f"osd {number} {self.fsid} {place} {size}" for number, (place, size) in host.osds.items()]
        lines += [f"allocated {size}" for place, size in host.osds.values() if place == "file"]
        return "\n".join([*lines, f"space {host.free} {1000 * GIB} 1", host.more]).strip()

    def _quorum(self) -> list[str]:
        return [name for name, host in self.hosts.items() if f"ceph-mon@{name}.service" in host.units.running_units]

    def _read_monitor(self, host: CephHost) -> str:
        if not any(unit.startswith("ceph-mon@") for unit in host.units.running_units):
            return "data" if host.has_monitor or host.osds else "empty"
        monitors = [{"rank": rank, "name": name} for rank, name in enumerate(self._quorum())]
        return "data\n" + json.dumps({"state": "peon", "quorum": list(range(len(monitors))), "monmap": {"mons": monitors}})

    def _read_state(self, host: CephHost) -> str:
        running = host.units.running_units
        lines = [
            f"osd.{number} " + ('{"state": "active"}' if f"ceph-osd@{number}.service" in running else "")
            for number in host.osds
        ]
        if not self._quorum():
            return "\n".join([*lines, "status "])
        checks = dict(self.checks)
        if self.fullest >= self.limits["full"]:
            checks["OSD_FULL"] = "HEALTH_ERR"
        elif self.fullest >= self.limits["nearfull"]:
            checks["OSD_BACKFILLFULL" if self.fullest >= self.limits["backfillfull"] else "OSD_NEARFULL"] = "HEALTH_WARN"
        health = {name: {"severity": severity, "summary": {"message": "details"}} for name, severity in checks.items()}
        # Without its copies a group still says `clean`, as it does directly after a change of the pool.
        group = {"pgid": "0.1f", "state": self.group_state, "acting": [0, 1, 2] if self.is_clean else [0]}
        space = {"bytes_used": int(self.fullest * 100 * GIB), "bytes_total": 100 * GIB}
        pools = [
            {
                "pool": number,
                "pool_name": name,
                "size": size,
                "application_metadata": self.applications.get(name, {"rbd": {"owner": "nornir-stack"}}),
            }
            for number, (name, size) in enumerate(self.pools.items())
        ]
        answers = {
            "status": {"health": {"status": "HEALTH_WARN" if checks else "HEALTH_OK", "checks": health}, "pgmap": space},
            "map": {"pools": pools, "flags": self.map_flags, **{f"{name}_ratio": share for name, share in self.limits.items()}},
            "groups": {"pg_stats": [group]},
            "usage": {"nodes": [{"utilization": self.fullest * 100}]},
        }
        return "\n".join([*lines, *(f"{name} {json.dumps(answer)}" for name, answer in answers.items())])
