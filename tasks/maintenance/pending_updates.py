"""Read what `maintenance.patch` must know of a host: its updates, a required reboot, its role and its services."""

from dataclasses import dataclass, replace

from nornir.core.inventory import Host, Inventory
from nornir.core.task import Task

from nornir_stack import Node, RefusedError, Result, read_script, settings_of, sh
from nornir_stack.tasks.ceph.settings import CEPH
from nornir_stack.tasks.galera.health_endpoint import DRAIN_FLAG
from nornir_stack.tasks.galera.member.declared import has_one_vote
from nornir_stack.tasks.galera.member.observe import member_status
from nornir_stack.tasks.loadbalancer.keepalived import VirtualIpStatus, virtual_ip_status
from nornir_stack.tasks.maintenance.health.checks.kernel import KERNEL
from nornir_stack.tasks.maintenance.health.checks.packages import find_package_error
from nornir_stack.tasks.maintenance.health.checks.units import FAILED_UNITS
from nornir_stack.tasks.maintenance.health.collect import PRELUDE, parse_sections
from nornir_stack.tasks.openstack.settings import CinderSettings
from nornir_stack.tasks.openstack.topology import CONTROLLER, NETWORK, STORAGE
from nornir_stack.tasks.system.reboot import own_boot_id

# The order of patching. The first role of a host counts.
ROLE_ORDER = ("", "web", "db", "loadbalancer", "controller", "network", "storage")
_PROBE = PRELUDE + FAILED_UNITS + "section kernel\n" + KERNEL.script + read_script("pending_updates.sh")
_PROBE_SECONDS = 180.0
# How many hosts of each role keep the cloud working while one of them reboots. Ceph needs a majority.
_REDUNDANT = ((CONTROLLER, 2), (NETWORK, 2), (STORAGE, 2), (CEPH, 3))


@dataclass(frozen=True)
class PendingUpdates:
    """Pending updates of a host, and what patching must respect.

    Attributes:
        packages: Newer packages with their versions.
        reboot_reason: Why a reboot is required. Empty if it is not.
        role: The role that decides how the host leaves service.
        boot_id: Changes with each boot.
        active_services: Running services.
        database_version: The version of the running database server.
        drained: An earlier run was interrupted, and left the member drained.
        booting: The boot has not ended yet.
        is_compute: Nova runs instances on the host.
        is_hypervisor: The host runs VMs.
        virtual_ip: The virtual IP of a load balancer.
        is_only_member: The host is the whole database cluster, so its clients wait while it restarts.
        is_this_machine: The command runs on this host, so its reboot would end the run.
        has_no_substitute: The APIs, the routers, the objects or the disks of the cloud stop with this host.
        has_ceph: The host is a member of Ceph.
        kept_back: Packages whose updates apt does not install, because they are on hold or would remove others.
        unreachable: What apt could not fetch at the last refresh.
    """

    packages: tuple[str, ...] = ()
    reboot_reason: str = ""
    role: str = ""
    boot_id: str = ""
    failed_units: tuple[str, ...] = ()
    active_services: tuple[str, ...] = ()
    database_version: str = ""
    drained: bool = False
    booting: bool = False
    is_compute: bool = False
    is_hypervisor: bool = False
    virtual_ip: VirtualIpStatus | None = None
    is_only_member: bool = False
    is_this_machine: bool = False
    has_no_substitute: bool = False
    has_ceph: bool = False
    kept_back: tuple[str, ...] = ()
    unreachable: tuple[str, ...] = ()

    @property
    def may_reboot(self) -> bool:
        """False if a reboot would end the run, or needs an outage."""
        return not (self.is_this_machine or self.needs_outage)

    @property
    def needs_outage(self) -> bool:
        """True if a reboot interrupts VMs or the cloud. Such a host reboots only if the operator agrees."""
        if self.is_hypervisor or (self.is_compute and self.is_this_machine):
            return True
        takes_turns = (self.role == "db" and not self.is_only_member) or self.shares_virtual_ip
        return self.has_no_substitute and not takes_turns

    @property
    def shares_virtual_ip(self) -> bool:
        """True if another load balancer can take the virtual IP."""
        ip = self.virtual_ip
        return bool(ip and ip.shared and ip.peers and (ip.keepalived or ip.haproxy))

    @property
    def keepalived_stopped(self) -> bool:
        """True if an earlier run was interrupted, and left keepalived stopped."""
        return self.shares_virtual_ip and not (self.virtual_ip and self.virtual_ip.keepalived)

    @property
    def is_unfinished(self) -> bool:
        """True if an earlier run was interrupted, and left the host out of service."""
        return self.drained or self.keepalived_stopped

    def __str__(self) -> str:
        count = len(self.packages)
        reasons = (
            f"{count} update{'s' if count > 1 else ''}" if count else "",
            f"reboot required ({self.reboot_reason})" if self.reboot_reason else "",
            "still drained" if self.drained else "",
            "keepalived is stopped" if self.keepalived_stopped else "",
        )
        return ", ".join(filter(None, reasons))


