"""What the operator has after `site.deploy_cloud`."""

import shlex
from collections.abc import Mapping
from dataclasses import dataclass, field
from functools import partial
from typing import Any

from nornir.core.inventory import Inventory
from nornir.core.task import Task

from nornir_stack import Node, Result, settings_of
from nornir_stack.tasks.networking.door import UplinkSettings
from nornir_stack.tasks.openstack.api.lookups import read_cloud
from nornir_stack.tasks.openstack.deploy import AccessInfo, access_info
from nornir_stack.tasks.openstack.nova.instances.declared import declared_instances
from nornir_stack.tasks.openstack.nova.instances.instance_api import read_instance
from nornir_stack.tasks.openstack.proxies.access_files import access_folder
from nornir_stack.tasks.openstack.swift.s3 import find_s3_url
from nornir_stack.tasks.openstack.topology import get_topology
from nornir_stack.tasks.vm.door import HYPERVISORS
from nornir_stack.text import shorten_list


@dataclass(frozen=True, kw_only=True)
class CloudAccess(AccessInfo):
    """Where to log in, and what users need for it. A text is empty if the cloud does not have that part.

    Attributes:
        dns_record: For the name server of the users.
        folder: On this machine. It has clouds.yaml, and ca.pem unless the cloud has the operator's certificate.
        instances: The address of each declared instance.
    """

    cloud: str
    dns_record: str = ""
    folder: str = ""
    has_own_authority: bool = False
    s3: str = ""
    instances: Mapping[str, str] = field(default_factory=dict)


def read_access(task: Task) -> Result[CloudAccess]:
    """Show where to log in, and the addresses of the declared instances."""
    node = Node(task)
    inventory = task.nornir.inventory
    topology = get_topology(inventory)
    declared = declared_instances(inventory)

    def read_addresses(cloud: Any) -> dict[str, str]:
        states = {name: read_instance(cloud, name, instance) for name, instance in declared.items()}
        return {name: outside_address(inventory, state.floating_ip or state.address) for name, state in states.items()}

    virtual_ips = topology.virtual_ips
    dns_record = f"{virtual_ips.public_name}. IN A {outside_address(inventory, virtual_ips.public_address)}"
    access = CloudAccess(
        **vars(access_info(task, horizon=True).value),
        cloud=node.name,
        dns_record=dns_record,
        folder=str(access_folder(task) or ""),
        has_own_authority=topology.https is True,
        s3=read_cloud(node, "the URL of S3", partial(find_s3_url, interface="public")) if topology.has_swift else "",
        instances=read_cloud(node, "the addresses of the instances", read_addresses) if declared else {},
    )
    return node.result(access)


def describe_access(access: CloudAccess) -> str:
    """Say what the operator has now, the dashboard first."""
    authority = f"{access.folder}/ca.pem" if access.folder else access.authority
    command = (
        f"OS_CLIENT_CONFIG_FILE={shlex.quote(access.folder)}/clouds.yaml openstack --os-cloud {access.cloud} server list --all"
    )
    rows = {
        "Login": f"{access.user}, with {access.password}",
        "DNS record to create": access.dns_record,
        "CA to import": authority if access.has_own_authority else "",
        "Command line": command if access.folder else f"Keystone is at {access.keystone}",
        "S3": access.s3,
        "Instances": shorten_list([f"{name} at {address}" for name, address in access.instances.items()]),
    }
    lines = [f"{f'{title}:':22}{text}" for title, text in rows.items() if text]
    return "\n".join([f"The cloud is ready. Its dashboard is at {access.dashboard}", *lines])


def outside_address(inventory: Inventory, address: str) -> str:
    """Return the address at which users reach an address of a public network. It differs behind an uplink with NAT."""
    for name in HYPERVISORS.resolve(inventory):
        for uplink in settings_of(inventory.hosts[name], UplinkSettings).networks.values():
            for outside, inside in uplink.addresses.items():
                if str(inside) == address:
                    return str(outside)
    return address
