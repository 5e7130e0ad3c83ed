"""Ask a cloud what it offers. Tempest then tests what the services announce."""

import math
from collections.abc import Mapping
from dataclasses import dataclass, field
from ipaddress import ip_address
from typing import Any
from urllib.parse import urljoin

from nornir_stack import RefusedError
from nornir_stack.tasks.openstack.api.lookups import find_image

_TYPES = ("identity", "image", "network", "object-store", "block-storage", "compute")
_BOOT_PROPERTIES = ("kernel_id", "ramdisk_id", "os_command_line", "os_shutdown_timeout")


@dataclass(frozen=True)
class Guest:
    """The image and the flavor of Tempest's instances.

    Attributes:
        image: The image's ID.
        flavor: The flavor's ID.
        size: The flavor's `vcpus`, `ram` in MiB and `disk` in GiB.
        volume_size: GiB of a volume that can hold the image.
        boot_properties: Properties without which a copy of the image would not boot.
    """

    image: str
    flavor: str
    size: Mapping[str, int]
    volume_size: int
    boot_properties: Mapping[str, str] = field(default_factory=dict)


@dataclass(frozen=True)
class PublicNetwork:
    """A provider network: its ID, its name, and the number of free addresses for routers and floating IPs."""

    id: str
    name: str
    free_addresses: int


@dataclass(frozen=True, kw_only=True)
class CloudFeatures:
    """What a cloud offers.

    Attributes:
        keystone: Keystone's public URL.
        region: The region of this login.
        login: The user, the project and their domains, by the names of clouds.yaml.
        authority_file: The CA that this login trusts, or '' for those of this machine.
        services: The types of the services. Cinder is `block-storage`, whatever the catalog calls it.
        volume_type: Cinder's type in the catalog.
        extensions: Type of a service to what it announces.
        microversions: Type of a service to its highest one.
        compute_nodes: The number of those that take instances.
        volume_backend: What Cinder's first pool reports about itself.
        has_backups: Cinder knows a service for backups, which may be down.
        guest: None if the cloud does not have Nova.
        public_network: The one with the most free addresses.
    """

    keystone: str
    region: str
    login: Mapping[str, str]
    authority_file: str = ""
    services: frozenset[str] = frozenset()
    volume_type: str = ""
    extensions: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    microversions: Mapping[str, str] = field(default_factory=dict)
    compute_nodes: int = 0
    volume_backend: Mapping[str, str] = field(default_factory=dict)
    has_backups: bool = False
    guest: Guest | None = None
    public_network: PublicNetwork | None = None


def read_features(cloud: Any, *, image: str, flavor: str) -> CloudFeatures:
    """Read what a cloud offers.

    Raises:
        RefusedError: The login is not one with a password, or the image or the flavor does not exist.
    """
    if not cloud.config.config["auth"].get("password"):
        raise RefusedError("Tempest needs the password of an administrator. Use such a login in clouds.yaml.")
    access = cloud.session.auth.get_access(cloud.session)
    types = {entry["type"] for entry in access.service_catalog.catalog if entry["endpoints"]}
    volume_type = next(iter(sorted(types & {"block-storage", "volumev3"})), "")
    services = frozenset(kind for kind in _TYPES if kind in types or (kind == "block-storage" and volume_type))
    keystone = cloud.session.get_endpoint(service_type="identity", interface="public", region_name=cloud.config.region_name)
    has_compute = "compute" in services
    verify = cloud.session.verify
    return CloudFeatures(
        keystone=f"{keystone.rstrip('/').removesuffix('/v3')}/v3",
        region=cloud.config.region_name or "",
        login={
            "username": access.username,
            "user_domain_name": access.user_domain_name,
            "project_name": access.project_name,
            "project_domain_name": access.project_domain_name,
        },
        authority_file=verify if isinstance(verify, str) else "",
        services=services,
        volume_type=volume_type,
        extensions=_read_extensions(cloud, services),
        microversions=_read_microversions(cloud, services),
        compute_nodes=_count_compute_nodes(cloud) if has_compute else 0,
        volume_backend=_read_volume_backend(cloud) if volume_type else {},
        has_backups=bool(volume_type) and any(each.binary == "cinder-backup" for each in cloud.block_storage.services()),
        guest=_read_guest(cloud, image, flavor) if has_compute else None,
        public_network=_find_public_network(cloud) if "network" in services else None,
    )


