"""RabbitMQ as a cluster of the controllers. Its queues get a copy on each member."""

import json
from collections.abc import Sequence

from nornir.core.task import Task

from nornir_stack import (
    Cluster,
    MemberState,
    Node,
    RefusedError,
    Result,
    Secret,
    find_text,
    observe,
    read_script,
    sh,
    write_own_file,
)
from nornir_stack.tasks import system
from nornir_stack.tasks.openstack.hosts.restart_in_turn import MemberUnit, start_member
from nornir_stack.tasks.openstack.security.install_certificates import (
    ERLANG_AUTHORITY,
    ERLANG_CERTIFICATE,
    RABBITMQ_CERTIFICATE,
    write_rabbitmq_certificates,
)
from nornir_stack.tasks.openstack.services.topology_values import RABBITMQ_TLS_PORT, derive_password
from nornir_stack.tasks.openstack.topology import CONTROLLER, address_of, cloud_secret
from nornir_stack.text import short_name

_FOLDER = "/etc/rabbitmq/conf.d"
_CONFIG = f"{_FOLDER}/50-nornir-stack.conf"
_HEADER = "# Written by nornir_stack (openstack.deploy). Add your own options in another file of this folder.\n"
_ENVIRONMENT = "/etc/rabbitmq/rabbitmq-env.conf"
_ERLANG_TLS = "/etc/rabbitmq/nornir-stack-erlang-tls.config"
_ERLANG_RESOLVER, _ERLANG_HOSTS = "/etc/rabbitmq/nornir-stack-inetrc", "/etc/rabbitmq/nornir-stack-hosts"
_COOKIE = "/var/lib/rabbitmq/.erlang.cookie"
_REPLACE_COOKIE = read_script("replace_cookie.sh")
_READ = read_script("read_rabbitmq.sh")
_READ_SECONDS = 180.0
RABBITMQ_UNIT = MemberUnit(
    "rabbitmq-server.service", (_CONFIG, _ENVIRONMENT, RABBITMQ_CERTIFICATE, ERLANG_CERTIFICATE, ERLANG_AUTHORITY)
)


def member_name(host: str) -> str:
    """Return the name that RabbitMQ has on a host."""
    return f"rabbit@{short_name(host)}"


def require_distinct_members(controllers: Sequence[str]) -> None:
    """Raise RefusedError if two controllers would have one name in RabbitMQ."""
    if len({member_name(name) for name in controllers}) < len(controllers):
        raise RefusedError(f"{', '.join(controllers)}: RabbitMQ needs names that differ before the first dot. Rename a host.")


def prepare_rabbitmq(task: Task) -> None:
    """Install and configure RabbitMQ. Start it only if it has been a member already.

    Raises:
        RefusedError: The host has a RabbitMQ of others, or another name than the one by which the members look for it.
    """
    node = Node(task)
    require_distinct_members(CONTROLLER.resolve(task.nornir.inventory))
    name = node.read("uname", "-n").text
    if member_name(name) != member_name(node.name):
        raise RefusedError(f"{node.name} calls itself {name}.", run=f"system.hostname to={node.name} --limit {node.name}")
    has_data = node.file_state(f"/var/lib/rabbitmq/mnesia/{member_name(node.name)}") is not None
    if has_data and node.file_state(_CONFIG) is None:
        raise RefusedError(
            f"{node.name}: /var/lib/rabbitmq has the data of another RabbitMQ. Use another host, or remove that one."
        )
    system.packages(task, present=("rabbitmq-server",), no_start=True)
    if has_data:  # first, while rabbitmqctl has the options with which the server has started
        _replace_cookie(node)
    write_rabbitmq_certificates(node)
    _encrypt_cluster_traffic(node)
    _name_members(node)
    node.edit_lines(_ENVIRONMENT, with_erlang_options, ignore_pending=True)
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
    write_own_file(node, _CONFIG, _HEADER + "".join(f"{option}\n" for option in options))
    if has_data:
        start_member(node, RABBITMQ_UNIT)


def _encrypt_cluster_traffic(node: Node) -> None:
    """Let the members and rabbitmqctl use TLS (RabbitMQ's guide "Securing Cluster (Inter-node) and CLI Tool Communication")."""
    common = f'{{certfile, "{ERLANG_CERTIFICATE}"}}, {{cacertfile, "{ERLANG_AUTHORITY}"}}, {{verify, verify_peer}}'
    text = f"[{{server, [{common}, {{fail_if_no_peer_cert, true}}]}},\n {{client, [{common}]}}].\n"
    write_own_file(node, _ERLANG_TLS, f"% Written by nornir_stack (openstack.deploy).\n{text}", mode="0644")


def _name_members(node: Node) -> None:
    """Let Erlang find the members at the addresses of their services. /etc/hosts has those for SSH, which may end at a hypervisor.

    Erlang reads the file of hosts again when it changes (ERTS User's Guide, "Inet Configuration"), so growth needs no restart.
    """
    inventory = node.task.nornir.inventory
    members = [f"{address_of(inventory.hosts[name])} {short_name(name)}\n" for name in CONTROLLER.resolve(inventory)]
    write_own_file(node, _ERLANG_HOSTS, "".join(members), mode="0644")
    resolver = f'{{hosts_file, "{_ERLANG_HOSTS}"}}.\n{{lookup, [file, native]}}.\n'
    write_own_file(node, _ERLANG_RESOLVER, resolver, mode="0644")


