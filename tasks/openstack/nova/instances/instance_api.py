"""Read and create instances through the APIs of Nova, Neutron, Glance and Cinder."""

import re
from collections.abc import Sequence
from typing import Any

from nornir_stack import Address, RefusedError
from nornir_stack.tasks.openstack.api.lookups import find_image, find_provider_network, list_servers, only_one, project_id
from nornir_stack.tasks.openstack.declared.nova_settings import BOOT_VOLUME, Instance
from nornir_stack.tasks.openstack.neutron.projects_and_quotas import MEMBER_ROLES
from nornir_stack.tasks.openstack.nova.instances.instance_plan import (
    HostKey,
    InstanceState,
    VolumeState,
    choose_host_key,
    parse_host_keys,
)

# Nova's metadata of the instances that this library created. It deletes no others.
CREATED_BY = {"created_by": "nornir-stack"}
_HOST_KEY = "ssh_host_key"


def read_instance(cloud: Any, name: str, desired: Instance) -> InstanceState:
    """Read the state of an instance and its volumes.

    Raises:
        RefusedError: The project has several instances or volumes of this name.
    """
    project = project_id(cloud, desired.project)
    # The filter is a regular expression of Nova's database, and a dot is the same in all of them.
    servers = list_servers(cloud, project_id=project, name=f"^{re.sub(r'[^A-Za-z0-9_-]', '.', name)}$")
    found = [server for server in servers if server.name == name]
    if len(found) > 1:
        raise RefusedError(f"The project {desired.project} has {len(found)} instances {name}. Delete all but one.")
    if not found:
        return InstanceState(volumes=list_volumes(cloud, project, name, desired))
    server = found[0]
    if server.status == "ERROR":  # the list omits the fault of an instance that no compute node accepted
        server = cloud.compute.get_server(server.id)
    port = _declared_port(cloud, server.id, project, desired)
    floating_ip = next(iter(cloud.network.ips(port_id=port.id)), None) if port else None
    image = cloud.image.find_image(server.image["id"]) if server.image and server.image.get("id") else None
    return InstanceState(
        id=server.id,
        status=server.status,
        task_state=server.task_state or "",
        fault=(getattr(server, "fault", None) or {}).get("message", ""),
        image=image.name if image else "",
        flavor=server.flavor.get("original_name") or server.flavor.get("name") or "",
        port=port.id if port else "",
        address=port.fixed_ips[0]["ip_address"] if port and port.fixed_ips else "",
        floating_ip=floating_ip.floating_ip_address if floating_ip else "",
        floating_ip_network=cloud.network.get_network(floating_ip.floating_network_id).name if floating_ip else "",
        volumes=list_volumes(cloud, project, name, desired, server.id),
    )


def _declared_port(cloud: Any, instance_id: str, project: str, desired: Instance) -> Any:
    """Return the oldest port of an instance in its declared network, or else in another. Neutron lists ports in any order."""
    ports = list(cloud.network.ports(device_id=instance_id))
    if len(ports) > 1:
        declared = {each.id for each in cloud.network.networks(project_id=project, name=desired.network_name[1])}
        ports.sort(key=lambda port: (port.network_id not in declared, port.created_at))
    return next(iter(ports), None)


def list_volumes(cloud: Any, project: str, instance: str, desired: Instance, instance_id: str = "") -> dict[str, VolumeState]:
    """List the declared volumes that exist: name in the inventory to volume.

    A restored backup has the name of its old volume. Of several volumes with one name, the attached volume counts.
    """
    if not desired.volume_sizes:
        return {}
    found: dict[str, list[VolumeState]] = {}
    for volume in cloud.block_storage.volumes(details=True, all_projects=True, project_id=project):
        before, _, name = (volume.name or "").partition(f"{instance}-")  # a volume may have no name
        if not before and name in desired.volume_sizes:
            attached_to = next((attachment["server_id"] for attachment in volume.attachments or ()), "")
            image = (volume.volume_image_metadata or {}).get("image_name", "")
            state = VolumeState(volume.id, int(volume.size), volume.status, attached_to or "", image)
            found.setdefault(name, []).append(state)
    return {name: _choose_volume(f"{instance}-{name}", volumes, instance_id) for name, volumes in found.items()}


def _choose_volume(title: str, volumes: Sequence[VolumeState], instance_id: str) -> VolumeState:
    attached = [volume for volume in volumes if volume.instance_id and volume.instance_id == instance_id]
    if not attached and len(volumes) > 1:
        ids = ", ".join(volume.id for volume in volumes)
        raise RefusedError(f"{len(volumes)} volumes have the name {title}: {ids}. Rename all but one.")
    return (attached or volumes)[0]


def read_console(cloud: Any, name: str, desired: Instance) -> tuple[InstanceState, str]:
    """Read an instance's state and the text on its console."""
    state = read_instance(cloud, name, desired)
    return state, str(cloud.compute.get_server_console_output(state.id).get("output") or "") if state.id else ""


