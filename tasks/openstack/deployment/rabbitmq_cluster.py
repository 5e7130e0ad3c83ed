"""RabbitMQ as a cluster of the controllers. Its queues get a copy on each member."""

from __future__ import annotations

import json

from nornir.core.task import Task

from nornir_stack import Cluster, MemberState, Node, RefusedError, Result, Secret, read_script, sh
from nornir_stack.tasks.openstack.certificates import RABBITMQ_CERTIFICATE, write_service_certificate
from nornir_stack.tasks.openstack.topology import CONTROLLER, RABBITMQ_TLS_PORT, address_of, cloud_secret, derive_password
from nornir_stack.tasks.system.packages import packages
from nornir_stack.tasks.system.restart_if_stale import restart_if_stale
from nornir_stack.tasks.system.services import service

_UNIT = "rabbitmq-server.service"
_FOLDER = "/etc/rabbitmq/conf.d"
_CONFIG = f"{_FOLDER}/50-nornir-stack.conf"
_HEADER = "# Written by nornir_stack (openstack.deploy). Add your own options in another file of this folder.\n"
_COOKIE = "/var/lib/rabbitmq/.erlang.cookie"
_REPLACE_COOKIE = read_script("replace_cookie.sh")
_READ = read_script("read_rabbitmq.sh")
_READ_SECONDS = 180.0


def prepare_rabbitmq(task: Task) -> Result[None]:
    """Install and configure RabbitMQ. Start it only if it has been a member already.

    Raises:
        RefusedError: The host has a RabbitMQ of others, or another name than the one by which the members look for it.
    """
    node = Node(task)
    name = node.read("uname", "-n").text.partition(".")[0]
    if name != node.name:
        raise RefusedError(f"{node.name} calls itself {name}.", run=f"system.hostname to={node.name} --limit {node.name}")
    has_data = node.file_state(f"/var/lib/rabbitmq/mnesia/rabbit@{node.name}") is not None
    if has_data and node.file_state(_CONFIG) is None:
        raise RefusedError(
            f"{node.name}: /var/lib/rabbitmq has the data of another RabbitMQ. Use another host, or remove that one."
        )
    packages(task, present=("rabbitmq-server",), no_start=True)
    write_service_certificate(node, RABBITMQ_CERTIFICATE, group="rabbitmq")
    options = [
        "listeners.tcp = none",
        f"listeners.ssl.1 = {address_of(task.host)}:{RABBITMQ_TLS_PORT}",
        f"ssl_options.certfile = {RABBITMQ_CERTIFICATE}",
        f"ssl_options.keyfile = {RABBITMQ_CERTIFICATE}",
        "cluster_partition_handling = pause_minority",
        # Seconds until a silent member is given up. All members need the same value, so it cannot change while the cloud grows.
        "net_ticktime = 8",
    ]
    node.make_directory(_FOLDER)
    node.write_file(_CONFIG, _HEADER + "".join(f"{option}\n" for option in options), ignore_pending=True)
    if has_data:
        _replace_cookie(node)
        node.run_task(restart_if_stale, unit=_UNIT, files=[_CONFIG, RABBITMQ_CERTIFICATE])
    return node.result()


def _derive_cookie(task: Task) -> Secret:
    """Return the password with which the members log in to each other. It lets its owner run any code there."""
    return derive_password(cloud_secret(task.nornir.inventory), "erlang cookie")


def _replace_cookie(node: Node) -> None:
    cookie = _derive_cookie(node.task)
    if node.read_file(_COOKIE, ignore_pending=True) != cookie.reveal():
        node.change(sh(_REPLACE_COOKIE, _COOKIE, stdin=cookie), description="replace Erlang's cookie", idempotent=True)


def rabbitmq_state(task: Task) -> Result[MemberState]:
    """Show whether RabbitMQ has data on this host, and which members it sees running."""
    node = Node(task)
    read = sh(_READ, label="read the cluster of RabbitMQ")
    return node.result(parse_rabbitmq(node.read(read, timeout=_READ_SECONDS, ignore_pending=True).text))


def parse_rabbitmq(text: str) -> MemberState:
    """Parse the output of read_rabbitmq.sh: a line about data, then the JSON of `cluster_status` if the server answers."""
    data, _, answer = text.partition("\n")
    if not answer:
        return MemberState(has_data=data == "data", healthy=False)
    members = [name.partition("@")[2] for name in json.loads(answer)["running_nodes"]]
    return MemberState(has_data=True, healthy=bool(members), members=members)


def has_critical_queue(node: Node) -> bool:
    """Tell whether a queue would lose its majority without this member."""
    check = ("rabbitmq-queues", "--quiet", "check_if_node_is_quorum_critical")
    return not node.read(*check, exit_codes=None, timeout=_READ_SECONDS).ok


def bootstrap_rabbitmq(task: Task) -> Result[None]:
    """Start RabbitMQ for the first time."""
    node = Node(task)
    node.write_file(_COOKIE, _derive_cookie(task), mode="0400", owner="rabbitmq:rabbitmq", ignore_pending=True)
    node.run_task(service, unit=_UNIT, state="started", enabled=True)
    return node.result()


def join_rabbitmq(task: Task, *, seed: str) -> Result[None]:
    """Start RabbitMQ as a new member of the cluster of `seed`, and give it a copy of each queue."""
    node = Node(task)
    # A server reads these options only while it has no data.
    discovery = (
        "cluster_formation.peer_discovery_backend = classic_config\n"
        f"cluster_formation.classic_config.nodes.1 = rabbit@{seed}\n"
        f"cluster_formation.classic_config.nodes.2 = rabbit@{node.name}\n"
    )
    node.write_file(f"{_FOLDER}/51-nornir-stack-join.conf", _HEADER + discovery, ignore_pending=True)
    bootstrap_rabbitmq(task)
    node.change(
        "rabbitmq-queues", "--quiet", "grow", f"rabbit@{node.name}", "all", description="copy the queues", idempotent=True
    )
    return node.result()


RABBITMQ = Cluster("rabbitmq", CONTROLLER, observe=rabbitmq_state, bootstrap=bootstrap_rabbitmq, join=join_rabbitmq)
