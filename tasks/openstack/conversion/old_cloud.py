"""Recognize a cloud that release 0.1.0 installed without virtual IPs."""

from collections.abc import Mapping
from dataclasses import dataclass

from nornir.core.inventory import Inventory
from nornir.core.task import Task

from nornir_stack import Node, RefusedError, Result, read_script, sh
from nornir_stack.tasks.keys.door import SECRET_RECORD as RECORD
from nornir_stack.tasks.openstack.declared.cloud_host import CLOUD_DB
from nornir_stack.tasks.openstack.existing.shape import PROXY_CONFIG
from nornir_stack.tasks.openstack.topology import CONTROLLER

SAVE = "/var/lib/nornir-stack/conversion"  # exists from the start of a conversion until its end, or until it has gone back
MARIADB_CONF = "/etc/mysql/mariadb.conf.d/90-openstack.cnf"
_READ = read_script("read_host.sh")


@dataclass(frozen=True, kw_only=True)
class OldHost:
    """What a host has. During a conversion, all but `has_save` are as they were at its start.

    Attributes:
        has_cloud: This library has deployed a controller here.
        has_proxy: The cloud is behind virtual IPs.
        is_member: It is a member of a Galera cluster behind a load balancer.
    """

    has_save: bool = False
    has_cloud: bool = False
    has_proxy: bool = False
    has_local_database: bool = False
    is_member: bool = False
    has_horizon: bool = False
    has_s3: bool = False
    has_ovn: bool = False


@dataclass(frozen=True, kw_only=True)
class OldCloud:
    """A cloud without virtual IPs.

    Attributes:
        database_host: The controller with its own MariaDB, or else the first member of the Galera cluster.
        has_begun: An earlier run of the conversion was interrupted.
    """

    controller: str
    database_host: str
    has_local_database: bool
    has_begun: bool = False
    has_horizon: bool = False
    has_s3: bool = False
    has_ovn: bool = False


def read_old_host(task: Task) -> Result[OldHost]:
    """Read what this host has of a cloud without virtual IPs."""
    node = Node(task)
    facts = node.read(sh(_READ, SAVE, RECORD, PROXY_CONFIG, MARIADB_CONF, label="read the old cloud")).lines
    return node.result(OldHost(**dict.fromkeys(facts, True)))


def find_old_cloud(inventory: Inventory, states: Mapping[str, OldHost]) -> OldCloud | None:
    """Return the cloud of these hosts, or None if it has virtual IPs.

    Raises:
        RefusedError: The hosts do not have a cloud of this library, or the inventory does not describe it.
    """
    controllers = CONTROLLER.resolve(inventory)
    if any(states[name].has_proxy for name in controllers):
        return None
    if len(controllers) != 1:
        raise RefusedError("The conversion needs exactly one host of the role controller. Add more when it has ended.")
    (name,) = controllers
    controller = states[name]
    if not controller.has_cloud:
        raise RefusedError(f"{name} does not have a cloud that this library installed. For a new one, run site.deploy_cloud.")
    members = CLOUD_DB.resolve(inventory)
    if not (controller.has_local_database or members):
        raise RefusedError(f"{name} does not have the databases of the cloud. Declare its Galera cluster again.")
    new_members = [member for member in members if not states[member].is_member]
    if new_members and not controller.has_local_database:
        raise RefusedError(
            f"{new_members[0]} is not a member of the Galera cluster yet. Give it the role db after the conversion."
        )
    return OldCloud(
        controller=name,
        database_host=name if controller.has_local_database else members[0],
        has_local_database=controller.has_local_database,
        has_begun=controller.has_save,
        has_horizon=controller.has_horizon,
        has_s3=any(state.has_s3 for state in states.values()),
        has_ovn=controller.has_ovn,
    )