def read_host_key(cloud: Any, name: str, desired: Instance) -> HostKey:
    """Read the SSH host key of an instance from its console, or from its metadata if the console does not show it any more."""
    state, console = read_console(cloud, name, desired)
    if not state.id:
        return HostKey()
    saved = (cloud.compute.get_server(state.id).metadata or {}).get(_HOST_KEY, "")
    key = choose_host_key(parse_host_keys(console)) or saved
    return HostKey(state.id, key, is_saved=key == saved)


def save_host_key(cloud: Any, found: HostKey) -> None:
    """Save the host key of an instance as its metadata."""
    cloud.compute.set_server_metadata(found.instance_id, **{_HOST_KEY: found.key})


def boot_instance(cloud: Any, name: str, desired: Instance) -> None:
    """Create an instance in its project."""
    flavor = cloud.compute.find_flavor(desired.flavor)
    if flavor is None:
        raise RefusedError(f"The cloud does not have the flavor {desired.flavor}. Declare it in nova.flavors.")
    nic = {"uuid": find_network(cloud, desired).id, **({"fixed_ip": str(desired.address)} if desired.address else {})}
    arguments: dict[str, Any] = {"key_name": desired.keypair} if desired.keypair else {}
    if desired.disk:
        volume = read_instance(cloud, name, desired).volumes[BOOT_VOLUME]
        # Nova's API reference, "block_device_mapping_v2". The volume outlives the instance, because it has the data.
        arguments["block_device_mapping"] = [
            {
                "boot_index": 0,
                "uuid": volume.id,
                "source_type": "volume",
                "destination_type": "volume",
                "delete_on_termination": False,
            }
        ]
    else:
        arguments["image_id"] = _find_image_id(cloud, desired)
    connect_to_project(cloud, project_id(cloud, desired.project)).compute.create_server(
        name=name, flavor_id=flavor.id, networks=[nic], config_drive=desired.config_drive, metadata=CREATED_BY, **arguments
    )


def find_network(cloud: Any, desired: Instance) -> Any:
    """Return the network of an instance. Raises RefusedError if its project does not have the network."""
    project, name = desired.network_name
    network = only_one(
        cloud.network.networks(project_id=project_id(cloud, project), name=name), f"networks {name} in one project"
    )
    if network is None:
        raise RefusedError(f"The project {project} does not have the network {name}.")
    return network


def _find_image_id(cloud: Any, desired: Instance) -> str:
    image = find_image(cloud, desired.image, project_id(cloud, desired.project))
    if image is None:
        raise RefusedError(f"The cloud does not have the image {desired.image}. Declare it in nova.images.")
    return str(image.id)


def connect_to_project(cloud: Any, project: str) -> Any:
    """Log in to the project with this ID as a member. Nova and Cinder create objects in the project of the login."""
    role = next((found for each in MEMBER_ROLES if (found := cloud.identity.find_role(each))), None)
    if role is None:
        raise RefusedError(f"Keystone does not have a role for members of projects. Create {' or '.join(MEMBER_ROLES)}.")
    cloud.identity.assign_project_role_to_user(project, cloud.current_user_id, role)
    return cloud.connect_as(project_id=project)


def add_floating_ip(cloud: Any, name: str, desired: Instance) -> None:
    """Create a floating IP for an instance."""
    network = find_provider_network(cloud, desired.floating_ip_network)
    if network is None:
        raise RefusedError(f"The cloud does not have the network {desired.floating_ip_network}.", run="neutron.deploy_networks")
    port, project = read_instance(cloud, name, desired).port, project_id(cloud, desired.project)
    attach_floating_ip(cloud, network=network.id, port=port, project=project, address=desired.floating_ip)


def attach_floating_ip(cloud: Any, *, network: str, port: str, project: str, address: Address | None) -> None:
    """Give a port this floating IP, or any of the network. Network, port and project are IDs."""
    wanted = {"floating_ip_address": str(address)} if address else {}
    existing = next(iter(cloud.network.ips(**wanted)), None) if wanted else None
    if existing is None:
        cloud.network.create_ip(floating_network_id=network, port_id=port, project_id=project, **wanted)
    elif existing.port_id or existing.project_id != project:
        raise RefusedError(f"The floating IP {address} is already used. Choose another one.")
    else:
        cloud.network.update_ip(existing, port_id=port)


def create_volume(cloud: Any, instance: str, desired: Instance, volume: str) -> None:
    """Create a volume. The boot volume is a copy of the image."""
    image = {"image_id": _find_image_id(cloud, desired)} if volume == BOOT_VOLUME else {}
    storage = connect_to_project(cloud, project_id(cloud, desired.project)).block_storage
    storage.create_volume(name=f"{instance}-{volume}", size=desired.volume_sizes[volume], **image)


def attach_volume(cloud: Any, instance: str, desired: Instance, volume: str) -> None:
    """Attach a volume to its instance."""
    state = read_instance(cloud, instance, desired)
    cloud.compute.create_volume_attachment(state.id, volume_id=state.volumes[volume].id)
