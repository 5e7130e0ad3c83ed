"""A member that is the whole cluster bootstraps at each start, so that it returns from a reboot without a command.

That must end before a second member joins, because both could then start a cluster. So with a second vote in the inventory, the file
LONE_BOOTSTRAP counts as the leftover of a bootstrap, and every plan removes those before a member starts. Galera has its own rule below
ours: it bootstraps only with `safe_to_bootstrap: 1` in grastate.dat, and a member loses this mark when another one joins.
"""

from nornir.core.task import Task

from nornir_stack import Node, write_own_file
from nornir_stack.tasks.galera.member.declared import has_one_vote
from nornir_stack.tasks.galera.member.observe import get_member_settings
from nornir_stack.tasks.galera.member.probe import LONE_BOOTSTRAP
from nornir_stack.tasks.system.door import write_drop_in

_HEADER = "# Written by nornir_stack (galera.deploy)"
_FLAG = f"{_HEADER}, while this member is the whole cluster.\n_WSREP_NEW_CLUSTER=--wsrep-new-cluster\n"
# systemd reads the named file at each start, so its removal needs no reload.
_DROP_IN = f"{_HEADER}.\n[Service]\nEnvironmentFile=-{LONE_BOOTSTRAP}\n"


def bootstrap_at_each_start(task: Task) -> None:
    """Let the only member of the inventory bootstrap whenever its server starts. Percona has another unit for this, and does not."""
    node = Node(task)
    _, product = get_member_settings(node)
    if not has_one_vote(task.nornir.inventory) or product.bootstrap_unit:
        return
    node.make_directory(LONE_BOOTSTRAP.rpartition("/")[0])
    write_drop_in(node, product.unit, _DROP_IN, name="nornir-stack-lone-member")
    write_own_file(node, LONE_BOOTSTRAP, _FLAG)
