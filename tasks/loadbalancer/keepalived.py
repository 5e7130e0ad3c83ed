"""Share a virtual IP between load balancers. keepalived moves it to one whose HAProxy answers."""

import hashlib
import re
from collections.abc import Sequence
from dataclasses import dataclass
from typing import cast

from nornir.core.task import Task

from nornir_stack import (
    Check,
    Node,
    RefusedError,
    Result,
    Survey,
    find_text,
    observe,
    parses_arguments,
    read_script,
    settings_of,
    sh,
    write_own_file,
)
from nornir_stack.tasks import system
from nornir_stack.tasks.loadbalancer.haproxy_config import render_template
from nornir_stack.tasks.loadbalancer.keepalived_config import (
    ALIVE_SCRIPT,
    CONFIG,
    HEADER,
    KEEPALIVED_UNIT,
    LAN_LOST,
    LOADED,
    RELEASE_SCRIPT,
    VrrpPair,
    VrrpProbe,
    check_conflicts,
    find_pair,
    parse_probe,
    render_keepalived,
    same_vrrp_dialect,
)
from nornir_stack.tasks.loadbalancer.lan_watch import watch_lan
from nornir_stack.tasks.loadbalancer.settings import LOADBALANCER, PEER_PORT, LoadBalancer, load_balancers
from nornir_stack.tasks.loadbalancer.single_virtual_ip import PUBLIC_UNIT, UNIT, public_route, remove_address
from nornir_stack.tasks.system.door import get_family, write_drop_in

_PROBE = read_script("keepalived.sh")
_PROBE_SECONDS = 150.0
_GUARD_SECONDS = 30.0  # until keepalived runs again after a network change
_STATUS = read_script("keepalived_status.sh")


@parses_arguments
def keepalived(task: Task, *, join: bool = True) -> Result[str | None]:
    """Install and configure keepalived, which shares the virtual IP between load balancers.

    keepalived sends VRRP only to the declared peers. It releases the virtual IP as soon as HAProxy does not answer, or if only
    a peer has backends or reaches the LAN of the public virtual IP. A reload keeps the virtual IP where it is.

    If the router ID or the secret changes, a standby load balancer stops keepalived until the next run. Otherwise both would
    take the address.

    Args:
        join: False does not start keepalived if it is stopped.

    Returns:
        The VRRP priority of this load balancer.

    Raises:
        RefusedError: Another host has the virtual IP or the router ID, or others wrote keepalived.conf.
    """
    node = Node(task)
    mine = settings_of(task.host, LoadBalancer)
    if mine.keepalived is None:
        return cast("Result[str | None]", node.skipped("loadbalancer.keepalived is not set"))
    pair = find_pair(node.name, task.nornir.inventory)
    probe = probe_network(node, pair)
    check_conflicts(pair, probe)
    public_interface = _find_public_interface(node, pair)
    text = render_keepalived(pair, probe.interface, public_interface)
    node.check_replaceable(CONFIG, text, header=HEADER)
    unit = get_family(node).unit("keepalived")
    if pair.peers:
        node.run_task(open_to_peers, peers=sorted(pair.peers.values()))
    node.run_task(system.packages, present=[*get_family(node).packages_of("keepalived"), "socat"], no_start=True)
    _write_scripts(node, mine, pair, probe)
    before = find_text(node, CONFIG)
    if before is None and not node.dry_run:  # the package has the folder, but a cleanup may have deleted it
        node.make_directory(CONFIG.rpartition("/")[0])
    write_own_file(node, CONFIG, text, mode="0600")
    outdated = bool(probe.loaded) and probe.loaded != hashlib.sha256(text.encode()).hexdigest()
    must_wait = outdated and not probe.has_address and not same_vrrp_dialect(before, text)
    if must_wait:
        node.wait_for_turn()
        node.change(
            "systemctl", "stop", unit, description="stop keepalived until its peers have the same settings", idempotent=True
        )
    elif outdated:
        node.change("systemctl", "try-reload-or-restart", unit, idempotent=True)
    if join and not must_wait:
        _end_own_addresses(node, mine)
        node.run_task(system.service, unit=unit, state="started", enabled=True)
        watch_lan(node, pair, public_interface)
    return node.result(str(pair.priority))


