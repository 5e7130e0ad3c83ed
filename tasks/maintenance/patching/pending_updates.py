"""Read what `maintenance.patch` must know of a host: its updates, a required reboot, its services, and the state of its roles."""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace

from nornir.core.task import Task

from nornir_stack import Node, RefusedError, Result, join_words, read_script, sh
from nornir_stack.tasks.maintenance.health.checks.kernel import KERNEL
from nornir_stack.tasks.maintenance.health.checks.packages import find_package_error
from nornir_stack.tasks.maintenance.health.checks.stale_services import STALE_SERVICES
from nornir_stack.tasks.maintenance.health.checks.units import FAILED_UNITS
from nornir_stack.tasks.maintenance.health.collect import PRELUDE, parse_sections
from nornir_stack.tasks.maintenance.patching.restarts import Restart, parse_restarts
from nornir_stack.tasks.maintenance.role_hooks import upkeep_of
from nornir_stack.tasks.system.door import RoleState, own_boot_id
from nornir_stack.text import shorten_list

# The order of patching. The first role of a host counts.
ROLE_ORDER = ("", "web", "db", "loadbalancer", "controller", "network", "storage")
_CHECKS = "".join(f"section {check.name}\n{check.script}" for check in (KERNEL, STALE_SERVICES))
_PROBE = PRELUDE + FAILED_UNITS + _CHECKS + read_script("pending_updates.sh") + read_script("old_code.sh")
_PROBE_SECONDS = 180.0


@dataclass(frozen=True)
class PendingUpdates:
    """The pending updates of a host.

    Attributes:
        packages: Newer packages with their versions.
        reboot_reason: Why a reboot is required. Empty if it is not.
        kept_back: Packages whose updates apt does not install, because they are on hold or would remove others.
        unreachable: What apt could not fetch at the last refresh.
        restarts: The running services that these updates restart.
        users: The other services whose programs or libraries these updates replace.
        old_code: The services that already run a replaced program or library.
    """

    packages: tuple[str, ...] = ()
    reboot_reason: str = ""
    kept_back: tuple[str, ...] = ()
    unreachable: tuple[str, ...] = ()
    restarts: tuple[Restart, ...] = ()
    users: tuple[str, ...] = ()
    old_code: tuple[str, ...] = ()


@dataclass(frozen=True, kw_only=True)
class PatchState:
    """The updates of a host, and what patching must respect.

    Attributes:
        boot_id: Changes with each boot.
        booting: The boot has not ended yet.
        active_services: Running services, except those that start on demand.
        occupants: `sessions` if somebody has a terminal, and `VMs` if QEMU runs.
        role: The role that decides when the host is patched.
        is_compute: Nova runs instances on the host.
        is_hypervisor: The host runs VMs.
        is_this_machine: The command runs on this host, so its reboot would end the run.
        has_fixed_kernel: A VM of the inventory runs without a boot loader, so a reboot from inside starts the same kernel.
        domains: The domains of its roles, each with what it has read.
    """

    updates: PendingUpdates = PendingUpdates()
    boot_id: str = ""
    booting: bool = False
    failed_units: tuple[str, ...] = ()
    active_services: tuple[str, ...] = ()
    occupants: tuple[str, ...] = ()
    role: str = ""
    is_compute: bool = False
    is_hypervisor: bool = False
    is_this_machine: bool = False
    has_fixed_kernel: bool = False
    domains: Mapping[str, RoleState] = field(default_factory=dict)

    @property
    def may_reboot(self) -> bool:
        """False if a reboot would end the run, or needs an outage."""
        return not (self.is_this_machine or self.needs_outage)

    @property
    def needs_outage(self) -> bool:
        """True if a reboot interrupts VMs or the cloud. Such a host reboots only if the operator agrees."""
        if self.is_hypervisor or (self.is_compute and self.is_this_machine):
            return True
        return any(state.has_no_substitute for state in self.domains.values()) and not self.takes_turns

    @property
    def is_occupied(self) -> bool:
        """True if a reboot would end sessions or VMs without a question. Old code alone does not justify that."""
        return bool(self.occupants) and not (self.is_compute or self.needs_outage)

    @property
    def reboot_reason(self) -> str:
        """Why the host must reboot now. Empty if it need not."""
        if self.updates.reboot_reason or self.is_occupied or not self.updates.old_code:
            return self.updates.reboot_reason
        return f"old code runs in {shorten_list(self.updates.old_code)}"

    @property
    def vital_restarts(self) -> dict[Restart, str]:
        """The restarts that would interrupt users, each with what they lose. These updates wait until the host is out of service."""
        if not (self.is_compute or self.needs_outage):
            return {}
        found: dict[Restart, str] = {}
        for state in self.domains.values():
            for pattern, loss in state.vital_services.items():
                found |= {restart: loss for restart in self.updates.restarts if restart.matches(pattern)}
        return found

    @property
    def outage_reason(self) -> str:
        """Why the host must reboot, or leave service for an update. Empty if it need not."""
        reasons = [self.reboot_reason] if self.reboot_reason else []
        services_by_loss: dict[str, list[str]] = {}
        for restart, loss in self.vital_restarts.items():
            services_by_loss.setdefault(loss, []).extend(restart.services)
        for loss, services in services_by_loss.items():
            reasons.append(f"an update of {shorten_list(services)} interrupts {loss}")
        if self.updates.users and not (reasons or self.is_occupied):
            reasons.append(f"the updates replace code of {shorten_list(self.updates.users)}")
        return "; ".join(reasons)

    @property
    def takes_turns(self) -> bool:
        """True if the host leaves service for its upgrade, while others serve."""
        return any(state.takes_turns for state in self.domains.values())

    @property
    def unfinished(self) -> list[str]:
        """How an interrupted run has left the host out of service."""
        return [state.unfinished for state in reversed(list(self.domains.values())) if state.unfinished]

    def __str__(self) -> str:
        parts = []
        if count := len(self.updates.packages):
            parts.append("1 update" if count == 1 else f"{count} updates")
        if services := [service for restart in self.updates.restarts for service in restart.services]:
            parts.append(f"with a restart of {join_words(services)}")
        if self.outage_reason:
            parts.append(f"reboot required ({self.outage_reason})")
        return ", ".join([*parts, *self.unfinished])


