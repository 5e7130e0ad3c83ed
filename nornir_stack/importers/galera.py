"""Write an inventory of a running Galera cluster."""

from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import Any

from nornir.core.task import Task

from nornir_stack.errors import UsageError
from nornir_stack.execution.host_runner import survey
from nornir_stack.importers.temporary import open_temporary
from nornir_stack.inventory.writer import InventoryData, to_host_names
from nornir_stack.results.task_result import Result
from nornir_stack.selection.selectors import all_hosts, role
from nornir_stack.settings import merge_data
from nornir_stack.tasks.galera.adopt import missing_settings, read_running_config, split_shared
from nornir_stack.tasks.galera.setup.discover import ClusterServer, cluster_server

_ROUNDS = 3  # a setting can change the defaults of others
_NOTE = (
    "Databases, users and passwords are not declared, so they stay as they are. Declare those that this library should manage."
)


def read_cluster(login: str) -> InventoryData:
    """Read a running cluster, beginning with the member at `login`, such as `root@db1`. Nothing is changed.

    Raises:
        UsageError: A server of the cluster does not answer, or is not supported.
    """
    user, _, first = login.rpartition("@")
    defaults = {"username": user} if user else {}
    data = InventoryData(origin=f"the cluster of {first}", hosts={"first": {"hostname": first}}, groups={}, defaults=defaults)
    peers = _read(data, cluster_server)["first"].peers
    hosts = {f"server{number}": {"hostname": address} for number, address in enumerate((first, *peers))}
    data = with_names(replace(data, hosts=hosts), _read(replace(data, hosts=hosts), cluster_server))
    for _ in range(_ROUNDS):
        found = {host: missing_settings(one) for host, one in _read(data, read_running_config, role("db")).items()}
        if not any(found.values()):
            break
        shared, own = split_shared(found)
        groups = merge_data(data.groups, {"db": {"data": {"galera": shared}}})
        data = replace(
            data, groups=groups, hosts=merge_data(data.hosts, {host: {"data": {"galera": each}} for host, each in own.items()})
        )
    return replace(data, first_check="galera.adopt", notes=(_NOTE,))


def with_names(data: InventoryData, servers: Mapping[str, ClusterServer]) -> InventoryData:
    """Give the hosts their names in the cluster, their roles and their network."""
    names = to_host_names(server.name or f"arbitrator{number}" for number, server in enumerate(servers.values()))
    hosts: dict[str, Any] = {}
    for (host, server), name in zip(servers.items(), names.values(), strict=True):
        entry = {**data.hosts[host], "groups": ["db" if server.name else "arbitrator"]}
        address = str(server.address.ip) if server.name and server.address else entry["hostname"]
        hosts[name] = entry if address == entry["hostname"] else {**entry, "data": {"galera": {"address": address}}}
    first = next(server for server in servers.values() if server.name)
    groups: dict[str, Any] = {"db": {"data": {"galera": {"cluster_name": first.cluster_name}}}}
    groups |= {"arbitrator": {}} if any(not server.name for server in servers.values()) else {}
    networks = {"data": {"networks": {"data": {"cidr": str(first.address.network)}}}} if first.address else {}
    return replace(data, hosts=dict(sorted(hosts.items())), groups=groups, defaults={**data.defaults, **networks})


def _read(data: InventoryData, task: Callable[[Task], Result[Any]], hosts: Any = all_hosts) -> dict[str, Any]:
    """Return the answer of each host. Raise UsageError if one does not answer: its settings would be unknown."""
    with open_temporary(data) as nr:
        found = survey(nr, task, hosts)
        if found.missing:
            reasons = [f"{nr.inventory.hosts[host].hostname}: {why}" for host, why in found.missing.items()]
            raise UsageError("Cannot read all servers of the cluster:\n" + "\n".join(reasons))
        return dict(found.items())
