"""Draw the networks of an inventory as a Mermaid diagram. Markdown viewers and notebooks render it."""

from collections.abc import Collection, Iterable, Mapping, Sequence
from html import escape

from nornir_stack.inventory.address_drift import AddressProblem
from nornir_stack.inventory.address_plan import AddressOwner, NetworkPlan

_RED = "stroke:#c00,color:#c00"


def mermaid(
    plans: Sequence[NetworkPlan],
    owners: Iterable[AddressOwner],
    roles: Mapping[str, str],
    problems: Sequence[AddressProblem] = (),
    unreachable: Collection[str] = (),
) -> str:
    """Draw each network with its hosts and its uplinks.

    Args:
        plans: The networks, in order.
        owners: The addresses of hosts.
        roles: Host to its roles, in the order of the inventory.
        problems: Differences between plan and hosts. Their addresses are red.
        unreachable: Hosts that were not read. Their boxes are dashed.
    """
    held = [(one.host, one.address) for one in owners]
    held += [one for plan in plans for one in plan.network.static.items()]
    held += [(one.host, one.what) for one in problems if not isinstance(one.what, str) and one.host]
    wrong = {(one.network, one.host, str(one.what)) for one in problems}
    boxes = {name: f"host{number}" for number, name in enumerate(roles)}
    lines, edges, red = ["flowchart LR", "  upstream([upstream])"], [], []
    for number, plan in enumerate(plans):
        network, box = plan.network, f"network{number}"
        bridge = f"<br>bridge {network.bridge}" if network.bridge else ""
        lines.append(f'  {box}[/"{escape(plan.name)}<br>{network.cidr}, {network.kind}{bridge}"/]')
        if wrong & {(plan.name, "", str(network.bridge)), (plan.name, "", str(network.bridge_address))}:
            red.append(f"  style {box} {_RED}")
        for uplink in plan.uplinks:
            ends = {(plan.name, uplink.host, device) for device in (uplink.interface, uplink.bridge)}
            label = f"{uplink.host}: {uplink.interface} → {uplink.bridge}"
            edges.append((f'  upstream ---|"{label}"| {box}', bool(ends & wrong)))
        if network.gateway and not plan.uplinks:
            edges.append((f'  upstream ---|"gateway {network.gateway}"| {box}', False))
        for host, address in dict.fromkeys(held):
            if host in boxes and address in network.cidr:
                edges.append((f'  {box} ---|"{address}"| {boxes[host]}', (plan.name, host, str(address)) in wrong))
    lines += [f'  {boxes[name]}["{escape(name)}<br>{escape(about)}"]' for name, about in roles.items()]
    lines += [edge for edge, _ in edges]
    red += [f"  linkStyle {number} {_RED}" for number, (_, is_wrong) in enumerate(edges) if is_wrong]
    return "\n".join([*lines, *red, *(f"  style {boxes[name]} stroke-dasharray:4" for name in roles if name in unreachable)])
