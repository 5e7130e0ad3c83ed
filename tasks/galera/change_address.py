"""`galera.change_address`: give a member another address or another name while the others serve clients."""

from dataclasses import dataclass

from nornir.core.task import Task

from nornir_stack import Chain, Node, RefusedError, Result, Run, Stage, Survey, bind, chain, hosts, join_words, settings_of
from nornir_stack.tasks import system
from nornir_stack.tasks.galera.arbitrator import ARBITRATOR, update_members
from nornir_stack.tasks.galera.check_tls import tls_preflight
from nornir_stack.tasks.galera.health_endpoint import drain, health_endpoint
from nornir_stack.tasks.galera.member.declared import DB
from nornir_stack.tasks.galera.member.observe import get_member_settings, read_member, require_no_leftovers
from nornir_stack.tasks.galera.member.server_unit import start_service, stop_service
from nornir_stack.tasks.galera.planning.member import Member
from nornir_stack.tasks.galera.planning.restart_order import left_drained, restart_targets, start_command, stop_blockers
from nornir_stack.tasks.galera.setup.certificates import certificates
from nornir_stack.tasks.galera.setup.cluster_address import update_cluster_address
from nornir_stack.tasks.galera.setup.install import declared_config, open_galera_ports, write_config
from nornir_stack.tasks.galera.steps.checks import check_replication, has_joined
from nornir_stack.tasks.galera.steps.drain_and_restart import return_to_service, safe_to_stop, still_drained
from nornir_stack.tasks.galera.steps.read_restart_facts import RollingTarget, observe_target
from nornir_stack.tasks.loadbalancer.door import LOADBALANCER, configure_haproxy, set_backend_state
from nornir_stack.tasks.networking.door import NetworkSettings, apply_links


@dataclass(frozen=True)
class AddressState:
    """The declared and the present address of a host. Addresses have no prefix. Load balancers have only `target`.

    Attributes:
        address: `galera.address` in the inventory.
        running_address: The address of the running server, or ''.
        running_name: The name by which the other members know the server.
        host_addresses: All addresses of the host.
        declared_addresses: The addresses in the host's `networking` settings.
        config_is_current: Whether the configuration file matches the inventory.
    """

    target: RollingTarget
    address: str = ""
    running_address: str = ""
    running_name: str = ""
    host_addresses: tuple[str, ...] = ()
    declared_addresses: tuple[str, ...] = ()
    config_is_current: bool = True


@chain("galera.change_address", hosts=DB | LOADBALANCER | ARBITRATOR)
def change_address(run: Run, *, member: str) -> None:
    """Give a member the address or the name that it has in the inventory now.

    The host must have the new address already, next to the old one. Or declare it in `networking`: then this run adds it. With SST by
    mariabackup, the member's certificate must be for the new address. First all members, arbitrators and load balancers accept both
    addresses. Then the member is drained, restarted, and returned to service. An interrupted run can simply be started again.

    Args:
        member: Host of the member, by its new name.
    """
    tls_preflight(run)
    survey = run.read(observe_address, DB | LOADBALANCER | ARBITRATOR, name="addresses", allow_missing=True)
    require_changeable(survey, member)
    state = survey[member]
    run.explain(describe_change(member, state))

    run.include(certificates())  # the library's certificate for the new address
    if state.address not in state.host_addresses:
        run.stage("add address", [apply_links], hosts(member))
    old = (state.running_address,) if state.running_address else ()
    run.stage("update names", [system.hosts_file], DB | LOADBALANCER)
    run.stage("open ports", [bind(open_galera_ports, also=old)], DB)
    run.stage("update other members", [bind(update_cluster_address, without="")], DB - hosts(member))
    run.stage("update arbitrators", [bind(update_members, also=old)], ARBITRATOR)

    if needs_turn(survey, member):
        run.include(address_chain(member, state))
    run.stage("forget old address", [open_galera_ports], DB)
    run.stage("forget old address on arbitrators", [update_members], ARBITRATOR)
    run.include(check_replication())


