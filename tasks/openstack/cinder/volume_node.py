"""Cinder on the hosts that export a volume group, and the state of Cinder's services."""

from collections.abc import Collection, Sequence
from typing import Any, Literal

from nornir.core.task import Task

from nornir_stack import Node, RefusedError, Result, Survey, observe, settings_of, write_own_file
from nornir_stack.tasks import system
from nornir_stack.tasks.openstack.api.lookups import read_cloud
from nornir_stack.tasks.openstack.cinder.iscsi_initiator import initiator
from nornir_stack.tasks.openstack.config.apply import edit_config
from nornir_stack.tasks.openstack.config.host_name import with_host_name
from nornir_stack.tasks.openstack.hosts.keep_running import keep_running
from nornir_stack.tasks.openstack.hosts.systems import require_debian_13
from nornir_stack.tasks.openstack.services import cinder
from nornir_stack.tasks.openstack.settings import CinderSettings
from nornir_stack.tasks.openstack.topology import address_of, get_topology

ServiceState = Literal["up", "down", "starting"]
CinderServices = tuple[tuple[str, str, ServiceState], ...]  # host, program and state
SCHEDULER, VOLUME = "cinder-scheduler", "cinder-volume"
_PROBLEMS: dict[ServiceState | None, str] = {
    None: "never reported to Cinder",
    "down": "no longer reports to Cinder",
    "starting": "does not report its capacity yet",
}
# Debian's package has this file. With a second file of the same content, tgt would complain at each start.
TGT_CONFIG = "/etc/tgt/conf.d/cinder_tgt.conf"
# tgt forgets its targets when it stops. Cinder writes each target to a file here (Cinder's manual, "Install and configure a
# storage node").
_INCLUDE = "include /var/lib/cinder/volumes/*\n"


def volume_node(task: Task) -> Result[None]:
    """Install Cinder's volume service on a host, for the volume group in `cinder: volume_group`.

    If the cloud has Swift, the host also gets the service for backups.

    Raises:
        RefusedError: The host does not have the volume group.
    """
    node = Node(task)
    settings, topology = settings_of(task.host, CinderSettings), get_topology(task.nornir.inventory)
    if settings.volume_group is None:
        return node.skipped("cinder: volume_group is not declared")
    require_debian_13(node)
    system.packages(task, present=cinder.VOLUME_PACKAGES)
    if settings.backend == "lvm":
        _require_volume_group(node, settings.volume_group)
        write_own_file(node, TGT_CONFIG, _INCLUDE)
        node.run_task(system.restart_if_stale, unit="tgt.service", files=[TGT_CONFIG])
    configuration = cinder.volume_configuration(topology, address_of(task.host), settings)
    for path, sections in with_host_name(node, configuration).items():
        edit_config(node, path, sections)
    keep_running(node, VOLUME, list(configuration))
    if settings.backend == "lvm" and topology.has_backups:
        # cinder-backup reads a volume by iSCSI, even on the host that has the volume.
        node.run_task(system.packages, present=(cinder.BACKUP, "open-iscsi"), no_start=True)
        node.run_task(initiator)
        keep_running(node, cinder.BACKUP, list(configuration))
    return node.result()


def _require_volume_group(node: Node, group: str) -> None:
    existing = observe(node, "vgs", "--noheadings", "-o", "vg_name").stdout.split()
    if group not in existing:
        raise RefusedError(
            f"{node.name}: the volume group {group} does not exist. Existing groups: {', '.join(existing) or 'none'}."
            " Create the group with storage.volume_group."
        )


def service_status(task: Task) -> Result[CinderServices]:
    """List Cinder's services with their host and state, as Cinder's API reports them.

    A volume service is `starting` until the scheduler knows its capacity. The service registers first and reports for a minute.
    Then it sets up its driver, and does not report until the driver is ready.
    """
    node = Node(task)
    return node.result(read_cloud(node, "Cinder's services", _list_services))


def _list_services(cloud: Any) -> CinderServices:
    storage = cloud.block_storage
    ready = {str(pool.name).partition("#")[0] for pool in storage.backend_pools()}
    return tuple((str(service.host), str(service.binary), _state_of(service, ready)) for service in storage.services())


def _state_of(service: Any, ready: Collection[str]) -> ServiceState:
    if service.state != "up":
        return "down"
    return "up" if service.binary != VOLUME or service.host in ready else "starting"


def volume_service_problems(
    survey: Survey[CinderServices], *, nodes: Sequence[str], backend: str = cinder.BACKEND
) -> list[str]:
    """Return a problem if no scheduler is running, and for each of these hosts whose volume service is not ready."""
    problems = survey.missing_problems()
    for services in survey.values():
        states = {(host, binary): state for host, binary, state in services}
        if not any(binary == SCHEDULER and state == "up" for _, binary, state in services):
            problems.append(f"No {SCHEDULER} is running. Read its log on the controller: /var/log/cinder/{SCHEDULER}.log")
        for node in nodes:
            state = states.get((f"{node}@{backend}", VOLUME))
            if state != "up":
                problems.append(f"{node}: {VOLUME} {_PROBLEMS[state]}. Read /var/log/cinder/{VOLUME}.log there.")
    return problems
