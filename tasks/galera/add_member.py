"""Add a member, or return a crashed one: `galera.add_member` and `galera.replace_member`."""

from collections.abc import Callable
from dataclasses import dataclass, replace
from functools import partial

from nornir_stack import Check, Run, Survey, bind, chain, hosts
from nornir_stack.tasks import system
from nornir_stack.tasks.galera.arbitrator import ARBITRATOR, open_ports_if_declared, update_members
from nornir_stack.tasks.galera.backup import backup_before_change
from nornir_stack.tasks.galera.backups.observe import choose_place
from nornir_stack.tasks.galera.check_tls import tls_preflight
from nornir_stack.tasks.galera.compare_members import compare
from nornir_stack.tasks.galera.health_endpoint import drain
from nornir_stack.tasks.galera.member.declared import DB
from nornir_stack.tasks.galera.member.disk_space import archive_blockers, join_blockers, read_disk_space
from nornir_stack.tasks.galera.member.inspect_links import inspect_member
from nornir_stack.tasks.galera.member.observe import member_status
from nornir_stack.tasks.galera.member.start_and_stop import discard_data
from nornir_stack.tasks.galera.member.time_limits import EXPEL_SECONDS
from nornir_stack.tasks.galera.planning.health import stop_problems
from nornir_stack.tasks.galera.planning.member import Member
from nornir_stack.tasks.galera.planning.plan import Decision, StartPlan
from nornir_stack.tasks.galera.planning.recovery import plan_recovery
from nornir_stack.tasks.galera.planning.stalls import UNDRAIN
from nornir_stack.tasks.galera.planning.upgrade_blockers import parse_version, sst_version_problems
from nornir_stack.tasks.galera.setup.certificates import certificates
from nornir_stack.tasks.galera.setup.cluster_address import update_cluster_address
from nornir_stack.tasks.galera.setup.install import enable_service, install_packages, open_galera_ports, write_config
from nornir_stack.tasks.galera.steps.checks import (
    check_replication,
    conclude_with_members,
    health_stage,
    require_members_admitted,
)
from nornir_stack.tasks.galera.steps.plan_to_stages import PlanContext, describe_archive, start_members


@chain("galera.add_member", hosts=DB | ARBITRATOR)
def add_member(run: Run, *, member: str) -> None:
    """Add a member to the running cluster.

    Add the host to the inventory first. The other members and the arbitrators get its address without a restart. Run
    `loadbalancer.deploy` afterwards.

    Args:
        member: Host of the member.
    """
    _check_cluster(run, member)
    _join(run, member, plan_recovery, keeps_data=True)
    _put_in_service(run, member)


@chain("galera.replace_member", hosts=DB | ARBITRATOR)
def replace_member(
    run: Run, *, member: str, full_copy: bool = False, backup_first: bool = True, folder: str = "", storage_host: str = ""
) -> None:
    """Return a crashed or reinstalled member to the running cluster.

    All other members must be healthy. The member gets a full copy, and its old data stays next to the data directory if it can, after a
    backup of the cluster. One that has already joined is compared with the others instead. Data with another cluster UUID is never
    replaced: use `galera.recover keep_data_of=...` for that.

    Args:
        member: Host of the member.
        full_copy: Replace all data of the member, even if it runs. Use this if it differs from the others. No backup is taken.
        backup_first: False skips the backup, and lets a full copy delete the old data.
        folder: Folder of the backup. The default is `schedule.backup_folder`, or else /var/backups/galera.
        storage_host: Host that stores the backup. The default is `schedule.backup_host`, or else the member that it is from.
    """
    folder, storage_host = choose_place(run.inventory, folder, storage_host)
    _check_cluster(run, member)
    keeps_data = backup_first
    if full_copy:
        _discard_old_data(run, member, keep=backup_first)
    elif backup_first:
        members = run.read(member_status, DB, name="old data", allow_missing=True)
        if member in members.missing:
            run.refuse([members.describe_missing(member)])
        if has_old_data(members, member):
            run.explain([f"{member} has old data that an SST would replace. First take a backup."])
            keeps_data = _can_keep_old_data(run, member)
            run.include(backup_before_change(folder=folder, storage_host=storage_host, avoid=[member]))
        else:
            run.explain([f"{member} has no old data, so no backup is necessary."])
    planner = _FullCopyPlanner(member)
    _join(run, member, planner.decide, keeps_data=keeps_data)
    if not full_copy and not planner.has_started_member:
        _require_same_data(run, member)
    _put_in_service(run, member)


