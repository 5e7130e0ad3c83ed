"""Ports of Open vSwitch whose device does not exist any more."""

from collections.abc import Iterator

from nornir_stack.tasks.maintenance.health.check_definition import Context, HealthCheck, HealthProblem
from nornir_stack.text import shorten_list


def parse_broken_ports(text: str) -> tuple[str, ...]:
    """Parse the lines `NAME,ERROR` of ovs-vsctl."""
    return tuple(line.partition(",")[0].strip('"') for line in text.splitlines() if line.strip())


def port_problems(ports: tuple[str, ...], _: Context) -> Iterator[HealthProblem]:
    """Report broken ports."""
    if ports:
        text = f"Open vSwitch has ports without a device: {shorten_list(ports)}. Run ovs-vsctl del-port NAME."
        yield HealthProblem("warning", "ports", text)


OVS_PORTS = HealthCheck(
    name="ovs-ports",
    script="""\
if has ovs-vsctl && systemctl is-active --quiet openvswitch-switch.service openvswitch.service; then
    ask 10 ovs-vsctl --timeout=8 --no-headings --format=csv --columns=name,error find Interface 'error!=[]'
fi""",
    parse=lambda sections: parse_broken_ports(sections["ovs-ports"]),
    find_problems=port_problems,
)
