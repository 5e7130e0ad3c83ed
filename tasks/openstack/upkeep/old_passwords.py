"""Remove the passwords and keys of earlier secrets from the copies of files that a host keeps.

A copy has such a password if somebody edited a file of a service, or if a restore brought the file back. All other text stays, also
passwords that others wrote.
"""

from collections.abc import Sequence

from nornir.core.inventory import Inventory
from nornir.core.task import Task

from nornir_stack import Node, Run, Secret, bind, observe, read_script, sh
from nornir_stack.tasks.ceph.door import list_earlier_ceph_keys
from nornir_stack.tasks.keys.door import derive_public_key, has_changed_secret
from nornir_stack.tasks.openstack.ceph.user_names import SERVICES_IN_CEPH
from nornir_stack.tasks.openstack.declared.cloud_host import CLOUD_DB
from nornir_stack.tasks.openstack.hosts.systems import OPENSTACK_HOSTS
from nornir_stack.tasks.openstack.services.account_names import DELEGATE, node_account
from nornir_stack.tasks.openstack.services.registry import SERVICES
from nornir_stack.tasks.openstack.services.topology_values import earlier_passwords
from nornir_stack.tasks.openstack.topology import CLOUD_CEPH, cloud_secret

MASK = "REMOVED-OLD-PASSWORD"
REPLACED = "/var/lib/nornir-stack/replaced"
_SINGLE_PURPOSES = ("erlang cookie", "horizon", "messages", "metadata", "octavia heartbeat")
_SSH_PURPOSES = ("backup client key", "migration client key", "migration host key")
# A password, or a key of Ceph.
_FIND = "LC_ALL=C grep -rhosIwE '[0-9a-f]{32}|AQ[A-Za-z0-9+/]{36}==' -- \"$@\" | sort -u"
_MASK = read_script("mask_passwords.sh")
_REMOVE_KEYS = read_script("remove_private_keys.sh")
_FOR_KEY_FILES = """script=$1 mask=$2 keys=$3; shift 3
LC_ALL=C grep -rlsIZ -e '^-----BEGIN .*PRIVATE KEY-----$' -- "$@" | xargs -0r sh -c "$script" sh "$mask" "$keys"
"""


def remove_old_passwords(run: Run, *folders: str) -> None:
    """Clean the copies of replaced files, and these folders, on all hosts. A cloud with its first secret has no old passwords."""
    if has_changed_secret(cloud_secret(run.inventory)):
        tasks = [bind(task, folders=(REPLACED, *folders)) for task in (mask_old_passwords, remove_private_keys)]
        run.stage("old passwords", tasks, OPENSTACK_HOSTS | CLOUD_CEPH | CLOUD_DB)


def mask_old_passwords(task: Task, *, folders: Sequence[str]) -> None:
    """Mask the old passwords in the text files of these folders. The host gets only those that it has shown."""
    node = Node(task)
    shown = observe(node, sh(_FIND, *folders, label="look for old passwords", secret_output=True)).stdout.split()
    if found := sorted(list_old_passwords(node.inventory).intersection(shown)):
        command = sh(_MASK, MASK, *folders, stdin=Secret(literal="\n".join(found)), label="mask old passwords")
        node.change(command, description=f"remove {len(found)} old passwords from {', '.join(folders)}", idempotent=True)


def remove_private_keys(task: Task, *, folders: Sequence[str]) -> None:
    """Remove the SSH keys of earlier secrets from these folders, and the TLS keys that a deployment gives to hosts."""
    node = Node(task)
    public_keys = []
    for purpose in _SSH_PURPOSES:
        for password in earlier_passwords(cloud_secret(node.inventory), purpose):
            public_keys.append(derive_public_key(Secret(literal=password)))
    keys = "\n".join(public_keys)
    if found := observe(node, sh(_FOR_KEY_FILES, _REMOVE_KEYS, "", keys, *folders, label="look for old private keys")).lines:
        command = sh(_FOR_KEY_FILES, _REMOVE_KEYS, MASK, keys, *folders, label="remove old private keys")
        node.change(command, description=f"remove {len(found)} private keys from {', '.join(folders)}", idempotent=True)


def list_old_passwords(inventory: Inventory) -> set[str]:
    """Return the passwords that earlier secrets could have put into a file, also for services and roles that are gone."""
    purposes = list(_SINGLE_PURPOSES)
    for user in (*SERVICES, DELEGATE, *map(node_account, inventory.hosts)):
        purposes += [f"keystone {user}", f"database {user}", f"messages {user}"]
    secret = cloud_secret(inventory)
    passwords = set()
    for purpose in purposes:
        passwords.update(earlier_passwords(secret, purpose))
    if CLOUD_CEPH.resolve(inventory):
        passwords.update(list_earlier_ceph_keys(inventory, SERVICES_IN_CEPH))
    return passwords
