"""The way to memcached. Its clients have no TLS, so the HAProxy of their controller encrypts for them.

Services that an earlier release configured send clear text to the virtual IP. They may do so until the deployment has restarted the last
of them. Otherwise the dashboard would be down meanwhile, and a Keystone could not tell the cache about a revocation.
"""

from nornir.core.task import Task

from nornir_stack import Node, Result, has_file, read_text, write_own_file
from nornir_stack.tasks.openstack.existing.shape import PROXY_CONFIG
from nornir_stack.tasks.openstack.horizon.sessions import SESSIONS
from nornir_stack.tasks.openstack.proxies.request_limits import tell_proxy
from nornir_stack.tasks.openstack.services.topology_values import MEMCACHED_PORT
from nornir_stack.tasks.openstack.topology import get_topology

CLEAR_TEXT_CLIENTS = "/etc/haproxy/openstack-clear-text.acl"
_NOBODY = "# Written by nornir_stack (openstack.deploy). These addresses may reach memcached without TLS.\n"
_EVERYBODY = f"{_NOBODY}0.0.0.0/0\n"  # the firewall admits only controllers


def write_clear_text_clients(node: Node) -> None:
    """Create the list of those who need no TLS. It is empty unless HAProxy has a configuration from before this list."""
    if not has_file(node, CLEAR_TEXT_CLIENTS):
        write_own_file(node, CLEAR_TEXT_CLIENTS, _EVERYBODY if has_file(node, PROXY_CONFIG) else _NOBODY)


def require_cache_tls(task: Task, *, horizon: bool) -> Result[None]:
    """Let HAProxy refuse clear text for memcached, without a restart. `horizon` tells whether the run has deployed the dashboard."""
    node = Node(task)
    if read_text(node, CLEAR_TEXT_CLIENTS) in {"", _NOBODY}:
        return node.result()
    old_address = f"{get_topology(task.nornir.inventory).internal_host}:{MEMCACHED_PORT}"
    if not horizon and old_address in read_text(node, SESSIONS):
        return node.skipped("The dashboard still reaches memcached without TLS. Run openstack.deploy with horizon=yes.")
    tell_proxy(node, f"clear acl {CLEAR_TEXT_CLIENTS}", description="refuse clear text for memcached")
    write_own_file(node, CLEAR_TEXT_CLIENTS, _NOBODY)
    return node.result()
