"""Remove the passwords of earlier secrets from the copies of files that a host keeps.

A copy has such a password if somebody edited a file of a service, or if a restore brought the file back. All other text stays, also
passwords that others wrote.
"""

from collections.abc import Sequence

from nornir.core.inventory import Inventory
from nornir.core.task import Task

from nornir_stack import Node, Run, Secret, bind, observe, read_script, sh
from nornir_stack.tasks.keys.door import has_changed_secret
from nornir_stack.tasks.openstack.hosts.systems import OPENSTACK_HOSTS
from nornir_stack.tasks.openstack.services.account_names import DELEGATE, node_account
from nornir_stack.tasks.openstack.services.registry import SERVICES
from nornir_stack.tasks.openstack.services.topology_values import earlier_passwords
from nornir_stack.tasks.openstack.topology import cloud_secret

MASK = "REMOVED-OLD-PASSWORD"
REPLACED = "/var/lib/nornir-stack/replaced"
_SINGLE_PURPOSES = ("horizon", "messages", "metadata", "octavia heartbeat")
_FIND = "LC_ALL=C grep -rhosIwE '[0-9a-f]{32}' -- \"$@\" | sort -u"
_MASK = read_script("mask_passwords.sh")


def remove_old_passwords(run: Run, *folders: str) -> None:
    """Clean the copies of replaced files, and these folders, on all hosts. A cloud with its first secret has no old passwords."""
    if has_changed_secret(cloud_secret(run.inventory)):
        run.stage("old passwords", [bind(mask_old_passwords, folders=(REPLACED, *folders))], OPENSTACK_HOSTS)


def mask_old_passwords(task: Task, *, folders: Sequence[str]) -> None:
    """Mask the old passwords in the text files of these folders. The host gets only those that it has shown."""
    node = Node(task)
    shown = observe(node, sh(_FIND, *folders, label="look for old passwords", secret_output=True)).stdout.split()
    if found := sorted(list_old_passwords(node.inventory).intersection(shown)):
        command = sh(_MASK, MASK, *folders, stdin=Secret(literal="\n".join(found)), label="mask old passwords")
        node.change(command, description=f"remove {len(found)} old passwords from {', '.join(folders)}", idempotent=True)


def list_old_passwords(inventory: Inventory) -> set[str]:
    """Return the passwords that earlier secrets could have put into a file, also for services and roles that are gone."""
    purposes = list(_SINGLE_PURPOSES)
    for user in (*SERVICES, DELEGATE, *map(node_account, inventory.hosts)):
        purposes += [f"keystone {user}", f"database {user}", f"messages {user}"]
    secret = cloud_secret(inventory)
    passwords = set()
    for purpose in purposes:
        passwords.update(earlier_passwords(secret, purpose))
    return passwords
