"""Let compute nodes log in to each other as the user nova. Resizes and all migrations need this.

A second sshd serves these logins, with keys that are derived from the cloud's secret. So they depend neither on the rules of the
host's own sshd, nor on its host key.
"""

from pathlib import Path

from nornir.core.task import Task

from nornir_stack import Node, has_file, write_own_file
from nornir_stack.tasks import system
from nornir_stack.tasks.keys.door import write_private_key
from nornir_stack.tasks.openstack.services.nova import MIGRATION_PORT
from nornir_stack.tasks.openstack.topology import COMPUTE, address_of, get_topology
from nornir_stack.tasks.system.door import render_own_file, write_unit_file
from nornir_stack.text import url_host

UNIT = "nova-migration-sshd.service"
FOLDER = "/etc/nornir-stack/migration"
CLIENT_CONFIG = "/etc/ssh/ssh_config.d/nornir-stack-migration.conf"
_HOST_KEY_ALIAS = "compute-node"
_TEMPLATES = Path(__file__).with_name("templates")


def migration_access(task: Task) -> None:
    """Let this compute node and the others of the inventory log in to each other as the user nova.

    The only compute node of a cloud gets nothing, because a resize on one node needs no login.
    """
    node, inventory = Node(task), task.nornir.inventory
    topology = get_topology(inventory)
    addresses = {name: address_of(inventory.hosts[name]) for name in COMPUTE.resolve(inventory)}
    if topology.compute_driver == "fake":
        return
    if len(addresses) == 1 and not has_file(node, FOLDER):
        return

    system.packages(task, present=("openssh-client", "openssh-server"), no_start=True)
    node.make_directory(FOLDER, mode="0755", owner="root:root")
    host_key = write_private_key(node, f"{FOLDER}/host_key", topology.password("migration host key"), owner="root:root")
    client_key = write_private_key(node, f"{FOLDER}/client_key", topology.password("migration client key"), owner="nova:nova")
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
        server_config: render_own_file(_TEMPLATES / "sshd_config.j2", values),
        CLIENT_CONFIG: render_own_file(_TEMPLATES / "ssh_config.j2", values),
    }
    for path, text in files.items():
        write_own_file(node, path, text, mode="0644")
    write_unit_file(node, UNIT, render_own_file(_TEMPLATES / "sshd.service.j2", values))
    node.run_task(system.restart_if_stale, unit=UNIT, files=[server_config, unit_file, f"{FOLDER}/host_key"])