def patch_state(task: Task) -> Result[PatchState]:
    """Read the pending updates of a host, whether it needs a reboot, and the state of its roles."""
    node, host = Node(task), task.host
    state = parse_patch_state(node.read(sh(_PROBE, label="list updates"), timeout=_PROBE_SECONDS).stdout)
    return node.result(
        replace(
            state,
            role=next((role for role in ROLE_ORDER[1:] if host.has_parent_group(role)), ""),
            is_compute=host.has_parent_group("compute"),
            is_hypervisor=host.has_parent_group("hypervisor"),
            is_this_machine=host.get("connection") == "local" or state.boot_id == own_boot_id(),
            has_fixed_kernel=state.has_fixed_kernel and host.has_parent_group("vm"),
            domains={domain: upkeep.read(task, state.updates.packages) for domain, upkeep in upkeep_of(host).items()},
        )
    )


def parse_patch_state(text: str) -> PatchState:
    """Parse the output of the probe. It does not have the roles.

    Raises:
        RefusedError: The package manager cannot list the updates.
    """
    sections = parse_sections(text)
    if problem := find_package_error(sections["updates"]):
        raise RefusedError(f"The package manager cannot list updates: {problem}. Repair it on the host.")
    active_services = tuple(sections["active"].split())
    updates = _parse_updates(sections["updates"], KERNEL.parse(sections).reboot_reason)
    restarts = parse_restarts(sections.get("restarts", ""), active_services)
    restarted = {f"{service}.service" for restart in restarts for service in restart.services}
    users = tuple(unit for unit in sections.get("users-of-updates", "").split() if unit not in restarted)
    old_code = tuple(sections.get(STALE_SERVICES.name, "").split())
    return PatchState(
        updates=replace(updates, restarts=restarts, users=users, old_code=old_code),
        boot_id=sections["boot-id"].strip(),
        booting=sections["state"].strip() == "starting",
        failed_units=tuple(sections["failed"].split()),
        active_services=active_services,
        occupants=tuple(sections.get("occupants", "").split()),
        has_fixed_kernel=bool(sections.get("fixed-kernel", "").strip()),
    )


def _parse_updates(text: str, reboot_reason: str) -> PendingUpdates:
    packages, kept_back, unreachable = [], [], []
    for line in text.splitlines():
        match line.split():
            case ["Inst", name, *_]:
                packages.append(f"{name} {line.partition('(')[2].split()[0]}")
            case ["newer", name, version, _] if not line.startswith("newer  "):  # dnf indents what another package replaces
                packages.append(f"{name.rpartition('.')[0]} {version}")
            case ["Kept", *names]:
                kept_back += names
            case ["Unreachable", address, *_]:
                unreachable.append(address)
    return PendingUpdates(tuple(dict.fromkeys(packages)), reboot_reason, tuple(kept_back), tuple(unreachable))
