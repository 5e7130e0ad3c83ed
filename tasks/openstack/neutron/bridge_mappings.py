"""Bridge mappings of OVN or of Neutron's Open vSwitch agent: the bridge of each physical network."""

from collections.abc import Mapping

from nornir.core.task import Task

from nornir_stack import Node, RefusedError, Result, find_text, has_file, parses_arguments, settings_of, succeeds
from nornir_stack.remote_files.ini import get_values
from nornir_stack.tasks.openstack.config.apply import edit_config
from nornir_stack.tasks.openstack.config.operator_options import require_as_declared, with_declared_text
from nornir_stack.tasks.openstack.existing.network_driver import require_node_driver
from nornir_stack.tasks.openstack.neutron.ovn import read_external_ids, set_external_ids
from nornir_stack.tasks.openstack.services.neutron import AGENT_FILES, OVS_AGENT
from nornir_stack.tasks.openstack.services.old_releases import OVS_PLUGIN_INI
from nornir_stack.tasks.openstack.settings import OpenStackSettings
from nornir_stack.tasks.openstack.topology import controller_settings
from nornir_stack.tasks.system.door import is_stale, restart_unit

AGENT_UNIT = "neutron-openvswitch-agent.service"
AGENT_INI = AGENT_FILES[OVS_AGENT]
_OVN_OPTION = "ovn-bridge-mappings"


@parses_arguments
def bridge_mappings(task: Task, *, mappings: Mapping[str, str] | None = None) -> Result[str]:
    """Map physical networks to bridges in the configuration of OVN or of Neutron's Open vSwitch agent.

    Other mappings stay. If the file changes, a running agent is restarted. The value is the new `bridge_mappings`.

    Args:
        task: Nornir's task.
        mappings: Physical network to bridge. By default `openstack: bridge_mappings` of the host.

    Raises:
        RefusedError: The agent's file does not exist, or the file maps one of the networks or bridges differently.
    """
    node = Node(task)
    mappings = settings_of(task.host, OpenStackSettings).bridge_mappings if mappings is None else mappings
    if not mappings:
        return node.result("")
    if controller_settings(task.nornir.inventory).network_driver == "ovn":
        value = plan_ovn_mappings(node, mappings)
        set_external_ids(node, {_OVN_OPTION: value})
        return node.result(value)
    path, value = plan_bridge_mappings(node, mappings)
    running = succeeds(node, "systemctl", "is-active", AGENT_UNIT)
    has_changed = edit_config(node, path, {"ovs": {"bridge_mappings": value}})
    if running and (has_changed or is_stale(node, AGENT_UNIT, [path], ignore_pending=True)):
        node.run_task(restart_unit, unit=AGENT_UNIT)
    return node.result(value)


def check_mappings(node: Node, mappings: Mapping[str, str]) -> None:
    """Raise RefusedError if the host cannot get these mappings. Call this before the first bridge is created."""
    if not node.gate.pending:
        is_ovn = controller_settings(node.inventory).network_driver == "ovn"
        plan = plan_ovn_mappings if is_ovn else plan_bridge_mappings
        plan(node, mappings)


def plan_bridge_mappings(node: Node, mappings: Mapping[str, str]) -> tuple[str, str]:
    """Return the path of the agent's file, and the `bridge_mappings` that it needs. Raise as `merge_bridge_mappings` does."""
    path = find_agent_ini(node)
    # If the file is missing in a dry run, a package may bring it: the second read then reports "unknown".
    text = find_text(node, path) or node.read_file(path)
    if text is not None:
        text = with_declared_text(node.host, path, text)
    value = merge_bridge_mappings(text, path, mappings)
    require_as_declared(node.host, path, {"ovs": {"bridge_mappings": value}})
    return path, value


def plan_ovn_mappings(node: Node, mappings: Mapping[str, str]) -> str:
    """Return the mappings that ovn-controller needs. Raise RefusedError on a conflict, or if the host does not use OVN."""
    require_node_driver(node, "ovn")
    present = read_external_ids(node).get(_OVN_OPTION, "")
    return _merge(present, mappings, "Open vSwitch", f"`external_ids:{_OVN_OPTION}` with ovs-vsctl")


def find_agent_ini(node: Node) -> str:
    """Return the path of the agent's file: that of Kilo if only that one exists."""
    old = not has_file(node, AGENT_INI) and has_file(node, OVS_PLUGIN_INI)
    return OVS_PLUGIN_INI if old else AGENT_INI


def merge_bridge_mappings(text: str | None, path: str, mappings: Mapping[str, str]) -> str:
    """Return the value of `bridge_mappings` that adds `mappings` to the mappings in the file.

    Raises:
        RefusedError: The file does not exist, or the file maps one of the networks or bridges differently.
    """
    if text is None:
        raise RefusedError(f"{path} does not exist. Install Neutron's Open vSwitch agent first.")
    return _merge(",".join(get_values(text, "ovs", "bridge_mappings")), mappings, path, "`bridge_mappings` in that file")


def _merge(present: str, mappings: Mapping[str, str], place: str, option: str) -> str:
    pairs = [pair.strip() for pair in present.split(",") if pair.strip()]
    for network, bridge in mappings.items():
        for pair in pairs:
            name, _, other = (part.strip() for part in pair.partition(":"))
            if (name == network) != (other == bridge):
                raise RefusedError(
                    f"{place} maps {name} to {other}, so {network} cannot be mapped to {bridge}. Correct {option} first."
                )
        if f"{network}:{bridge}" not in pairs:
            pairs.append(f"{network}:{bridge}")
    return ",".join(pairs)
