"""`ceph.deploy`: create the Ceph cluster, complete it, or give it more space."""

from collections.abc import Mapping, Sequence

from nornir_stack import Check, Run, Survey, bind, chain, hosts
from nornir_stack.tasks.ceph.cluster.keys import other_secret_blockers, read_keys, replace_monitor_keys
from nornir_stack.tasks.ceph.cluster.monitors import HAVE_QUORUM, MONITORS, START_SECONDS, install, manager, write_admin_keyring
from nornir_stack.tasks.ceph.cluster.options import cluster_options, space_limits
from nornir_stack.tasks.ceph.health.problems import (
    answering_state,
    cluster_problems,
    cluster_warnings,
    describe_space,
    guard,
    redundancy_problems,
    service_problems,
)
from nornir_stack.tasks.ceph.health.state import cluster_state
from nornir_stack.tasks.ceph.osds.choose_disks import (
    HostStorage,
    check_storage,
    list_disks_to_wipe,
    single_copy_blockers,
    undeclared_osd_warnings,
)
from nornir_stack.tasks.ceph.osds.create import enlarge_file, host_storage, osds
from nornir_stack.tasks.ceph.pools import raise_copies
from nornir_stack.tasks.ceph.settings import CEPH, COPY_SECONDS, ceph_hosts, count_copies
from nornir_stack.tasks.ceph.users.derived_keys import derive_uuid
from nornir_stack.tasks.system.door import require_admitted, synchronize_clocks


@chain("ceph.deploy", hosts=CEPH)
def deploy(run: Run, *, confirm: str = "") -> None:
    """Create the Ceph cluster, or complete it. The chain also starts stopped daemons, and adds declared disks and hosts.

    Each host gets a monitor, a manager, and an OSD on each of its disks or in a file. Data have one copy on each host, up to three.
    So the chain refuses a second OSD on a single host: any lost disk would lose all data.
    A file grows to its declared size, and its OSD stops for some seconds meanwhile. The chain removes no OSD. The hosts need Debian 13.

    Args:
        confirm: The token that the refusal printed. Necessary if a new disk is not empty: all its data are deleted.
    """
    storage = check_hosts(run)
    for host in storage.values():
        run.warn(undeclared_osd_warnings(host))
    require_hosts_admitted(run)
    complete_cluster(run, storage, confirm)


def require_hosts_admitted(run: Run) -> None:
    """Refuse if the firewall of a cloud would keep a declared host out of the cluster."""
    addresses = {name: str(ceph.address) for name, ceph in ceph_hosts(run.inventory).items()}
    require_admitted(run, CEPH, service="Ceph", addresses=addresses)


def _complete_osds(run: Run, storage: Survey[HostStorage], to_wipe: Mapping[str, Sequence[str]]) -> None:
    serves = Check(cluster_state, service_problems, CEPH, timeout=START_SECONDS)
    create = bind(osds, planned=dict(storage), to_wipe=to_wipe)
    enlarge = bind(enlarge_file, planned=dict(storage))
    if len(storage) == 1:  # a full OSD may start only with more room
        run.stage("OSDs", [enlarge, create], CEPH, after=serves)
        return
    run.stage("OSDs", [create], CEPH, after=serves)
    # No OSD may stop while a new one boots, or while data move to it.
    if growing := [name for name, host in storage.items() if host.file and host.file.size < host.file_size]:
        run.stage("larger files", [enlarge], hosts(*growing), before=guard(growing), after=serves)


def complete_cluster(run: Run, storage: Survey[HostStorage], confirm: str) -> None:
    """Create and start what is missing, and wait until all data have their copies. `storage` is the result of `check_hosts`."""
    first = hosts(next(iter(ceph_hosts(run.inventory))))
    to_wipe = list_disks_to_wipe(storage, confirm)
    keys = read_keys(run)
    run.refuse(other_secret_blockers(keys))

    synchronize_clocks(run, CEPH)
    run.stage("install", [install], CEPH)
    replace_monitor_keys(run, keys)
    run.stage("admin", [write_admin_keyring], CEPH, after=HAVE_QUORUM)
    run.include(MONITORS.form())
    run.stage("options", [cluster_options], first)
    run.stage("managers", [manager], CEPH)
    _complete_osds(run, storage, to_wipe)
    run.stage("limits", [space_limits], first)

    # With three copies Ceph accepts writes only if two exist. So the second copy must be complete first.
    copies = count_copies(run.inventory)
    is_copied = Check(cluster_state, redundancy_problems, CEPH, timeout=COPY_SECONDS)
    for number in range(2, copies + 1):
        run.stage(f"{number} copies", [bind(raise_copies, copies=number)], first, after=is_copied)

    states = run.read(cluster_state, CEPH, name="result", allow_missing=True)
    state = answering_state(states)
    if state is None and not run.dry_run:
        run.refuse([*states.missing_problems(), "Ceph does not answer after its deployment."], run="ceph.status")
    if state:
        run.warn([*cluster_problems(state), *cluster_warnings(state)])
        run.conclude(describe_space(state, copies))


def check_disks(run: Run, confirm: str) -> Survey[HostStorage]:
    """Do what `check_hosts` does. Also refuse new disks with data, unless `confirm` is their token."""
    storage = check_hosts(run)
    list_disks_to_wipe(storage, confirm)
    return storage


def check_hosts(run: Run) -> Survey[HostStorage]:
    """Refuse hosts whose system, disks or space do not fit. Return their storage."""
    storage = run.read(host_storage, CEPH, name="disks").require_all()
    for host in storage.values():
        check_storage(host, derive_uuid(run.inventory, "fsid"))
    run.refuse(single_copy_blockers(storage))
    return storage
