"""Bind the ports of each instance to its node, and let Nova's copy of them agree with Neutron. Both services must run."""

from collections import defaultdict
from typing import Any

from nova import config, context, objects
from nova.network import neutron


def refresh(admin: Any, instance: Any, ports: list[Any]) -> None:
    """Replace Nova's copy of the ports. Nova keeps a port with a name when the instance goes, because a user has created it."""
    named = [port["id"] for port in ports if port["name"]]
    neutron.API().get_instance_nw_info(admin, instance, force_refresh=True, preexisting_port_ids=named)


def bind(client: Any, instance: Any, port: dict[str, Any]) -> None:
    """Bind a port. That sets it DOWN, and Neutron notices a NIC that is already up only when the port is enabled again."""
    values = {"binding:host_id": instance.host, "admin_state_up": False}
    if port.get("dns_name") == "":  # as Nova names a port that it attaches
        values["dns_name"] = instance.hostname
    try:
        client.update_port(port["id"], {"port": values})
    finally:
        client.update_port(port["id"], {"port": {"admin_state_up": port["admin_state_up"]}})


def main() -> None:
    """Look at each instance with which Nova does nothing."""
    config.parse_args(["nova-manage"])
    objects.register_all()
    admin = context.get_admin_context()
    client = neutron.get_client(admin, admin=True)
    ports_by_instance = defaultdict(list)
    for port in client.list_ports()["ports"]:
        ports_by_instance[port["device_id"]].append(port)

    for instance in objects.InstanceList.get_by_filters(admin, {"deleted": False}, expected_attrs=["info_cache"]):
        if not instance.host or instance.task_state:
            continue
        ports = ports_by_instance[instance.uuid]
        ids = [port["id"] for port in ports]
        unbound = [
            port for port in ports if port["binding:host_id"] != instance.host or port["binding:vif_type"] == "binding_failed"
        ]
        # The record of a detached port would prevent its next attachment.
        for nic in objects.VirtualInterfaceList.get_by_instance_uuid(admin, instance.uuid):
            if nic.uuid not in ids:
                nic.destroy()
        # This comes first, because nova-compute answers a new binding by saving the ports that it knows.
        if set(ids) != {nic["id"] for nic in instance.get_network_info()}:
            refresh(admin, instance, ports)
        for port in unbound:
            bind(client, instance, port)
        if unbound:
            refresh(admin, instance, ports)


main()
