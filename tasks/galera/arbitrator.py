"""`galera.deploy_arbitrator`: a vote without data (garbd), for a cluster with an even number of members."""

from functools import partial

from nornir.core.inventory import Inventory
from nornir.core.task import Task

from nornir_stack import Check, Node, RefusedError, Result, Run, Secret, Survey, bind, chain, hosts, observe, role, settings_of
from nornir_stack.tasks import system
from nornir_stack.tasks.galera.member.datadir import clear_bootstrap_leftovers
from nornir_stack.tasks.galera.member.declared import DB, member_addresses
from nornir_stack.tasks.galera.member.inspect_links import inspect_member
from nornir_stack.tasks.galera.member.observe import member_status
from nornir_stack.tasks.galera.member.time_limits import AGREE_SECONDS
from nornir_stack.tasks.galera.member.vendors import Arbitrator, product_on
from nornir_stack.tasks.galera.planning.health import agreement_problems
from nornir_stack.tasks.galera.planning.member import Member
from nornir_stack.tasks.galera.planning.stalls import member_link_problems
from nornir_stack.tasks.galera.settings import Galera
from nornir_stack.tasks.galera.setup.certificates import (
    find_authority,
    observe_certificates,
    with_library_tls,
    write_member_certificate,
)
from nornir_stack.tasks.system.door import check_restart, get_family, is_stale

ARBITRATOR = role("arbitrator")
_PORT = "4567/tcp"
_HEADER = "# Written by nornir_stack (galera.deploy_arbitrator)."


@chain("galera.deploy_arbitrator", hosts=DB)
def deploy_arbitrator(run: Run) -> None:
    """Deploy Galera arbitrators on the hosts of the role `arbitrator`.

    An arbitrator votes and stores no data. With it, a cluster of two members survives the failure of one. Use a host that does not fail
    together with a member. Members must reach the arbitrator at its hostname.
    """
    run.stage("open ports", [open_ports], DB)
    if len(DB.resolve(run.inventory)) == 1:  # it may still bootstrap at each start
        run.stage("clear bootstrap leftovers", [clear_bootstrap_leftovers], DB)
    # The CA of the members signs the certificates of arbitrators.
    members = run.read(observe_certificates, DB, name="certificates", allow_missing=True)
    authority = find_authority(members)
    run.refuse([] if authority else members.unreachable_problems())
    arbitrators = run.read(observe_garbd, ARBITRATOR, name="arbitrators", allow_missing=True)
    run.refuse(arbitrators.describe_missing(name) for name in sorted(arbitrators.failed))
    for name, votes in expected_votes(arbitrators).items():
        is_counted = Check(
            member_status, partial(missing_arbitrators, votes=votes), DB, timeout=AGREE_SECONDS, allow_missing=True
        )
        # New settings restart garbd, which may be the relay between two members.
        may_restart = Check(inspect_member, member_link_problems, DB, allow_missing=True) if arbitrators.get(name) else None
        run.stage(name, [bind(deploy_garbd, authority=authority)], hosts(name), before=may_restart, after=is_counted)


def observe_garbd(task: Task) -> Result[bool]:
    """Show whether garbd runs on this host."""
    node = Node(task)
    return node.result(node.read("systemctl", "is-active", _garbd_of(node).unit, exit_codes=None).text == "active")


def expected_votes(survey: Survey[bool]) -> dict[str, int]:
    """Return for each arbitrator how many the members must count after its deployment: it and those that ran before."""
    running = {name for name, runs in survey.items() if runs}
    votes = {}
    for name in survey.hosts:
        running.add(name)
        votes[name] = len(running)
    return votes


def open_ports(task: Task) -> Result[None]:
    """Open Galera's port for the arbitrators. Raise RefusedError if the inventory has none."""
    if not ARBITRATOR.resolve(task.nornir.inventory):
        raise RefusedError("No host has the role arbitrator. Add one to the inventory.")
    return open_ports_if_declared(task)


def open_ports_if_declared(task: Task) -> Result[None]:
    """Open Galera's port for the arbitrators in this member's firewall. Skip this if the inventory has none."""
    node = Node(task)
    known = task.nornir.inventory.hosts
    sources = [str(known[name].hostname) for name in ARBITRATOR.resolve(task.nornir.inventory)]
    if not sources:
        return node.skipped("no host has the role arbitrator")
    opened = system.firewall(task, purpose="arbitrator", ports=[_PORT], sources=sources)
    return node.skipped(opened.skipped) if opened.skipped else node.result()