def with_erlang_options(lines: list[str]) -> list[str]:
    """Return the lines of rabbitmq-env.conf, with our options for Erlang after those of the operator."""
    arguments = f"-proto_dist inet_tls -ssl_dist_optfile {_ERLANG_TLS}"
    own = [f'{name}="${name} {arguments}"' for name in ("SERVER_ADDITIONAL_ERL_ARGS", "CTL_ERL_ARGS")]
    own.append(f"export ERL_INETRC={_ERLANG_RESOLVER}")
    return [*(line for line in lines if line not in own), *own]


def _derive_cookie(task: Task) -> Secret:
    """Return the password with which the members log in to each other. It lets its owner run any code there."""
    return derive_password(cloud_secret(task.nornir.inventory), "erlang cookie")


def _replace_cookie(node: Node) -> None:
    cookie = _derive_cookie(node.task)
    if find_text(node, _COOKIE) != cookie.reveal():
        node.change(sh(_REPLACE_COOKIE, _COOKIE, stdin=cookie), description="replace Erlang's cookie", idempotent=True)


def rabbitmq_state(task: Task) -> Result[MemberState]:
    """Show whether RabbitMQ has data on this host, and which members it sees running."""
    node = Node(task)
    read = sh(_READ, label="read the cluster of RabbitMQ")
    text = observe(node, read, timeout=_READ_SECONDS).text
    return node.result(parse_rabbitmq(text, CONTROLLER.resolve(task.nornir.inventory)))


def parse_rabbitmq(text: str, controllers: Sequence[str] = ()) -> MemberState:
    """Parse the output of read_rabbitmq.sh: a line about data, then the JSON of `cluster_status` if the server answers."""
    data, _, answer = text.partition("\n")
    if not answer:
        return MemberState(has_data=data == "data", healthy=False)
    hosts = {member_name(host): host for host in controllers}
    status = json.loads(answer)
    members = [hosts.get(name, name.partition("@")[2]) for name in status["running_nodes"]]
    alarms = [f"{alarm['node']} lacks {alarm.get('resource', 'file descriptors')}" for alarm in status.get("alarms", ())]
    problem = f"RabbitMQ blocks all publishers: {', '.join(alarms)}" if alarms else ""
    return MemberState(has_data=True, healthy=bool(members), members=members, problem=problem)


def has_critical_queue(node: Node) -> bool:
    """Tell whether a queue would lose its majority without this member."""
    check = ("rabbitmq-queues", "--quiet", "check_if_node_is_quorum_critical")
    return not node.read(*check, exit_codes=None, timeout=_READ_SECONDS).ok


def bootstrap_rabbitmq(task: Task) -> None:
    """Start RabbitMQ for the first time."""
    node = Node(task)
    write_own_file(node, _COOKIE, _derive_cookie(task), mode="0400", owner="rabbitmq:rabbitmq")
    node.run_task(system.service, unit=RABBITMQ_UNIT.name, state="started", enabled=True)


def join_rabbitmq(task: Task, *, seed: str) -> None:
    """Start RabbitMQ as a new member of the cluster of `seed`, and give it a copy of each queue."""
    node = Node(task)
    # A server reads these options only while it has no data.
    discovery = (
        "cluster_formation.peer_discovery_backend = classic_config\n"
        f"cluster_formation.classic_config.nodes.1 = {member_name(seed)}\n"
        f"cluster_formation.classic_config.nodes.2 = {member_name(node.name)}\n"
    )
    write_own_file(node, f"{_FOLDER}/51-nornir-stack-join.conf", _HEADER + discovery)
    bootstrap_rabbitmq(task)
    node.change(
        "rabbitmq-queues", "--quiet", "grow", member_name(node.name), "all", description="copy the queues", idempotent=True
    )


def forget_rabbitmq_member(task: Task, *, member: str) -> None:
    """Remove a member that has lost its data from the cluster and from its queues. RabbitMQ refuses that if the member runs."""
    node = Node(task)
    status = observe(node, sh(_READ, label="read the cluster of RabbitMQ"), timeout=_READ_SECONDS).text
    name = member_name(member)
    answer = status.partition("\n")[2]
    if not (answer or node.dry_run):
        raise RefusedError(f"{node.name}: RabbitMQ does not tell whether {member} is still a member. Run the command again.")
    if name in json.loads(answer or "{}").get("disk_nodes", ()):
        node.change("rabbitmqctl", "--quiet", "forget_cluster_node", name, description=f"forget the lost member {member}")


RABBITMQ = Cluster(
    "rabbitmq",
    CONTROLLER,
    observe=rabbitmq_state,
    bootstrap=bootstrap_rabbitmq,
    join=join_rabbitmq,
    forget=forget_rabbitmq_member,
    guards_hosts=False,
)
