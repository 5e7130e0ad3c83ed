"""Give all services the passwords and certificates of a new secret."""

from collections.abc import Collection
from dataclasses import dataclass

from nornir.core.task import Task

from nornir_stack import Node, Result, Run, Secret, bind, hosts
from nornir_stack.tasks.openstack.declared.cloud_host import skipped_cloud_blockers
from nornir_stack.tasks.openstack.deploy import deploy as deploy_openstack
from nornir_stack.tasks.openstack.existing.shape import refuse_other_shape
from nornir_stack.tasks.openstack.horizon.deploy import OWN_SETTINGS
from nornir_stack.tasks.openstack.hosts.systems import OPENSTACK_HOSTS, require_systems
from nornir_stack.tasks.openstack.keystone.fernet_keys import replace_keys, share_newest_keys
from nornir_stack.tasks.openstack.security.secret_record import check_secret, record_secret, record_secret_time
from nornir_stack.tasks.openstack.service_setup.inspect_controller import inspect_controller
from nornir_stack.tasks.openstack.swift.endpoint import configure_proxies
from nornir_stack.tasks.openstack.swift.proxy import PROXY_CONF
from nornir_stack.tasks.openstack.swift.proxy import UNITS as PROXY_UNITS
from nornir_stack.tasks.openstack.swift.proxy_config import get_filter
from nornir_stack.tasks.openstack.swift.s3 import deploy_s3
from nornir_stack.tasks.openstack.topology import CONTROLLER, Topology, get_topology
from nornir_stack.tasks.system.door import restart_unit


@dataclass(frozen=True)
class SecretChange:
    """A cloud that can get a new secret. `parts` are its `optional_parts`."""

    parts: Collection[str]

    def apply(self, run: Run) -> None:
        """Deploy the services again with the secret of the inventory, and end all tokens."""
        run.stage("record", [record_secret], CONTROLLER)
        run.include(deploy_openstack(horizon="dashboard" in self.parts))
        if "S3" in self.parts:
            run.include(deploy_s3())
        run.stage("time of the secret", [bind(record_secret_time, ends_change=True)], CONTROLLER)
        _end_tokens(run, get_topology(run.inventory))
        if "S3" in self.parts:  # its filter keeps its own token until that expires, whatever Keystone answers
            configure_proxies(run, bind(restart_unit, unit=PROXY_UNITS[0]))


def check_secret_change(run: Run, old_secret: Secret | None) -> SecretChange:
    """Refuse a cloud that cannot be deployed again. `old_secret` is that before an interrupted change."""
    run.refuse(skipped_cloud_blockers(run.inventory))
    require_systems(run, OPENSTACK_HOSTS)
    refuse_other_shape(run)
    if old_secret is None:
        run.read(inspect_controller, CONTROLLER, name="controller").require_all()
    else:
        run.read(bind(check_secret, old_secrets=(old_secret,)), CONTROLLER, name="controller").require_all()
    parts = run.read(optional_parts, OPENSTACK_HOSTS, name="parts").require_all()
    return SecretChange(set().union(*parts.values()))


def _end_tokens(run: Run, topology: Topology) -> None:
    """Replace the keys of all tokens, and then empty the caches that still know them."""
    empty_cache = bind(restart_unit, unit="memcached")
    if not topology.is_redundant:
        run.stage("tokens", [replace_keys, empty_cache], CONTROLLER)
        return
    run.stage("tokens", [replace_keys], hosts(topology.controller))
    share_newest_keys(run, "share tokens")
    run.stage("caches", [empty_cache], CONTROLLER)


def optional_parts(task: Task) -> Result[tuple[str, ...]]:
    """List which of `dashboard` and `S3` this host has. A new secret must not add them."""
    node = Node(task)
    parts = ["dashboard"] if node.file_state(OWN_SETTINGS) else []
    if get_filter(node.read_file(PROXY_CONF) or "", "s3token").get("password"):
        parts.append("S3")
    return node.result(tuple(parts))
