"""Bring restored databases into agreement with the guests and the disks that have survived, and with the present passwords.

The programs in `programs/` run on a controller, and write with the code of each service. They get the URL of its database, because
the restored configuration may have an old password.
"""

import json
from collections.abc import Mapping, Sequence
from dataclasses import asdict
from typing import Any

from nornir.core.inventory import Inventory
from nornir.core.task import Task

from nornir_stack import (
    CommandError,
    MySqlClient,
    Node,
    Output,
    RefusedError,
    Run,
    Secret,
    bind,
    hosts,
    login_parameters,
    read_script,
    sh,
)
from nornir_stack.secret import reveal
from nornir_stack.tasks.openstack.backups.ceph_disks import describe_disks
from nornir_stack.tasks.openstack.backups.guests import Guest, list_guests
from nornir_stack.tasks.openstack.backups.plan.agreement import current_guests, plan_agreement, twin_blockers
from nornir_stack.tasks.openstack.backups.plan.changes import Changes
from nornir_stack.tasks.openstack.backups.plan.ports import report_new_ports
from nornir_stack.tasks.openstack.backups.records import read_records
from nornir_stack.tasks.openstack.declared.cloud_host import CLOUD, CLOUD_DB
from nornir_stack.tasks.openstack.deploy import databases_in_cluster
from nornir_stack.tasks.openstack.keystone.node_users import limited_users
from nornir_stack.tasks.openstack.keystone.register import service_entries
from nornir_stack.tasks.openstack.services.cinder import CEPH_BACKEND
from nornir_stack.tasks.openstack.services.neutron import ML2_CONF, NEUTRON_CONF
from nornir_stack.tasks.openstack.topology import CLOUD_CEPH, get_topology
from nornir_stack.text import parse_lists

_RUN = 'cd / && exec runuser -u "$1" -- python3 -c "$2"'
_PROGRAM_SECONDS = 1800.0
_FREE = "DELETE FROM placement.allocations WHERE consumer_id IN %s"
_FORGET = "DELETE FROM placement.consumers WHERE uuid IN %s"
_HEAL = ("nova-manage", "placement", "heal_allocations", "--skip-port-allocations")
_HEALED = (0, 4)  # 4: no instance needed it (nova-manage(1))


def read_guests(run: Run, survivors: Sequence[str]) -> list[Guest]:
    """Return the guests of these compute nodes. Refuse if one runs twice."""
    if not survivors:
        return []
    answers = run.read(list_guests, hosts(*survivors), name="guests").require_all()
    guests = [guest for host in survivors for guest in answers[host]]
    run.refuse(twin_blockers(guests))
    return guests


def reconcile_databases(run: Run, controller: str, guests: Sequence[Guest], survivors: Sequence[str]) -> None:
    """Correct the restored databases before a service uses them. `controller` is one that has its files back."""
    inventory = run.inventory
    member, ceph_host = CLOUD_DB.resolve(inventory)[0], CLOUD_CEPH.resolve(inventory)[0]
    run.include(databases_in_cluster())  # it sets their passwords
    run.stage("passwords", [replace_passwords], hosts(controller))

    records = run.read(read_records, hosts(member), name="records").require_all()
    disks = run.read(describe_disks, hosts(ceph_host), name="disks").require_all()
    changes = plan_agreement(records[member], guests, disks[ceph_host], survivors)
    run.stage("reconcile", [bind(write_changes, changes=changes)], hosts(controller))
    if changes.reallocated:
        run.stage("old allocations", [bind(free_allocations, instances=changes.reallocated)], hosts(member))
    if changes.ports:
        written = run.read(read_records, hosts(member), name="new ports").require_all()
        report_new_ports(changes, current_guests(guests), written[member].ports)
    run.explain(changes.notes)
    run.warn(changes.warnings)


