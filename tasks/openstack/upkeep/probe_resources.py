"""The steps of `site.probe`: create what a tenant would create, and delete it again."""

import os
import platform
import re
import time
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from functools import partial
from typing import Any

from nornir.core.task import Task

from nornir_stack import ApiError, ConnectError, Node, OpenStackClient, RefusedError, Run, TimedOutError, join_words
from nornir_stack.tasks.openstack.declared.cloud_host import CLOUD, describe_cloud_count
from nornir_stack.tasks.openstack.topology import Topology, get_topology

_PREFIX = "nornir-stack-probe"
# The time, the process and the computer of a run. Probes take no lock, so each must recognize the resources of a running one.
_NAME = re.compile(rf"{_PREFIX}-(\d{{1,12}})-([1-9]\d{{0,6}})-(.+)")
_LONGEST_RUN = 1800  # seconds
_WAIT_SECONDS = 120.0
_OBJECT = "probe"


@dataclass(frozen=True, kw_only=True)
class _Kind:
    """A kind of resource.

    Attributes:
        write: Creates one with a name, and raises an error unless it works.
        list: Lists the resources of the login's project that `write` may have created.
        delete: Gets the cloud, and one of these as `resource`.
    """

    name: str
    is_offered: Callable[[Topology], bool]
    write: Callable[[Node, str], None]
    list: Callable[[Any], Iterable[Any]]
    delete: Callable[..., object]


def _write_object(node: Node, name: str) -> None:
    def upload(cloud: Any) -> bytes:
        cloud.object_store.create_container(name)
        cloud.object_store.create_object(name, _OBJECT, data=name.encode())
        return bytes(cloud.object_store.download_object(_OBJECT, name))

    content = OpenStackClient(node).change("store an object", upload)
    if not node.dry_run and content != name.encode():
        raise RefusedError("Swift has returned other bytes than it got.")


def _delete_container(cloud: Any, resource: Any) -> None:
    cloud.object_store.delete_object(_OBJECT, container=resource.name)  # the container may not list it yet
    cloud.object_store.delete_container(resource.name)


def _write_volume(node: Node, name: str) -> None:
    client = OpenStackClient(node)
    volume = client.change("create a volume", lambda cloud: cloud.block_storage.create_volume(name=name, size=1))
    if node.dry_run:
        return
    read = partial(client.read, "the volume", lambda cloud: cloud.block_storage.get_volume(volume).status)
    status = node.wait_until("the volume exists", read, lambda status: status != "creating", timeout=_WAIT_SECONDS, check=False)
    if status != "available":
        raise RefusedError(f"Its status is '{status}'. Cinder may have no room. Run cinder.diagnose.")


def _delete_volume(cloud: Any, resource: Any) -> None:
    """Only `force` deletes a volume that hangs in `creating` or `deleting`."""
    cloud.block_storage.delete_volume(resource, force=resource.status not in {"available", "error"})


def _write_port(node: Node, name: str) -> None:
    def create(cloud: Any) -> None:
        network = cloud.network.create_network(name=name)
        cloud.network.create_port(name=name, network_id=network.id, security_group_ids=[])

    OpenStackClient(node).change("create a network with a port", create)


def _delete_network(cloud: Any, resource: Any) -> None:
    for port in cloud.network.ports(network_id=resource.id, name=resource.name):
        cloud.network.delete_port(port)
    cloud.network.delete_network(resource)


_KINDS = (
    _Kind(
        name="an object",
        is_offered=lambda topology: topology.has_swift,
        write=_write_object,
        list=lambda cloud: cloud.object_store.containers(prefix=_PREFIX),
        delete=_delete_container,
    ),
    _Kind(
        name="a volume",
        is_offered=lambda topology: topology.has_volumes,
        write=_write_volume,
        list=lambda cloud: cloud.block_storage.volumes(),
        delete=_delete_volume,
    ),
    _Kind(
        name="a port",
        is_offered=lambda topology: topology.runs_instances,
        write=_write_port,
        list=lambda cloud: cloud.network.networks(project_id=cloud.current_project_id),
        delete=_delete_network,
    ),
)


def probe_cloud(run: Run) -> None:
    """Try each kind of resource that the cloud offers."""
    if len(clouds := CLOUD.resolve(run.inventory)) != 1:
        run.refuse([describe_cloud_count(clouds)])
    kinds = [kind.name for kind in _KINDS if kind.is_offered(get_topology(run.inventory))]
    if not kinds:
        run.explain(["This cloud does not have objects, volumes or networks."])
        return
    run.stage("probe", [write_and_delete], CLOUD)
    run.conclude(f"The cloud has created and deleted {join_words(kinds)}.")


def write_and_delete(task: Task) -> None:
    """Create and delete a resource of each kind. A kind whose leftovers cannot be deleted gets no further ones.

    Raises:
        RefusedError: A kind has failed. The others were still tried.
    """
    node, topology = Node(task), get_topology(task.nornir.inventory)
    name = f"{_PREFIX}-{int(time.time())}-{os.getpid()}-{platform.node()}"
    problems = []
    for kind in _KINDS:
        if not kind.is_offered(topology):
            continue
        if problem := _attempt(partial(_remove_abandoned, node, kind), f"Cannot clean up before creating {kind.name}"):
            problems.append(problem)
            continue
        problems.append(_attempt(partial(kind.write, node, name), f"Cannot create {kind.name}"))
        if not node.dry_run:
            problems.append(_attempt(partial(_remove_abandoned, node, kind), f"Cannot delete {kind.name}"))
    if any(problems):
        raise RefusedError("\n".join(filter(None, problems)), run="site.status")


def _attempt(step: Callable[[], None], failure: str) -> str:
    try:
        step()
    except (ApiError, ConnectError, RefusedError, TimedOutError) as error:
        return f"{failure}: {error}"
    return ""


def _remove_abandoned(node: Node, kind: _Kind) -> None:
    client = OpenStackClient(node)

    def find(cloud: Any) -> list[Any]:
        return [resource for resource in kind.list(cloud) if is_abandoned(resource.name or "")]

    read = partial(client.read, "the resources of probes", find, ignore_pending=True)
    resources = read()
    for resource in resources:
        client.change(f"delete {kind.name} of {resource.name}", partial(kind.delete, resource=resource), idempotent=True)
    if resources and not node.dry_run:
        node.wait_until(f"{resources[0].name} is deleted", lambda: not read(), timeout=_WAIT_SECONDS)


def is_abandoned(name: str) -> bool:
    """Tell whether a resource is from a probe of this process, or from one that has ended."""
    match = _NAME.fullmatch(name)
    if not match:
        return False
    started, process, computer = int(match[1]), int(match[2]), match[3]
    if time.time() - started > _LONGEST_RUN:
        return True
    return computer == platform.node() and (process == os.getpid() or not _is_running(process))


def _is_running(process: int) -> bool:
    try:
        os.kill(process, 0)
    except ProcessLookupError:
        return False
    except PermissionError:  # that of another user
        return True
    return True