def deploy_garbd(task: Task, *, authority: Secret | None = None) -> Result[str]:
    """Install and start garbd on this host. Return the addresses of the members.

    Args:
        authority: The CA of the members. None if this library did not create their certificates.

    Raises:
        RefusedError: Others configured garbd on this host. It may vote in another cluster.
    """
    node = Node(task)
    galera = _cluster_settings(task.nornir.inventory)
    addresses = list(member_addresses(task.nornir.inventory, galera.cluster_name).values())
    garbd = _garbd_of(node)
    node.check_replaceable(garbd.config, render_garb(galera, addresses), header=_HEADER)
    system.packages(task, present=[garbd.package], no_start=True)
    system.firewall(task, purpose="arbitrator", ports=[_PORT], sources=addresses)
    if authority:
        user = observe(node, "systemctl", "show", "-p", "User", "--value", garbd.unit).text or "root"
        write_member_certificate(node, authority, str(node.host.hostname), owner=user, reload=_restart_garbd)
    has_changed = node.write_file(garbd.config, render_garb(with_library_tls(node, galera), addresses))
    if has_changed or is_stale(node, garbd.unit, [garbd.config], ignore_pending=True):
        _restart_garbd(node)
    if node.gate.pending is None:  # in a dry run the unit may not be installed yet
        system.service(task, unit=garbd.unit, state="started", enabled=True)
    return node.result(",".join(addresses))


def _restart_garbd(node: Node) -> None:
    unit = _garbd_of(node).unit
    node.change("systemctl", "try-restart", unit, idempotent=True)
    check_restart(node, unit)


def _garbd_of(node: Node) -> Arbitrator:
    product = _cluster_settings(node.inventory).product
    return product_on(node.name, product, get_family(node).name).arbitrator


def update_members(task: Task, *, also: tuple[str, ...] = (), without: str = "") -> Result[None]:
    """Update the members' addresses in garbd's configuration and in the firewall of this host, without a restart.

    garbd reads the addresses only at its start. A running garbd learns new addresses from the members.

    Args:
        also: More addresses for the firewall.
        without: A member that left the cluster but is still in the inventory.
    """
    node = Node(task)
    galera = _cluster_settings(task.nornir.inventory)
    declared = member_addresses(task.nornir.inventory, galera.cluster_name)
    addresses = [address for name, address in declared.items() if name != without]
    path = _garbd_of(node).config
    if _HEADER not in (node.read_file(path) or ""):
        return node.skipped(f"{path} is not from galera.deploy_arbitrator. Run that first.")
    system.firewall(task, purpose="arbitrator", ports=[_PORT], sources=list(dict.fromkeys([*addresses, *also])))
    node.write_file(path, render_garb(with_library_tls(node, galera), addresses))
    return node.result()


def _cluster_settings(inventory: Inventory) -> Galera:
    names = DB.resolve(inventory)
    if not names:
        raise RefusedError("No host has the role db. An arbitrator needs a cluster.")
    return settings_of(inventory.hosts[names[0]], Galera)


def render_garb(galera: Galera, addresses: list[str]) -> str:
    """Return the configuration of garb-systemd."""
    options = ""
    if galera.tls:
        tls = {"ca": galera.tls.ca, "cert": galera.tls.cert, "key": galera.tls.private_key}
        files = [f"socket.ssl_{name}={path}" for name, path in tls.items()]
        options = ";".join([*files, *galera.vendor.arbitrator_options])
    return (
        f"{_HEADER}\n"
        f'GALERA_NODES="{" ".join(f"{address}:4567" for address in addresses)}"\n'
        f'GALERA_GROUP="{galera.cluster_name}"\nGALERA_OPTIONS="{options}"\n'
    )


def missing_arbitrators(survey: Survey[Member], votes: int) -> list[str]:
    """Return a problem for each member that lists fewer arbitrators than expected."""
    found = [
        f"{host} lists {wsrep.arbitrators} of {votes} arbitrators (empty entries of wsrep_incoming_addresses)."
        for host, member in survey.items()
        if (wsrep := member.wsrep) and member.primary and wsrep.arbitrators < votes
    ]
    has_primary = any(member.primary for member in survey.values())
    unknown = [] if has_primary else ["No member is known to be Primary, so no vote is known to count."]
    return unknown + found + agreement_problems(survey)
