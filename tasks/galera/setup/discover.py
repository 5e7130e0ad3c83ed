"""Find the members of a running Galera cluster that the inventory does not have."""

from dataclasses import dataclass
from ipaddress import IPv4Interface

from nornir.core.task import Task

from nornir_stack import DatabaseError, MySqlClient, Node, RefusedError, Result, sh

# Each server of a cluster has a connection with all others on this port of Galera's group communication.
_CONNECTIONS = sh(
    """ss -H -t -n state established '( sport = :4567 or dport = :4567 )' | sed 's/^/peer /'
ip -o -4 address show | sed 's/^.* inet /network /'
! pidof garbd >/dev/null || echo arbitrator""",
    label="list the connections of the cluster",
)
_VARIABLES = (
    "SHOW GLOBAL VARIABLES WHERE Variable_name IN ('version', 'wsrep_cluster_name', 'wsrep_node_name', 'wsrep_node_address')"
)


@dataclass(frozen=True)
class ClusterServer:
    """A server of a running cluster.

    Attributes:
        name: Its name in the cluster, or '' for an arbitrator.
        cluster_name: The name of the cluster, or '' for an arbitrator.
        address: Its address in the cluster, with the length of the network's prefix. None: it is unknown, because no other server runs.
        peers: The addresses of all other servers of the cluster.
    """

    name: str
    cluster_name: str
    address: IPv4Interface | None
    peers: tuple[str, ...]


def cluster_server(task: Task) -> Result[ClusterServer]:
    """Read the name of a running server, and the addresses of the others in its cluster.

    Raises:
        RefusedError: No MariaDB server with Galera answers.
    """
    node = Node(task)
    lines = [line.split() for line in node.read(_CONNECTIONS).lines]
    ends = [(_address(words[3]), _address(words[4])) for words in lines if words[0] == "peer"]
    found = {} if ["arbitrator"] in lines else _read_variables(node)
    own = found.get("wsrep_node_address", "").partition(":")[0] or next((mine for mine, _ in ends), "")
    networks = [IPv4Interface(words[1]) for words in lines if words[0] == "network"]
    return node.result(
        ClusterServer(
            name=found.get("wsrep_node_name", ""),
            cluster_name=found.get("wsrep_cluster_name", ""),
            address=next((each for each in networks if str(each.ip) == own), None),
            peers=tuple(sorted({peer for _, peer in ends} - {mine for mine, _ in ends})),
        )
    )


def _address(end: str) -> str:
    return end.rpartition(":")[0].strip("[]").removeprefix("::ffff:")


def _read_variables(node: Node) -> dict[str, str]:
    try:
        found = dict(MySqlClient(node).pairs(_VARIABLES))
    except DatabaseError as error:
        raise RefusedError(f"{node.name}: the database server does not answer ({error}). Start it first.") from None
    if "mariadb" not in found.get("version", "").lower() or "wsrep_cluster_name" not in found:
        raise RefusedError(f"{node.name}: {found.get('version')} is not a MariaDB server with Galera.")
    return found
