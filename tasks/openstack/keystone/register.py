"""Register the services in Keystone: their project, users, catalog entries and endpoints."""

from collections.abc import Collection, Mapping
from dataclasses import dataclass
from functools import partial
from typing import Any

from nornir.core.inventory import Inventory
from nornir.core.task import Task
lazy from keystoneauth1.exceptions import Unauthorized
lazy from keystoneauth1.identity.v3 import Password

from nornir_stack import ConnectError, ConnectReason, Node, OpenStackClient, RefusedError, Result, join_words
from nornir_stack.tasks.openstack.api.lookups import find_project, read_cloud
from nornir_stack.tasks.openstack.keystone.endpoint_check import INTERFACES
from nornir_stack.tasks.openstack.services.account_names import SERVICE_PROJECT
from nornir_stack.tasks.openstack.services.swift import RESELLER_ROLE, SWIFT
from nornir_stack.tasks.openstack.topology import Topology, get_topology

# Neutron lets only the role `service` bind ports for Nova since its release 2023.2. Older releases of Keystone do not have that role.
ROLES = ("admin", "service")
# Otherwise anybody could stop the cloud with five wrong passwords for the user nova.
NO_LOCKOUT = "ignore_lockout_failure_attempts"


@dataclass(frozen=True)
class ServiceEntry:
    """A service for Keystone. `name` is also the name of its user. A service without an API has no type and no URLs."""

    name: str
    type: str = ""
    url: str = ""
    https_url: str = ""


@dataclass(frozen=True)
class KeystoneState:
    """What Keystone has.

    Attributes:
        project: ID of the services' project, or an empty text.
        users: User to ID.
        valid_logins: Users that can log in with their declared password.
        authorized: Users with all ROLES in the services' project.
        services: Service to ID.
        endpoints: Service and interface of each endpoint.
        has_reseller_role: The role for Swift's quotas exists.
        lockable: Name to ID of the services' users and of the library's own, if wrong passwords would lock them.
    """

    project: str
    users: dict[str, str]
    valid_logins: frozenset[str]
    authorized: frozenset[str]
    services: dict[str, str]
    endpoints: frozenset[tuple[str, str]]
    has_reseller_role: bool
    lockable: dict[str, str]


def service_entries(inventory: Inventory) -> tuple[ServiceEntry, ...]:
    """Return the entries of the cloud's services."""
    topology = get_topology(inventory)
    services = (*topology.services, SWIFT) if topology.has_swift else topology.services
    entries = []
    for service in services:
        if entry := service.catalog_entry:
            urls = entry.internal_url(topology.internal_host), entry.https_url(topology.public_host)
            entries.append(ServiceEntry(service.name, entry.type, *urls))
        else:
            entries.append(ServiceEntry(service.name))
    return tuple(entries)


def register_services(task: Task) -> Result[tuple[str, ...]]:
    """Register the services in Keystone, with users, passwords and endpoints.

    Existing endpoints stay as they are. Operators may have moved them. `keystone.check_endpoints` finds
    the wrong ones.

    Returns:
        The names of the services.
    """
    node = Node(task)
    cloud = OpenStackClient(node)
    topology = get_topology(task.nornir.inventory)
    # Keystone's own entry comes from its bootstrap.
    entries = tuple(entry for entry in service_entries(task.nornir.inventory) if entry.name != "keystone")
    try:
        state = read_cloud(node, "services, users and endpoints", lambda c: _read_state(c, topology, entries))
    except ConnectError as error:
        if error.reason is not ConnectReason.REFUSED:
            raise
        raise RefusedError(
            f"{error}. Keystone gets 'admin_password' only at its first start. To change it, log in with the old password and run"
            " `openstack user password set`."
        ) from None
    if not state.project:
        cloud.change(
            f"create the project {SERVICE_PROJECT}",
            lambda c: c.identity.create_project(name=SERVICE_PROJECT, domain_id="default"),
        )
    for name, user in state.lockable.items():
        cloud.change(f"exempt the user {name} from the lock-out", partial(_exempt, user=user), idempotent=True)
    for entry in entries:
        _set_user(cloud, topology, state, entry.name)
        if entry.url:
            _set_endpoints(cloud, topology, state, entry)
    if topology.has_swift and not state.has_reseller_role:
        cloud.change(f"create the role {RESELLER_ROLE}", lambda c: c.identity.create_role(name=RESELLER_ROLE))
    if node.gate.changes and not node.dry_run:
        cloud.renew()
    return node.result(tuple(entry.name for entry in entries))


