"""What the operator has after `site.deploy_cloud`, and the files that users need for the cloud."""

from __future__ import annotations

import json
import shlex
from collections.abc import Mapping
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import Any

from nornir.core.task import Task

from nornir_stack import Node, NornirStackError, Result, Secret
from nornir_stack.tasks.openstack.cloud import read_cloud
from nornir_stack.tasks.openstack.deploy import AccessInfo, access_info
from nornir_stack.tasks.openstack.deployment.https import https_authority
from nornir_stack.tasks.openstack.nova.declared import declared_instances
from nornir_stack.tasks.openstack.nova.instance_api import read_instance
from nornir_stack.tasks.openstack.swift.s3 import find_s3_url
from nornir_stack.tasks.openstack.topology import Topology, get_topology
from nornir_stack.tasks.system.authority import authority_certificate, is_valid
from nornir_stack.text import shorten_list

_HEADER = "# Written by nornir_stack (site.deploy_cloud). Copy it for each user, and change the user and the project there.\n"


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


def access_folder(task: Task) -> Path | None:
    """Return the folder `access` next to the clouds.yaml of the inventory. None without that file, or without virtual IPs."""
    clouds_file = (task.host.get_connection_parameters("openstack").extras or {}).get("clouds_file")
    if not (clouds_file and get_topology(task.nornir.inventory).virtual_ips):
        return None
    return Path(clouds_file).expanduser().absolute().with_name("access")


def write_access_files(task: Task) -> Result[None]:
    """Write a clouds.yaml for the public endpoints, and the certificate of the CA, on this machine. Neither has a secret."""
    node, topology = Node(task), get_topology(task.nornir.inventory)
    folder = access_folder(task)
    if folder is None:
        return node.result()
    authority_file = folder / "ca.pem" if topology.https is True else None
    if authority_file:
        authority = https_authority(topology)
        if not (authority_file.is_file() and is_valid(Secret(literal=authority_file.read_text("ascii", "replace")), authority)):
            _write(node, authority_file, authority_certificate(authority).decode())
    clouds_file, text = folder / "clouds.yaml", format_clouds(node.name, topology, authority_file)
    if not clouds_file.is_file() or clouds_file.read_text("utf-8", "replace") != text:
        _write(node, clouds_file, text)
    return node.result()


def format_clouds(name: str, topology: Topology, authority_file: Path | None) -> str:
    """Return a clouds.yaml for the user admin. The `openstack` command asks for the password."""
    lines = [
        "clouds:",
        f"  {name}:",
        f"    region_name: {json.dumps(topology.region)}",
        *([f"    cacert: {json.dumps(str(authority_file))}"] if authority_file else []),
        "    auth:",
        f"      auth_url: https://{topology.public_host}/identity/v3",
        "      username: admin",
        "      project_name: admin",
        "      user_domain_name: Default",
        "      project_domain_name: Default",
    ]
    return _HEADER + "".join(f"{line}\n" for line in lines)


def _write(node: Node, path: Path, text: str) -> None:
    """Write a file of this machine. An old one stays as NAME.old, because somebody may have edited it."""

    def write() -> None:
        try:
            path.parent.mkdir(exist_ok=True)
            if path.exists():
                path.replace(f"{path}.old")
            path.write_text(text, encoding="utf-8")
        except OSError as error:
            raise NornirStackError(f"Cannot write {path} on this machine: {error.strerror}.") from None

    old = f", and keep the old file as {path.name}.old" if path.exists() else ""
    node.gate.change(f"write {path} on this machine{old}", write, idempotent=True)


def read_access(task: Task) -> Result[CloudAccess]:
    """Show where to log in, and the addresses of the declared instances."""
    node = Node(task)
    topology = get_topology(task.nornir.inventory)
    declared = declared_instances(task.nornir.inventory)

    def read_addresses(cloud: Any) -> dict[str, str]:
        states = {name: read_instance(cloud, name, instance) for name, instance in declared.items()}
        return {name: state.floating_ip or state.address for name, state in states.items()}

    virtual_ips = topology.virtual_ips
    access = CloudAccess(
        **vars(access_info(task, horizon=True).value),
        cloud=node.name,
        dns_record=f"{virtual_ips.public_name}. IN A {virtual_ips.public_address}" if virtual_ips else "",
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