def _find_public_interface(node: Node, pair: VrrpPair) -> str:
    """Return the NIC on which keepalived announces the public virtual IP, or '' without one.

    Raises:
        RefusedError: The host is not in the network of that address.
    """
    if pair.public is None:
        return ""
    if pair.public.interface:
        return pair.public.interface
    routes = observe(node, "ip", "-4", "route", "show", "match", str(pair.public.address), "scope", "link")
    found = re.search(r" dev (\S+)", routes.stdout)
    if not found:
        raise RefusedError(
            f"{node.name}: no NIC is in the network of {pair.public.address}, so this host could not take that address. Connect it to"
            " that network, and set 'interface' and 'gateway' under 'loadbalancer: public'."
        )
    return found[1]


def _end_own_addresses(node: Node, mine: LoadBalancer) -> None:
    """Remove the virtual IPs that this host had while it was alone. Clients wait from now until keepalived has added them."""
    remove_address(node, UNIT)
    if mine.public:
        public_route(node, mine.public)


def _write_scripts(node: Node, mine: LoadBalancer, pair: VrrpPair, probe: VrrpProbe) -> None:
    values: dict[str, object] = {
        "stats_socket": mine.stats_socket,
        "own": pair.own,
        "virtual": pair.virtual,
        "peers": list(pair.peers.values()),
        "peer_port": PEER_PORT,
        "unit": get_family(node).unit("haproxy"),
        "public": bool(mine.public),
        "lan_lost": LAN_LOST,
    }
    for path in (ALIVE_SCRIPT, RELEASE_SCRIPT):
        write_own_file(node, path, render_template(path.rpartition("/")[2], values), mode="0755")
    values = {
        "config": CONFIG,
        "loaded": LOADED,
        "virtual": pair.virtual,
        "interface": probe.interface,
        "release_script": RELEASE_SCRIPT,
        "public": mine.public.address if mine.public else "",
        "public_unit": PUBLIC_UNIT,
    }
    write_drop_in(node, KEEPALIVED_UNIT, render_template("keepalived-unit.conf", values))


def open_to_peers(task: Task, *, peers: Sequence[str]) -> Result[None]:
    """Allow VRRP (IP protocol 112) from the peers in the firewall, and their question whether this host has backends."""
    node = Node(task)
    opened = system.firewall(task, purpose="vrrp", ports=["vrrp", f"{PEER_PORT}/tcp"], sources=peers)
    return node.skipped(opened.skipped) if opened.skipped else node.result()


def probe_network(node: Node, pair: VrrpPair) -> VrrpProbe:
    """Find out which host has the virtual IP, and which virtual routers are in the network."""
    probe = sh(_PROBE, pair.own, pair.virtual, LOADED, *pair.peers.values(), label=f"find the host with {pair.virtual}")
    return parse_probe(observe(node, probe, timeout=_PROBE_SECONDS).stdout)


@dataclass(frozen=True)
class VirtualIpStatus:
    """A load balancer's virtual IP.

    Attributes:
        shared: Whether keepalived moves the address between load balancers.
        has_address: Whether this load balancer has the address now.
        keepalived: Whether keepalived runs.
        haproxy: Whether HAProxy runs.
        peers: The other load balancers with the same virtual IP.
        has_lost_lan: Whether it leaves the virtual IPs to its peers, because only they reach the LAN.
    """

    address: str
    shared: bool
    has_address: bool
    keepalived: bool
    haproxy: bool
    peers: tuple[str, ...] = ()
    has_lost_lan: bool = False


def virtual_ip_status(task: Task) -> Result[VirtualIpStatus]:
    """Show whether this load balancer has the virtual IP."""
    node = Node(task)
    balancers = load_balancers(task.nornir.inventory)
    if node.name not in balancers:
        raise RefusedError(f"{node.name}: this host is not a load balancer. Add --limit loadbalancer.")
    mine = balancers[node.name]
    running = set(node.read(sh(_STATUS, str(mine.virtual_address), LAN_LOST, label="read the state of the virtual IP")).lines)
    return node.result(
        VirtualIpStatus(
            address=str(mine.virtual_address),
            shared=mine.keepalived is not None,
            has_address="present" in running,
            keepalived="keepalived" in running,
            haproxy="haproxy" in running,
            peers=tuple(
                name for name, one in balancers.items() if name != node.name and one.virtual_address == mine.virtual_address
            ),
            has_lost_lan="lan-lost" in running,
        )
    )