def observe_address(task: Task) -> Result[AddressState]:
    """Read the declared and the present address of a member, or the state of a load balancer."""
    node = Node(task)
    target = observe_target(task).value
    if target.maintenance is None:
        return node.result(AddressState(target))
    galera, product = get_member_settings(node)
    member = target.maintenance.member
    interfaces = system.facts(task, fresh=True).value.addresses.values()
    declared = settings_of(node.host, NetworkSettings).links.values()
    return node.result(
        AddressState(
            target,
            address=str(galera.address),
            running_address=member.node_address if member.wsrep else "",
            running_name=member.node_name,
            host_addresses=tuple(address.partition("/")[0] for addresses in interfaces for address in addresses),
            declared_addresses=tuple(str(address.ip) for link in declared for address in link.addresses),
            config_is_current=node.read_file(product.config) == declared_config(task),
        )
    )


def require_changeable(survey: Survey[AddressState], name: str) -> None:
    """Raise RefusedError if the other members are not healthy, or if the new address is missing or in use."""
    if name not in survey or survey[name].target.maintenance is None:
        raise RefusedError(f"{name} is not a member that answers ({survey.missing.get(name, 'it does not have the role db')}).")
    targets = restart_targets(survey)
    if others := [host for host in left_drained(targets) if host != name]:
        raise RefusedError(
            f"Other members are drained: {join_words(others)}. Run galera.rolling_restart to return them to service.",
            run="galera.rolling_restart",
        )
    if problems := stop_blockers(targets, name):
        raise RefusedError(f"The address of {name} cannot change now: {' '.join(problems)}", run=start_command(targets, name))
    state = survey[name]
    if owners := [host for host, one in survey.items() if host != name and state.address in one.host_addresses]:
        raise RefusedError(
            f"{name}: the new address {state.address} is in use on {join_words(owners)}. Choose another address."
        )
    if state.address not in (*state.host_addresses, *state.declared_addresses):
        raise RefusedError(
            f"{name}: the host does not have the address {state.address}. Add it next to the old one, or declare it in `networking`."
        )


def needs_turn(survey: Survey[AddressState], name: str) -> bool:
    """Return whether the member has an old address, name or configuration, or is still drained."""
    state = survey[name]
    is_done = state.config_is_current and state.running_address == state.address and state.running_name == name
    return not is_done or name in left_drained(restart_targets(survey))


def describe_change(name: str, state: AddressState) -> list[str]:
    """Say what changes for the member and its clients."""
    found = []
    if state.running_address != state.address:
        found.append(f"{name}: the address changes from {state.running_address or 'none'} to {state.address}.")
    if state.running_name and state.running_name != name:
        found.append(f"The name changes from {state.running_name} to {name}.")
    found = found or [f"{name} has the address {state.address} already. The other hosts are checked."]
    return [*found, "Update clients that use this address or name directly."]


def address_chain(name: str, state: AddressState) -> Chain:
    """Drain the member under the name that load balancers know, restart it, and return it under the new name."""
    safe = safe_to_stop(name)
    drain_old = bind(drain_by_name, server=state.running_name or name)
    return Chain(
        name,
        Stage("drain in load balancers", [drain_old], LOADBALANCER, before=safe),
        Stage("set drain flag", [bind(drain, drained=True)], hosts(name), before=safe),
        Stage("restart", [restart_with_new_address], hosts(name), before=safe, after=has_joined(name)),
        Stage("health endpoint", [health_endpoint], hosts(name)),
        Stage("update load balancers", [configure_haproxy, bind(drain_by_name, server=name)], LOADBALANCER, serial=1),
        return_to_service(name),
        uninterruptible=True,
        unfinished=still_drained(name, "galera.change_address"),
    )


def drain_by_name(task: Task, *, server: str) -> Result[None]:
    """Drain a backend if this load balancer knows its name. It may know the old name or the new one."""
    node = Node(task)
    known = observe_target(task).value.haproxy
    if known is None or server not in {one.name for one in known.backends}:
        return node.skipped(f"HAProxy has no backend {server}")
    set_backend_state(task, server=server, state="drain")
    return node.result()


def restart_with_new_address(task: Task) -> Result[Member]:
    """Stop this member, write its new configuration, and start it."""
    node = Node(task)
    galera, product = get_member_settings(node)
    now = read_member(node)
    require_no_leftovers(node, now)
    if not now.running or now.node_address != str(galera.address) or now.node_name != node.name:
        if now.running:
            stop_service(node, product.unit, diff=f"-{node.name} serves clients")
        node.run_task(write_config)
        start_service(node, product.unit, diff=f"+{node.name} joins at {galera.address}")
    return node.result(lambda: read_member(node))