def set_password(
    cloud: OpenStackClient, topology: Topology, name: str, users: Mapping[str, str], valid_logins: Collection[str]
) -> None:
    """Create a user with its derived password, or give it that password. `users` maps the existing names to their IDs."""
    password = topology.password(f"keystone {name}").reveal()
    if name not in users:
        cloud.change(
            f"create the user {name}",
            lambda c: c.identity.create_user(name=name, password=password, domain_id="default", options={NO_LOCKOUT: True}),
        )
    elif name not in valid_logins:
        cloud.change(
            f"set the password of the user {name}",
            lambda c: c.identity.update_user(users[name], password=password),
            idempotent=True,
        )


def _set_user(cloud: OpenStackClient, topology: Topology, state: KeystoneState, name: str) -> None:
    set_password(cloud, topology, name, state.users, state.valid_logins)
    if name not in state.authorized:
        cloud.change(
            f"give the user {name} the roles {join_words(ROLES)} in the project {SERVICE_PROJECT}",
            lambda c: _grant(c, name),
            idempotent=True,
        )


def _exempt(cloud: Any, *, user: str) -> None:
    cloud.identity.update_user(user, options={NO_LOCKOUT: True})


def _grant(cloud: Any, name: str) -> None:
    project, user = find_project(cloud, SERVICE_PROJECT), cloud.identity.find_user(name)
    for role in _roles(cloud):
        cloud.identity.assign_project_role_to_user(project, user, role)


def _roles(cloud: Any) -> list[Any]:
    return [role for name in ROLES if (role := cloud.identity.find_role(name))]


def _set_endpoints(cloud: OpenStackClient, topology: Topology, state: KeystoneState, entry: ServiceEntry) -> None:
    if entry.name not in state.services:
        cloud.change(f"create the service {entry.name}", lambda c: c.identity.create_service(name=entry.name, type=entry.type))
    for interface in INTERFACES:
        if (entry.name, interface) not in state.endpoints:
            url = entry.https_url if interface == "public" else entry.url
            cloud.change(
                f"create the {interface} endpoint of {entry.name}: {url}",
                partial(_create_endpoint, service=entry.name, interface=interface, region=topology.region, url=url),
            )


def _create_endpoint(cloud: Any, *, service: str, interface: str, region: str, url: str) -> None:
    owner = cloud.identity.find_service(service)
    cloud.identity.create_endpoint(service_id=owner.id, interface=interface, region_id=region, url=url)


def _read_state(cloud: Any, topology: Topology, entries: tuple[ServiceEntry, ...]) -> KeystoneState:
    identity = cloud.identity
    project = find_project(cloud, SERVICE_PROJECT)
    accounts = [user for user in identity.users() if user.domain_id == "default"]
    users = {user.name: user.id for user in accounts}
    own = {cloud.current_user_id, *(users.get(entry.name) for entry in entries)}
    services = {service.id: service.name for service in identity.services()}
    authorized: frozenset[str] = frozenset()
    if project:
        wanted = {role.id for role in _roles(cloud)}
        given = {
            (each.user["id"], each.role["id"]) for each in identity.role_assignments(scope_project_id=project.id) if each.user
        }
        authorized = frozenset(name for name, user in users.items() if all((user, role) in given for role in wanted))
    return KeystoneState(
        project=project.id if project else "",
        users=users,
        valid_logins=frozenset(one.name for one in entries if one.name in users and can_log_in(cloud, topology, one.name)),
        authorized=authorized,
        services={name: service for service, name in services.items()},
        endpoints=frozenset(
            (services[each.service_id], each.interface)
            for each in identity.endpoints()
            if each.region_id == topology.region and each.service_id in services
        ),
        has_reseller_role=identity.find_role(RESELLER_ROLE) is not None,
        lockable={user.name: user.id for user in accounts if user.id in own and not (user.options or {}).get(NO_LOCKOUT)},
    )


def can_log_in(cloud: Any, topology: Topology, user: str) -> bool:
    """Return whether the user can log in with the declared password. Keystone does not reveal the stored one."""
    login = Password(
        f"{topology.keystone_url}/v3",
        username=user,
        user_domain_name="Default",
        password=topology.password(f"keystone {user}").reveal(),
        unscoped=True,
    )
    try:
        return bool(login.get_token(cloud.session))
    except Unauthorized:
        return False
