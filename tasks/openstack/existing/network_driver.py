"""Keep the network driver of a cloud. With another driver, all instances would lose their networks."""

from collections.abc import Collection

from nornir_stack import Node, RefusedError, is_active, observe, read_text
from nornir_stack.remote_files.ini import get_values
from nornir_stack.tasks.openstack.services.neutron import ML2_CONF, NEUTRON_CONF, OVN_HOST, OVS_AGENT, SWITCH_AGENT
from nornir_stack.tasks.openstack.topology import is_own_cloud


def require_server_driver(node: Node, declared: str) -> None:
    """Raise RefusedError if the controller cannot have the declared driver."""
    files = (read_text(node, path) for path in (NEUTRON_CONF, ML2_CONF))
    require_same_driver(node, declared, server_driver(*files))


def require_node_driver(node: Node, declared: str) -> None:
    """Raise RefusedError if a network or compute node cannot have the declared driver."""
    other, unit = ("openvswitch", OVS_AGENT) if declared == "ovn" else ("ovn", OVN_HOST)
    # `systemctl is-enabled` would also count the init script that a removed package has left.
    is_used = observe(node, "systemctl", "show", "-p", "UnitFileState", f"{unit}.service").text == "UnitFileState=enabled"
    if not is_used and not is_own_cloud(node.inventory):  # Pacemaker starts units that are not enabled
        is_used = is_active(node, f"{unit}.service")
    require_same_driver(node, declared, other if is_used else "")


def server_driver(neutron_conf: str, ml2_conf: str) -> str:
    """Return the driver of Neutron's server, or '' if the server does not have a database yet.

    The packaged files name Open vSwitch too, but their database is an empty file of SQLite.
    """
    database = "".join(get_values(neutron_conf, "database", "connection")[-1:])
    if not database or database.startswith("sqlite"):
        return ""
    return ml2_driver(ml2_conf)


def ml2_driver(ml2_conf: str) -> str:
    """Return the driver that this ml2_conf.ini names."""
    drivers = "".join(get_values(ml2_conf, "ml2", "mechanism_drivers")[-1:])
    return "ovn" if "ovn" in map(str.strip, drivers.split(",")) else "openvswitch"


def agent_driver_blockers(switch_agent: str, binaries: Collection[str]) -> list[str]:
    """Report that the agents which Neutron knows belong to another driver than the declared `switch_agent`."""
    if switch_agent in binaries:
        return []
    for driver, agent in SWITCH_AGENT.items():
        if agent in binaries:
            return [f"Neutron's agents show that {_describe_other_driver(driver)}"]
    return []


def require_same_driver(node: Node, declared: str, present: str) -> None:
    """Raise RefusedError if the cloud has another driver than the declared one. An empty `present` means none yet."""
    if present not in {"", declared}:
        raise RefusedError(f"{node.name}: {_describe_other_driver(present)}")


def _describe_other_driver(present: str) -> str:
    return (
        f"the cloud uses the network driver '{present}'. A change would disconnect all instances."
        f" Add the line 'network_driver: {present}' under 'openstack:' in defaults.yaml, or build a new cloud."
    )
