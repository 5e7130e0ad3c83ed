"""After a change of the secret, move the cloud to its new users of Ceph, and revoke each old one when nothing uses it.

A cloud that has its first secret needs none of these steps.
"""

from collections.abc import Mapping, Sequence

from nornir.core.inventory import Inventory
from nornir.core.task import Task

from nornir_stack import Node, Run, Secret, Selector, bind, chain, hosts, join_words
from nornir_stack.tasks.ceph.door import ceph_keyring_path, ceph_service_keys, connected_ceph_users, revoke_ceph_users
from nornir_stack.tasks.openstack.ceph.user_names import (
    LIBVIRT_SERVICES,
    SERVICES_IN_CEPH,
    current_user,
    libvirt_secret,
    service_of,
)
from nornir_stack.tasks.openstack.ceph_access.libvirt_keys import (
    add_libvirt_keys,
    bound_instances,
    redefine_instances,
    remove_libvirt_keys,
)
from nornir_stack.tasks.openstack.ceph_access.move_attachments import move_attachments
from nornir_stack.tasks.openstack.topology import CLOUD_CEPH, COMPUTE, CONTROLLER, get_topology

_CONCERNED = CLOUD_CEPH | CONTROLLER | COMPUTE
_REBOOT = (
    "Reboot them with `openstack server reboot --hard ID`, and then run site.deploy_cloud. A live migration keeps the old key."
)


def has_later_users(inventory: Inventory) -> bool:
    """Tell whether the cloud has its data in Ceph, and the secret of Ceph has ever changed."""
    has_ceph = bool(CLOUD_CEPH.resolve(inventory) and COMPUTE.resolve(inventory))
    return has_ceph and current_user(inventory, "nova") != "nova"


def refuse_partial_move(run: Run) -> None:
    """Refuse a run that leaves out hosts while Ceph lacks the new users. Some services would get a user that others do not have."""
    if has_later_users(run.inventory) and run.left_out(_CONCERNED):
        require_current_users(run)


def require_current_users(run: Run) -> None:
    """Refuse unless Ceph has the users of the present secret."""
    if has_later_users(run.inventory):
        users = _read_keys(run)
        if any(current_user(run.inventory, service) not in users for service in SERVICES_IN_CEPH):
            problem = "Ceph does not have the users of the new secret yet. Deploy the whole cloud first, with all its hosts."
            run.refuse([problem], run="site.deploy_cloud")


def share_keys(run: Run, nodes: Selector) -> None:
    """Give libvirt the keys of all users that Ceph has. An instance takes its old user along when it migrates to another node."""
    if has_later_users(run.inventory):
        run.include(_share_keys(nodes))


@chain("keys for libvirt", hosts=CLOUD_CEPH)
def _share_keys(run: Run, nodes: Selector) -> None:
    keys = {user: key for user, key in _read_keys(run).items() if service_of(user) in LIBVIRT_SERVICES}
    run.stage("keys", [bind(add_libvirt_keys, keys=keys)], nodes)


def move_volumes(run: Run) -> None:
    """Let attached volumes use the current user from the next start of their instances. A restored database has an older one too."""
    if has_later_users(run.inventory) and not run.left_out(COMPUTE):
        run.stage("attached volumes", [move_attachments], hosts(get_topology(run.inventory).controller))


def retire_old_users(run: Run) -> None:
    """Revoke the old users that nothing uses. Warn about the others. All services must have their current users."""
    if has_later_users(run.inventory):
        run.include(_retire_old_users())


@chain("old users of Ceph", hosts=_CONCERNED)
def _retire_old_users(run: Run) -> None:
    old = [user for user in _read_keys(run) if user != current_user(run.inventory, user)]
    if not old:
        return
    if left_out := run.left_out(_CONCERNED):
        run.warn([f"{_still_accepts(old)}, because this run leaves out {join_words(left_out)}."])
        return
    share_keys(run, COMPUTE)  # for the nodes that this run has installed
    move_volumes(run)  # Nova may have stored an attachment that it had read before the first pass
    run.stage("definitions", [bind(redefine_instances, old_users=old)], COMPUTE)
    unused = _find_unused(run, old)
    if unused:
        # Ceph is last, because its list of users tells the next run what is left to do.
        run.stage("libvirt", [bind(remove_libvirt_keys, users=unused)], COMPUTE)
        run.stage("keyrings", [bind(remove_keyrings, users=unused)], CONTROLLER | COMPUTE)
        run.stage("revoke", [bind(revoke_ceph_users, users=unused)], hosts(CLOUD_CEPH.resolve(run.inventory)[0]))


def _find_unused(run: Run, users: Sequence[str]) -> list[str]:
    """Return those of the users that have no instance and no connection. Warn about the others.

    libvirt knows the instances that are not connected at the moment. The monitors know the clients that libvirt does not.
    """
    nodes = run.read(bound_instances, COMPUTE, name="instances", allow_missing=True)
    monitors = run.read(connected_ceph_users, CLOUD_CEPH, name="clients", allow_missing=True)
    if problems := [*nodes.missing_problems(), *monitors.missing_problems()]:
        run.warn([*problems, f"{_still_accepts(users)}, because instances may depend on that. Run site.deploy_cloud again."])
        return []
    unused = []
    for user in users:
        if instances := _collect(nodes, libvirt_secret(run.inventory, user)):
            run.warn([f"{_still_accepts([user])}, because these instances use it: {', '.join(instances)}. {_REBOOT}"])
        elif addresses := _collect(monitors, user):
            remedy = "Stop these clients, and then run site.deploy_cloud."
            run.warn([f"{_still_accepts([user])}, because it is connected from {join_words(addresses)}. {remedy}"])
        else:
            unused.append(user)
    return unused


def _collect(answers: Mapping[str, Mapping[str, Sequence[str]]], key: str) -> list[str]:
    """Join what all hosts have listed under a key."""
    items: set[str] = set()
    for answer in answers.values():
        items.update(answer.get(key, ()))
    return sorted(items)


def _still_accepts(users: Sequence[str]) -> str:
    return f"Ceph still accepts {join_words(f'client.{user}' for user in users)} of an earlier secret"


def _read_keys(run: Run) -> dict[str, Secret]:
    """Return the users that the services have in Ceph, with their keys. One host of Ceph suffices."""
    answers = run.read(bind(ceph_service_keys, services=SERVICES_IN_CEPH), CLOUD_CEPH, name="users of Ceph", allow_missing=True)
    if not answers:
        answers.require_all()
    return next(iter(answers.values()))


def remove_keyrings(task: Task, *, users: Sequence[str]) -> None:
    """Delete the keyrings of these users from this host."""
    node = Node(task)
    for user in users:
        node.remove_file(ceph_keyring_path(user))