@dataclass
class _FullCopyPlanner:
    """Plans as `galera.recover` does, but the member does not continue with its files. They may be damaged, or have other rows."""

    name: str
    has_started_member: bool = False

    def decide(self, members: Survey[Member]) -> Decision:
        """Decide the next step."""
        plan = plan_recovery(members)
        if not isinstance(plan, StartPlan) or self.name not in plan.joiners:
            return plan
        self.has_started_member = True
        if members[self.name].has_data:
            plan = replace(plan, distrust=(self.name,))
        if members[self.name].position.is_undefined:  # it takes an SST anyway
            return plan
        return replace(plan, discard=(*plan.discard, self.name))


def _require_same_data(run: Run, name: str) -> None:
    """Refuse if a member that has joined by itself differs from the others, or cannot read its tables."""
    members = run.read(member_status, DB, name="joined members")
    members.require_all()
    comparison = compare(run, members)
    run.warn(comparison.gaps)
    if name in comparison.odd_members:
        run.refuse([*comparison.describe_differences(), *comparison.errors])
    if comparison.errors:
        run.refuse([*comparison.errors, f"If {name} is damaged, run galera.replace_member member={name} full_copy=yes."])
    run.warn(comparison.describe_differences())


def _can_keep_old_data(run: Run, name: str) -> bool:
    """Return whether the old data can stay next to a full copy. If not, refuse unless they are from a cluster.

    The plan accepts only an earlier state of this cluster, and the backup has a later one.
    """
    disks = run.read(read_disk_space, DB, name="room for the old data").require_all()
    blockers = archive_blockers(disks, name, command=f"galera.replace_member member={name}")
    if disks[name].member.position.is_undefined:
        run.refuse(blockers)
    if blockers:
        run.explain([f"The disk of {name} cannot keep the old data next to a full copy. They are deleted after the backup."])
    return not blockers


def _discard_old_data(run: Run, name: str, *, keep: bool) -> None:
    """Stop a member and empty its data directory, if the others can serve the clients and send it their data."""
    members = run.read(inspect_member, DB, name="old data", allow_missing=True)
    run.refuse(copy_blockers(members, name))
    if not members[name].has_data:
        return
    has_space = None
    if keep:
        command = f"galera.replace_member member={name} full_copy=yes"
        has_space = Check(read_disk_space, partial(archive_blockers, name=name, command=command), DB)
        run.explain(describe_archive([name]))
    run.stage("discard old data", [bind(discard_data, keep=keep)], hosts(name), before=has_space)


def copy_blockers(members: Survey[Member], name: str) -> list[str]:
    """Say why a member cannot give up its data for a copy from the others."""
    if members.missing:
        return members.missing_problems()
    others = {host: member for host, member in members.items() if host != name and member.synced}
    if not others:
        return [f"No other member is Synced, so {name} may have the only data."]
    problems = stop_problems(members) if members[name].synced else []
    if all(member.is_drained for member in others.values()):
        problems.append(f"Without {name}, no member would serve clients, because the others are drained. {UNDRAIN}")
    versions = {host: parse_version(member.version) for host, member in others.items()}
    return problems + sst_version_problems(name, parse_version(members[name].version), versions)


def has_old_data(survey: Survey[Member], name: str) -> bool:
    """Return whether an SST might replace data of this member."""
    return name in survey and survey[name].has_data and not survey[name].synced


def _check_cluster(run: Run, name: str) -> None:
    """Stop unless the certificates fit, the other members are healthy, and this one may join."""
    hosts(name).resolve(run.inventory)  # an unknown host is a usage error
    tls_preflight(run)
    may_join = Check(read_disk_space, partial(join_blockers, name=name), DB, timeout=EXPEL_SECONDS)
    run.stage("preflight", [], hosts(name), before=may_join)
    require_members_admitted(run, DB)


def _join(run: Run, name: str, decide: Callable[[Survey[Member]], Decision], *, keeps_data: bool) -> None:
    """Prepare a member and let it join. Its address may be new to the others, even after a replacement.

    Args:
        keeps_data: Archive the data that the plan discards, or that may not come from this cluster. A backup of another member lacks it.
    """
    member = hosts(name)
    run.stage("prepare", [system.hosts_file, install_packages, open_galera_ports], member)
    run.include(certificates())
    run.stage("configure", [write_config], member)

    run.stage(
        "update other members", [system.hosts_file, open_galera_ports, bind(update_cluster_address, without="")], DB - member
    )
    run.stage("open ports for arbitrators", [open_ports_if_declared], member)
    run.stage("update arbitrators", [update_members], ARBITRATOR)

    context = PlanContext(decide, saves_state=True, keeps_data=keeps_data, final_checks=(check_replication(),))
    start_members(run, "join", context)


def _put_in_service(run: Run, name: str) -> None:
    member = hosts(name)
    run.include(health_stage(member))
    run.stage("in service", [enable_service, bind(drain, drained=False)], member)
    conclude_with_members(run)