def replace_passwords(task: Task) -> None:
    """Give the users of the services and the administrator their present passwords. Those in the backup may have leaked."""
    node, inventory = Node(task), task.nornir.inventory
    topology = get_topology(inventory)
    users = [*(entry.name for entry in service_entries(inventory)), *limited_users(inventory)]
    passwords = {user: topology.password(f"keystone {user}").reveal() for user in users}
    if _is_admin_password_in_use(inventory):
        passwords["admin"] = topology.admin_password.reveal()
    _run_program(node, "keystone", "write_keystone.py", {"passwords": passwords}, "replace the passwords of the backup")


def _is_admin_password_in_use(inventory: Inventory) -> bool:
    """Tell whether the library logs in with `admin_password`. Otherwise that may be only the first password of the cloud."""
    cloud = inventory.hosts[CLOUD.resolve(inventory)[0]]
    login = login_parameters(cloud, "openstack")
    return reveal(login["extras"].get("password", login["password"])) == reveal(get_topology(inventory).admin_password)


def write_changes(task: Task, *, changes: Changes) -> None:
    """Write the changes to the databases of Cinder, Neutron and Nova."""
    node, topology = Node(task), get_topology(task.nornir.inventory)
    request = asdict(changes)
    has_attachments = changes.attachments or changes.old_attachments
    has_volumes = changes.volumes or changes.sizes or changes.volume_owners
    if has_attachments or has_volumes or changes.snapshots or changes.lost_snapshots:
        backend = f"{CEPH_BACKEND}@{CEPH_BACKEND}#{CEPH_BACKEND}"  # host, backend and pool
        _run_program(node, "cinder", "write_cinder.py", {**request, "backend": backend}, "correct the volumes")
    if changes.ports or changes.port_owners:
        files = [NEUTRON_CONF, ML2_CONF]
        output = _run_program(node, "neutron", "write_neutron.py", {**request, "files": files}, "correct the ports")
        if not node.dry_run:
            node.explain(parse_lists(output.stdout)["refused"])
    has_devices = changes.old_block_devices or changes.kept_volumes or changes.nics
    if changes.next_number or changes.instances or changes.stopped or has_devices:
        api_database = topology.database_url("nova_api").reveal()
        _run_program(node, "nova", "write_nova.py", {**request, "api_database": api_database}, "correct the instances")


def _run_program(node: Node, service: str, program: str, request: Mapping[str, Any], description: str) -> Output:
    database = get_topology(node.inventory).database_url(service).reveal()
    stdin = Secret(literal=json.dumps({**request, "database": database}))
    script = sh(_RUN, service, read_script(f"programs/{program}"), stdin=stdin, label=program)
    return node.change(script, description=description, timeout=_PROGRAM_SECONDS)


def free_allocations(task: Task, *, instances: Sequence[str]) -> None:
    """Let Placement forget the resources of these instances. `complete_instances` counts them again."""
    node = Node(task)
    sql = MySqlClient(node)
    sql.change(_FREE, tuple(instances), description="free the old resources of moved and resized instances", idempotent=True)
    sql.change(_FORGET, tuple(instances), description="remove these instances from Placement", idempotent=True)


def bind_ports(task: Task) -> None:
    """Bind the ports of each instance to its node, and tell Nova of them."""
    node = Node(task)
    _run_program(node, "nova", "bind_ports.py", {}, "bind the ports of the instances")


def count_resources(task: Task) -> None:
    """Let Placement count the instances that it does not know.

    Raises:
        RefusedError: It does not accept one of them.
    """
    node = Node(task)
    heal = ("runuser", "-u", "nova", "--", *_HEAL)
    try:
        node.change(*heal, description="count the resources of the instances", exit_codes=_HEALED, timeout=_PROGRAM_SECONDS)
    except CommandError as error:
        raise RefusedError(
            f"{node.name}: {error}\nA compute node may be full, because the restore also brings back deleted instances."
            " Delete those that you do not need with `openstack server delete ID`, and run site.restore again."
        ) from None
