"""What the services let compute nodes do, beyond the rights that OpenStack 2025.1 gives to the role `service`.

That role suffices for Placement, for service tokens and for most changes of ports. Glance gets only the tokens of users.
Each rule keeps its default for all others. oslo.policy reads a changed file at the next request.
"""

import json

from nornir.core.task import Task

from nornir_stack import Node, write_own_file
from nornir_stack.tasks.openstack.services.account_names import DELEGATE_ROLE, NODE_ROLE
from nornir_stack.tasks.openstack.topology import local_topology

_NODE = f"role:{NODE_ROLE}"
_ADMIN_OR_NODE = f"rule:admin_only or {_NODE}"
_READER = "(role:reader and project_id:%(project_id)s)"
# nova/network/neutron.py, _build_vif_model. Without these rules Neutron leaves the rows out, and instances lose their addresses.
_NEUTRON = {
    "get_subnet": f"{_NODE} or {_READER} or rule:shared or rule:external_network or rule:admin_only"
    " or (role:reader and rule:network_owner)",
    "get_floatingip": f"{_ADMIN_OR_NODE} or {_READER}",
    "get_network:segments": _ADMIN_OR_NODE,
    "get_network:provider:network_type": _ADMIN_OR_NODE,
    "get_network:provider:physical_network": _ADMIN_OR_NODE,
    "get_port:resource_request": _ADMIN_OR_NODE,
    # A config drive names the security groups (nova/api/metadata/base.py).
    "get_security_group": f"{_ADMIN_OR_NODE} or {_READER} or rule:shared_security_group",
    # This gives a port to an instance. neutron-lib 3.18 asks for this rule, but Neutron 26.0 has none, and takes `default` instead.
    "update_port:device_id": f"rule:default or {_NODE}",
}
# These two rules are not overridden, so they carry the meaning of `enforce_new_defaults`. No node passes them.
_CINDER_MEMBER, _CINDER_READER = "rule:volume:update", "rule:volume:get_all"
# By default, anybody may do this with what Cinder shows to them.
_OPEN_IN_CINDER = (
    "volume:create",
    "volume:create_from_image",
    "volume:accept_transfer",
    "backup:create",
    "group:create",
    "group:create_group_snapshot",
    "snapshot_extension:snapshot_actions:update_snapshot_status",
)
# nova-compute uses its own login only for work without a request, such as a reboot or a deletion that its restart has interrupted.
# If Cinder then hides an attachment, Nova takes the volume from the instance (`_delete_dangling_bdms`). Cinder's database shows
# other projects only with `is_admin`. So a node gets this flag, and none of the rights that follow from it.
_CINDER = {
    "context_is_admin": f"role:admin or {_NODE}",
    "admin_api": f"role:admin or (is_admin:True and not {_NODE})",
    "admin_or_owner": f"rule:admin_api or (project_id:%(project_id)s and not {_NODE})",
    **dict.fromkeys(_OPEN_IN_CINDER, _CINDER_MEMBER),
    "volume:get": f"{_CINDER_READER} or {_NODE}",
    "volume:delete": f"{_CINDER_MEMBER} or {_NODE}",  # delete_on_termination
    "volume:attachment_delete": f"{_CINDER_MEMBER} or {_NODE}",
    # With `shelved_offload_time`, a periodic task replaces each attachment by a reservation (`_terminate_volume_connections`).
    "volume:attachment_create": f"{_CINDER_MEMBER} or {_NODE}",
    "volume:multiattach_bootable_volume": f"{_CINDER_MEMBER} or {_NODE}",
    "volume_extension:volume_encryption_metadata": f"{_CINDER_READER} or {_NODE}",
}
_NOVA_MEMBER, _NOVA_READER = f"rule:project_member_api and not {_NODE}", f"rule:project_reader_api and not {_NODE}"
# Nova's database shows the instances of other projects only with `is_admin` (nova/db/main/api.py). Neutron's events need that, and
# so does Ceilometer's agent, which asks for the flavor and the metadata of each instance. Nova evaluates `context_is_admin` once to
# set the flag (nova/context.py), and again in each rule for administrators. A node passes only the first time.
_NOVA = {
    "context_is_admin": f"role:admin or role:{DELEGATE_ROLE} or ({_NODE} and not is_admin:True)",
    "os_compute_api:servers:show": f"rule:project_reader_or_admin or {_NODE}",
    # With `enforce_new_defaults = false`, the flag alone would pass these rules. `project_member_api` and `project_reader_api` stay
    # as they are, because they carry the meaning of that option for all other users.
    "admin_api": f"rule:context_is_admin or (is_admin:True and not {_NODE})",
    "admin_or_owner": f"rule:admin_api or (project_id:%(project_id)s and not {_NODE})",
    "project_member_or_admin": f"rule:context_is_admin or ({_NOVA_MEMBER})",
    "project_reader_or_admin": f"rule:context_is_admin or ({_NOVA_READER})",
    "os_compute_api:os-server-shares:create": _NOVA_MEMBER,
    "os_compute_api:os-server-shares:delete": _NOVA_MEMBER,
    "os_compute_api:os-server-shares:index": _NOVA_READER,
    "os_compute_api:os-server-shares:show": _NOVA_READER,
}
POLICIES = {
    "neutron": _NEUTRON,
    "cinder": _CINDER,
    "nova": _NOVA,
    # A node sends its measures through RabbitMQ.
    "gnocchi": {"admin_or_service": f"role:admin or (role:service and not {_NODE})"},
}


def policy_file(service: str) -> str:
    """Return the file of these rules. Files with a higher number override it."""
    return f"/etc/{service}/policy.d/10-nornir-stack-compute-nodes.yaml"


def write_policy(node: Node, service: str) -> None:
    """Write the rules of a service, if it needs any."""
    if service not in POLICIES:
        return
    lines = ["# Written by nornir_stack (openstack.deploy). Add your own rules in another file of this folder.\n"]
    for rule, check in POLICIES[service].items():
        lines.append(f"{json.dumps(rule)}: {json.dumps(check)}\n")
    path = policy_file(service)
    node.make_directory(path.rpartition("/")[0])
    write_own_file(node, path, "".join(lines))


def node_policies(task: Task) -> None:
    """Write the rules of the services that this controller already has. The others get them with their packages."""
    node = Node(task)
    for service in local_topology(task).own_services:
        if service.name in POLICIES and node.file_state(f"/etc/{service.name}/{service.name}.conf"):
            write_policy(node, service.name)
