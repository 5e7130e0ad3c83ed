"""Give compute nodes their own accounts in Keystone and RabbitMQ, and take them away."""

from nornir.core.task import Task

from nornir_stack import Node, Result, Run, Selector, bind, hosts, read_text
from nornir_stack.remote_files.ini import get_values
from nornir_stack.tasks.openstack.declared.cloud_host import CLOUD
from nornir_stack.tasks.openstack.keystone.node_users import delete_node_user, register_nodes
from nornir_stack.tasks.openstack.rabbitmq.cluster import rabbitmq_state
from nornir_stack.tasks.openstack.rabbitmq.user import delete_node_account, rabbitmq
from nornir_stack.tasks.openstack.security.node_policies import node_policies
from nornir_stack.tasks.openstack.services.account_names import node_account
from nornir_stack.tasks.openstack.services.nova import NOVA_CONF
from nornir_stack.tasks.openstack.topology import CONTROLLER, LIMITED_NODES, is_own_cloud


def give_accounts(run: Run, controllers: Selector, node: str) -> None:
    """Create the accounts of a compute node outside of a deployment. `controllers` are those that run."""
    if node not in LIMITED_NODES.resolve(run.inventory):
        return
    broker = _find_broker(run)
    run.stage("policies", [node_policies], controllers)
    # Another node may have been removed, although the inventory still has it. Its old passwords must not work again.
    others = [node_account(other) for other in LIMITED_NODES.resolve(run.inventory) if other != node]
    run.stage("users of rabbitmq", [bind(rabbitmq, untouched=others)], broker)
    run.stage("users of keystone", [bind(register_nodes, untouched=others)], CLOUD)


def revoke_accounts(run: Run, node: str) -> None:
    """Delete the accounts of a compute node. In a cloud that others installed, it has none."""
    if is_own_cloud(run.inventory):
        run.stage("user of keystone", [bind(delete_node_user, node=node)], CLOUD)
        run.stage("user of rabbitmq", [bind(delete_node_account, node=node)], _find_broker(run))


def refuse_missing_accounts(run: Run) -> None:
    """Refuse to give a host a login for the first time, if this run leaves out a host that must create it or its rules."""
    left_out = run.left_out(CONTROLLER | CLOUD)
    if not left_out:
        return
    with_nova = CONTROLLER | LIMITED_NODES
    selected = with_nova - hosts(*run.left_out(with_nova))
    if not selected.resolve(run.inventory):
        return
    answers = run.read(needs_new_login, selected, name="accounts").require_all()
    run.refuse(
        f"{host} needs new accounts first, but this run leaves out {', '.join(left_out)}. Run it with all hosts."
        for host, is_needed in answers.items()
        if is_needed
    )


def needs_new_login(task: Task) -> Result[bool]:
    """Tell whether this compute node still lacks its own login, or this controller still sends service tokens of `nova`."""
    node = Node(task)
    users = get_values(read_text(node, NOVA_CONF), "service_user", "username")
    if CONTROLLER.matches(task.host):
        return node.result(users == ("nova",))
    return node.result(users != (node_account(node.name),))


def _find_broker(run: Run) -> Selector:
    """Return a controller whose RabbitMQ runs. The others get the change from it."""
    members = run.read(rabbitmq_state, CONTROLLER, name="rabbitmq", allow_missing=True)
    left_out = run.left_out(CONTROLLER)
    running = [host for host, member in members.items() if member.healthy and host not in left_out]
    if not running:
        run.refuse(
            ["No controller of this run has a running RabbitMQ, which keeps the accounts of compute nodes."], run="site.status"
        )
    return hosts(running[0])
