"""Let compute nodes log in to each other as the user nova. Resizes and all migrations need this.

A second sshd serves these logins, with keys that are derived from the cloud's secret. So they depend neither on the rules of the
host's own sshd, nor on its host key.
"""

from __future__ import annotations

import hashlib
from pathlib import Path

from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.serialization import (
    Encoding,
    NoEncryption,
    PrivateFormat,
    PublicFormat,
    load_ssh_private_key,
)
from nornir.core.task import Task

from nornir_stack import Node, Result, Secret
from nornir_stack.tasks.openstack.services.nova import MIGRATION_PORT
from nornir_stack.tasks.openstack.topology import COMPUTE, address_of, get_topology
from nornir_stack.tasks.system.authority import read_secret_file
from nornir_stack.tasks.system.packages import packages
from nornir_stack.tasks.system.restart_if_stale import restart_if_stale
from nornir_stack.tasks.system.templates import render
from nornir_stack.text import url_host

UNIT = "nova-migration-sshd.service"
FOLDER = "/etc/nornir-stack/migration"
CLIENT_CONFIG = "/etc/ssh/ssh_config.d/nornir-stack-migration.conf"
_HOST_KEY_ALIAS = "compute-node"
_TEMPLATES = Path(__file__).with_name("templates")


def migration_access(task: Task) -> Result[None]:
    """Let this compute node and the others of the inventory log in to each other as the user nova.

    The only compute node of a cloud gets nothing, because a resize on one node needs no login.
    """
    node, inventory = Node(task), task.nornir.inventory
    topology = get_topology(inventory)
    addresses = {name: address_of(inventory.hosts[name]) for name in COMPUTE.resolve(inventory)}
    if topology.compute_driver == "fake":
        return node.result()
    if len(addresses) == 1 and node.file_state(FOLDER, ignore_pending=True) is None:
        return node.result()

    packages(task, present=("openssh-client", "openssh-server"), no_start=True)
    node.make_directory(FOLDER, mode="0755", owner="root:root")
    host_key = _write_key(node, "host_key", topology.password("migration host key"), owner="root:root")
    client_key = _write_key(node, "client_key", topology.password("migration client key"), owner="nova:nova")
    values = {
        "host": node.name,
        "addresses": addresses,
        "listen": f"{url_host(addresses[node.name])}:{MIGRATION_PORT}",
        "port": MIGRATION_PORT,
        "folder": FOLDER,
        "alias": _HOST_KEY_ALIAS,
    }
    server_config, unit_file = f"{FOLDER}/sshd_config", f"/etc/systemd/system/{UNIT}"
    files = {
        f"{FOLDER}/known_hosts": f"{_HOST_KEY_ALIAS} {host_key}\n",
        f"{FOLDER}/authorized_keys": f'restrict,from="{",".join(addresses.values())}" {client_key}\n',
        server_config: _render("sshd_config", values),
        CLIENT_CONFIG: _render("ssh_config", values),
    }
    for path, text in files.items():
        node.write_file(path, text, mode="0644", ignore_pending=True)
    if node.write_file(unit_file, _render("sshd.service", values), ignore_pending=True):
        node.change("systemctl", "daemon-reload", idempotent=True)
    node.run_task(restart_if_stale, unit=UNIT, files=[server_config, unit_file, f"{FOLDER}/host_key"])
    return node.result()


def _write_key(node: Node, name: str, secret: Secret, *, owner: str) -> str:
    """Write the private key that belongs to a secret, and return its public key."""
    path = f"{FOLDER}/{name}"
    key = Ed25519PrivateKey.from_private_bytes(hashlib.sha256(secret.reveal().encode()).digest())
    public_key = key.public_key().public_bytes(Encoding.OpenSSH, PublicFormat.OpenSSH).decode()
    # OpenSSH's format has random bytes, so the same key never gives the same file.
    content = read_secret_file(node, path)
    if content is None or _public_key_of(content) != public_key:
        content = Secret(literal=key.private_bytes(Encoding.PEM, PrivateFormat.OpenSSH, NoEncryption()).decode())
    node.write_file(path, content, mode="0600", owner=owner, ignore_pending=True)
    return public_key


def _public_key_of(private_key: Secret) -> str:
    """Return the public key, or '' for a damaged file."""
    try:
        key = load_ssh_private_key(private_key.reveal().encode(), None)
    except (ValueError, TypeError):
        return ""
    return key.public_key().public_bytes(Encoding.OpenSSH, PublicFormat.OpenSSH).decode()


def _render(name: str, values: dict[str, object]) -> str:
    return render(name, (_TEMPLATES / f"{name}.j2").read_text(), values)