def virtual_ip_problems(survey: Survey[VirtualIpStatus]) -> list[str]:
    """Check that exactly one load balancer has each virtual IP, and that keepalived runs where an address is shared."""
    problems = survey.missing_problems()
    problems += [f"{host}: keepalived does not run" for host, one in survey.items() if one.shared and not one.keepalived]
    for address in dict.fromkeys(one.address for _, one in survey.items()):
        owners = [host for host, one in survey.items() if one.address == address and one.has_address]
        if not owners:
            problems.append(f"no load balancer has the virtual IP {address}")
        if len(owners) > 1:
            problems.append(f"{' and '.join(owners)} both have the virtual IP {address}: VRRP packets do not reach them")
    return problems


def failover_blockers(survey: Survey[VirtualIpStatus], host: str) -> list[str]:
    """Return why `host` may not release its shared virtual IP: no peer would take it."""
    if host not in survey:
        return [_no_answer(survey, host)]
    mine = survey[host]
    if not mine.shared or not mine.peers or any(_is_serving(survey, peer) for peer in mine.peers):
        return []
    reasons = (
        f"{peer} {'does not run both HAProxy and keepalived' if peer in survey else 'does not answer'}" for peer in mine.peers
    )
    return [f"no load balancer would take the virtual IP {mine.address} from {host}: {', '.join(reasons)}"]


def guard(names: Sequence[str]) -> Check[VirtualIpStatus]:
    """Check that another load balancer would take the virtual IP from these. The engine asks this (`interrupts_host`)."""

    def problems(survey: Survey[VirtualIpStatus]) -> list[str]:
        # An owner without keepalived has been alone so far. Its peers cannot take the address until it is deployed again.
        owners = [name for name in names if name in survey and survey[name].has_address and survey[name].keepalived]
        return [why for name in owners for why in failover_blockers(survey, name)]

    return Check(virtual_ip_status, problems, LOADBALANCER, timeout=_GUARD_SECONDS, allow_missing=True)


def _is_serving(survey: Survey[VirtualIpStatus], host: str) -> bool:
    return host in survey and survey[host].keepalived and survey[host].haproxy


def _no_answer(survey: Survey[VirtualIpStatus], host: str) -> str:
    return f"No answer from {host}: {survey.missing.get(host, 'it is not a load balancer')}"


def failover_problems(survey: Survey[VirtualIpStatus], host: str) -> list[str]:
    """Check that exactly one peer of `host` has the shared virtual IP now."""
    if host not in survey:
        return [_no_answer(survey, host)]
    owners = [other for other in (host, *survey[host].peers) if other in survey and survey[other].has_address]
    if len(owners) == 1 and owners[0] != host:
        return []
    where = f"still on {' and '.join(owners)}" if owners else "on no load balancer"
    return [f"the virtual IP {survey[host].address} did not move from {host} to one peer: it is {where}"]


def shared_ip_problems(survey: Survey[VirtualIpStatus], host: str) -> list[str]:
    """Apply `virtual_ip_problems` to `host` and its peers only."""
    if host not in survey:
        return [_no_answer(survey, host)]
    return virtual_ip_problems(Survey({other: one for other, one in survey.items() if other in {host, *survey[host].peers}}))


def change_order(survey: Survey[VirtualIpStatus]) -> list[str]:
    """Sort load balancers for a change: stopped ones first, the one with a shared virtual IP last."""

    def position(host: str) -> int:
        one = survey.get(host)
        if one is None or not one.haproxy:
            return 0
        return 2 if one.shared and one.has_address else 1

    return sorted(survey.hosts, key=position)


def change_blockers(survey: Survey[VirtualIpStatus], host: str, before: Survey[VirtualIpStatus]) -> list[str]:
    """Return why `host` may not be changed now: HAProxy stopped on another load balancer since the run began."""
    return [
        f"{host} stays unchanged, because {other} {'does not run HAProxy any longer' if other in survey else 'does not answer'}"
        for other, one in before.items()
        if other != host and one.haproxy and not (other in survey and survey[other].haproxy)
    ]
