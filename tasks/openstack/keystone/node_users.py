"""The users of the compute nodes in Keystone, and the user whose tokens reach them."""

from collections.abc import Collection
from dataclasses import dataclass
from functools import partial
from typing import Any

from nornir.core.inventory import Inventory
from nornir.core.task import Task

from nornir_stack import Node, OpenStackClient
from nornir_stack.tasks.openstack.api.lookups import find_project, read_cloud
from nornir_stack.tasks.openstack.keystone.register import can_log_in, set_password
from nornir_stack.tasks.openstack.services.account_names import (
    DELEGATE,
    DELEGATE_ROLE,
    NODE_PREFIX,
    NODE_PROJECT,
    NODE_ROLE,
    node_account,
)
from nornir_stack.tasks.openstack.topology import LIMITED_NODES, Topology, get_topology

_NODE_ROLES = ("service", NODE_ROLE)
_ALL_ROLES = (*_NODE_ROLES, DELEGATE_ROLE)


@dataclass(frozen=True, kw_only=True)
class _State:
    """What Keystone has.

    Attributes:
        has_project: The project of the nodes exists.
        roles: The names of all roles.
        users: Name to ID of the users in the domain Default.
        valid_logins: Those of our users that can log in with their declared password.
        grants: The ID of the user and the name of the role, for each role in that project.
    """

    has_project: bool
    roles: frozenset[str]
    users: dict[str, str]
    valid_logins: frozenset[str]
    grants: frozenset[tuple[str, str]]


def limited_users(inventory: Inventory) -> dict[str, tuple[str, ...]]:
    """Return these users, each with its roles."""
    if not get_topology(inventory).runs_instances:
        return {}
    nodes = {node_account(host): _NODE_ROLES for host in LIMITED_NODES.resolve(inventory)}
    return {DELEGATE: _ALL_ROLES, **nodes}


def register_nodes(task: Task, *, untouched: Collection[str] = ()) -> None:
    """Give each compute node its user in Keystone, and delete the users of nodes that the inventory no longer has.

    Args:
        untouched: Declared users that stay as they are, even if they are missing.
    """
    node, inventory = Node(task), task.nornir.inventory
    cloud, topology = OpenStackClient(node), get_topology(inventory)
    wanted = limited_users(inventory)
    state = read_cloud(node, "the users of the compute nodes", partial(_read_state, topology=topology, names=tuple(wanted)))
    for name, user in state.users.items():
        if name.startswith(NODE_PREFIX) and name not in wanted:
            _delete_user(cloud, name, user)
    if not wanted:
        return

    _create_project_and_roles(cloud, state)
    for name, roles in wanted.items():
        if name in untouched:
            continue
        set_password(cloud, topology, name, state.users, state.valid_logins)
        for role in roles:
            if (state.users.get(name), role) not in state.grants:
                cloud.change(f"give the user {name} the role {role}", partial(_grant, user=name, role=role), idempotent=True)


def _create_project_and_roles(cloud: OpenStackClient, state: _State) -> None:
    if not state.has_project:
        cloud.change(f"create the project {NODE_PROJECT}", _create_project)
    for role in _ALL_ROLES:
        if role not in state.roles:
            cloud.change(f"create the role {role}", partial(_create_role, name=role))


def delete_node_user(task: Task, *, node: str) -> None:
    """Delete the user of a compute node in Keystone. Its tokens end with it."""
    cloud, name = OpenStackClient(Node(task)), node_account(node)
    if user := cloud.read(f"the user {name}", partial(_find_user, name=name)):
        _delete_user(cloud, name, user.id)


def _delete_user(cloud: OpenStackClient, name: str, user: str) -> None:
    cloud.change(f"delete the user {name}", lambda c: c.identity.delete_user(user), idempotent=True)


def _create_project(cloud: Any) -> None:
    cloud.identity.create_project(name=NODE_PROJECT, domain_id="default")


def _create_role(cloud: Any, *, name: str) -> None:
    cloud.identity.create_role(name=name)


def _find_user(cloud: Any, *, name: str) -> Any:
    return cloud.identity.find_user(name, domain_id="default")


def _grant(cloud: Any, *, user: str, role: str) -> None:
    project = find_project(cloud, NODE_PROJECT)
    cloud.identity.assign_project_role_to_user(project, _find_user(cloud, name=user), cloud.identity.find_role(role))


def _read_state(cloud: Any, *, topology: Topology, names: tuple[str, ...]) -> _State:
    identity = cloud.identity
    project = find_project(cloud, NODE_PROJECT)
    roles = {role.id: role.name for role in identity.roles()}
    users = {user.name: user.id for user in identity.users() if user.domain_id == "default"}
    grants = set()
    for assignment in identity.role_assignments(scope_project_id=project.id) if project else ():
        if assignment.user:
            grants.add((assignment.user["id"], roles.get(assignment.role["id"], "")))
    return _State(
        has_project=project is not None,
        roles=frozenset(roles.values()),
        users=users,
        valid_logins=frozenset(name for name in names if name in users and can_log_in(cloud, topology, name)),
        grants=frozenset(grants),
    )