def _read_extensions(cloud: Any, services: frozenset[str]) -> dict[str, tuple[str, ...]]:
    extensions = {}
    if "network" in services:
        extensions["network"] = tuple(extension.alias for extension in cloud.network.extensions())
    if "block-storage" in services:
        extensions["block-storage"] = tuple(extension.alias for extension in cloud.block_storage.extensions())
    if "object-store" in services:
        info = cloud.session.get(urljoin(cloud.object_store.get_endpoint(), "../info"), authenticated=False)
        extensions["object-store"] = tuple(info.json())
    return extensions


def _read_microversions(cloud: Any, services: frozenset[str]) -> dict[str, str]:
    versions = {}
    for kind in services & {"compute", "block-storage"}:
        endpoint = getattr(cloud, kind.replace("-", "_")).get_endpoint_data()
        versions[kind] = ".".join(map(str, endpoint.max_microversion))
    return versions


def _count_compute_nodes(cloud: Any) -> int:
    return len([service for service in cloud.compute.services(binary="nova-compute") if service.status == "enabled"])


def _read_volume_backend(cloud: Any) -> dict[str, str]:
    for pool in cloud.block_storage.backend_pools():
        return {key: pool.capabilities[key] for key in ("storage_protocol", "vendor_name")}
    return {}


def _read_guest(cloud: Any, image_name: str, flavor_name: str) -> Guest:
    if not (image_name and flavor_name):
        raise RefusedError("Tempest needs a small system that boots. Name a public image and a flavor: image=NAME flavor=NAME")
    image = find_image(cloud, image_name)
    if image is None or image.visibility != "public":
        raise RefusedError(f"The cloud does not have a public image '{image_name}'. Name another one: image=NAME")
    flavor = cloud.compute.find_flavor(flavor_name, get_extra_specs=False)
    if flavor is None or not flavor.is_public:
        raise RefusedError(f"The cloud does not have a public flavor '{flavor_name}'. Name another one: flavor=NAME")
    properties = cloud.image.get(f"/images/{image.id}", raise_exc=True).json()
    return Guest(
        image=image.id,
        flavor=flavor.id,
        size={"vcpus": flavor.vcpus, "ram": flavor.ram, "disk": flavor.disk},
        volume_size=max(1, image.min_disk or 0, math.ceil((image.virtual_size or image.size) / (1 << 30))),
        boot_properties={key: properties[key] for key in _BOOT_PROPERTIES if key in properties},
    )


def _find_public_network(cloud: Any) -> PublicNetwork | None:
    networks = [
        PublicNetwork(network.id, network.name, _count_free_addresses(cloud, network.id))
        for network in cloud.network.networks(is_router_external=True)
    ]
    return max(networks, key=lambda network: network.free_addresses, default=None)


def _count_free_addresses(cloud: Any, network: str) -> int:
    """Count the free IPv4 addresses in the pools. Neutron's own figure also subtracts the addresses outside of them."""
    used = []
    for port in cloud.network.ports(network_id=network):
        used += [int(ip_address(fixed["ip_address"])) for fixed in port.fixed_ips]
    free = 0
    for subnet in cloud.network.subnets(network_id=network, ip_version=4):
        for pool in subnet.allocation_pools:
            addresses = range(int(ip_address(pool["start"])), int(ip_address(pool["end"])) + 1)
            free += len(addresses) - len([address for address in used if address in addresses])
    return free
