"""Format the address plan for `inventory show --network`."""

from collections.abc import Iterator, Sequence

from nornir_stack.inventory.address_plan import AddressRange, NetworkPlan, UnusableAddress

_MANY = 1 << 32  # larger counts (IPv6) are not useful


def format_plans(plans: Sequence[NetworkPlan]) -> str:
    """List the addresses of each network. For public networks, explain which addresses instances cannot use."""
    if not plans:
        return "No networks are declared. Declare them under 'networks' in defaults.yaml."
    return "\n\n".join("\n".join(_network(plan)) for plan in plans)


def format_differences(notes: Sequence[str]) -> str:
    """List the differences between plan and hosts."""
    if not notes:
        return "The hosts match the plan."
    return "\n".join(["Differences from the plan:", *(f"  {note}" for note in notes)])


def _network(plan: NetworkPlan) -> Iterator[str]:
    network = plan.network
    over = f", bridge {network.bridge}" if network.bridge else ""
    yield f"{plan.name}  {network.cidr}  {network.kind}{over}"
    yield from _columns([(_range(one), one.use + _count(one)) for one in plan.ranges])
    if network.kind != "public":
        return
    floating = sum(one.count for one in plan.ranges if one.use == "floating")
    yield f"  {floating} of {network.cidr.num_addresses} public addresses are for instances. Not available:"
    yield from _columns([(str(one.address), one.holder, _reason(one)) for one in plan.unusable], indent=4)


def _range(one: AddressRange) -> str:
    return str(one.first) if one.first == one.last else f"{one.first} - {one.last}"


def _count(one: AddressRange) -> str:
    return f" ({one.count})" if 1 < one.count < _MANY else ""


def _reason(one: UnusableAddress) -> str:
    return f"{one.why} To free it, {one.remedy}" if one.remedy else one.why


def _columns(table: Sequence[tuple[str, ...]], indent: int = 2) -> Iterator[str]:
    widths = [max(map(len, column)) for column in zip(*table, strict=True)]
    for cells in table:
        yield " " * indent + "  ".join(cell.ljust(width) for cell, width in zip(cells, widths, strict=True)).rstrip()