def pending_updates(task: Task) -> Result[PendingUpdates]:
    """Read the pending updates of a host, and whether it needs a reboot."""
    node = Node(task)
    found = parse_pending_updates(node.read(sh(_PROBE, DRAIN_FLAG, label="list updates"), timeout=_PROBE_SECONDS).stdout)
    roles = [role for role in ROLE_ORDER if role and task.host.has_parent_group(role)]
    return node.result(
        replace(
            found,
            role=roles[0] if roles else "",
            database_version=(member_status(task).value.version or "") if "db" in roles else "",
            virtual_ip=virtual_ip_status(task).value if "loadbalancer" in roles else None,
            is_compute=task.host.has_parent_group("compute"),
            is_hypervisor=task.host.has_parent_group("hypervisor"),
            is_only_member="db" in roles and has_one_vote(task.nornir.inventory),
            is_this_machine=task.host.get("connection") == "local" or found.boot_id == own_boot_id(),
            has_no_substitute=has_no_substitute(task.host, task.nornir.inventory),
            has_ceph=task.host.has_parent_group("ceph"),
        )
    )


def has_no_substitute(host: Host, inventory: Inventory) -> bool:
    """Tell whether a part of the cloud stops with this host. The volumes in a volume group exist only once."""
    if STORAGE.matches(host) and settings_of(host, CinderSettings).volume_group:
        return True
    return any(members.matches(host) and len(members.resolve(inventory)) < needed for members, needed in _REDUNDANT)


def parse_pending_updates(text: str) -> PendingUpdates:
    """Parse the output of the probe. It does not have the role.

    Raises:
        RefusedError: The package manager cannot list the updates.
    """
    sections = parse_sections(text)
    if problem := find_package_error(sections["updates"]):
        raise RefusedError(f"The package manager cannot list updates: {problem}. Repair it on the host.")
    # dnf indents packages that another one replaces.
    rows = [line.split() for line in sections["updates"].splitlines() if not line.startswith("newer  ")]
    packages = [
        f"{row[1]} {next(word for word in row if word.startswith('(')).strip('(')}" for row in rows if row[:1] == ["Inst"]
    ]
    packages += [f"{row[1].rpartition('.')[0]} {row[2]}" for row in rows if row[:1] == ["newer"] and len(row) == 4]  # noqa: PLR2004  columns
    return PendingUpdates(
        packages=tuple(dict.fromkeys(packages)),
        kept_back=tuple(name for row in rows if row[:1] == ["Kept"] for name in row[1:]),
        unreachable=tuple(row[1] for row in rows if row[:1] == ["Unreachable"]),
        reboot_reason=KERNEL.parse(sections).reboot_reason,
        boot_id=sections["boot-id"].strip(),
        failed_units=tuple(sections["failed"].split()),
        active_services=tuple(sections["active"].split()),
        drained="yes" in sections["drained"],
        booting=sections["state"].strip() == "starting",
    )
