"""The files with which clients on this machine reach a cloud."""

import json
from pathlib import Path

from nornir.core.task import Task

from nornir_stack import Node, NornirStackError
from nornir_stack.tasks.keys.door import choose_authority_text
from nornir_stack.tasks.openstack.security.install_certificates import cloud_authority
from nornir_stack.tasks.openstack.topology import Topology, get_topology

_HEADER = "# Written by nornir_stack (openstack.deploy). Copy it for each user, and change the user and the project there.\n"


def access_folder(task: Task) -> Path | None:
    """Return the folder `access` next to the clouds.yaml of the inventory. None without that file."""
    clouds_file = (task.host.get_connection_parameters("openstack").extras or {}).get("clouds_file")
    if not clouds_file:
        return None
    return Path(clouds_file).expanduser().absolute().with_name("access")


def write_access_files(task: Task) -> None:
    """Write a clouds.yaml for the public endpoints, and the certificate of the CA, on this machine. Neither has a secret."""
    node, topology = Node(task), get_topology(task.nornir.inventory)
    folder = access_folder(task)
    if folder is None:
        return
    authority_file = folder / "ca.pem"
    present = authority_file.read_text("ascii", "replace") if authority_file.is_file() else None
    authority = choose_authority_text(present, cloud_authority(task.nornir.inventory))
    if authority != present:
        _write(node, authority_file, authority)
    # With the operator's own certificate, only the internal endpoints need the CA.
    text = format_clouds(node.name, topology, authority_file if topology.https is True else None)
    clouds_file = folder / "clouds.yaml"
    if not clouds_file.is_file() or clouds_file.read_text("utf-8", "replace") != text:
        _write(node, clouds_file, text)


def format_clouds(name: str, topology: Topology, authority_file: Path | None) -> str:
    """Return a clouds.yaml for the user admin. The `openstack` command asks for the password."""
    lines = [
        "clouds:",
        f"  {name}:",
        f"    region_name: {json.dumps(topology.region)}",
        *([f"    cacert: {json.dumps(str(authority_file))}"] if authority_file else []),
        "    auth:",
        f"      auth_url: {topology.public_keystone_url}",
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
