"""Find out which services of the cloud listen on a host, and which URLs answer from there."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from ipaddress import ip_interface

from nornir.core.task import Task

from nornir_stack import Node, Result, Survey, parses_arguments, role, settings_of, sh
from nornir_stack.tasks.loadbalancer.door import LoadBalancer
from nornir_stack.tasks.openstack.api.http_probe import BaseUrl, ProbeResult, http_get, probe_service
from nornir_stack.tasks.openstack.declared.cloud_host import CLOUD_BALANCERS
from nornir_stack.tasks.openstack.services.common_options import API_GATEWAY

SERVICE_HOSTS = role("controller") | role("storage") | role("network") | role("compute") | CLOUD_BALANCERS
# Default ports (OpenStack's install guide, "Firewalls and default ports").
PORTS = {
    5000: "identity",
    8004: "orchestration",
    8041: "metric",
    8080: "object-store",
    8774: "compute",
    8776: "volume",
    8778: "placement",
    9292: "image",
    9696: "network",
    9876: "load-balancer",
}
_LISTENERS_AND_ADDRESSES = "ss -H -l -t -n; echo ----; ip -o address show up scope global"
_ALL_ADDRESSES = frozenset({"*", "0.0.0.0", "::", "::ffff:0.0.0.0"})  # noqa: S104  compared, not bound


@dataclass(frozen=True)
class ListeningService:
    """A service that listens on a host. An empty address means all addresses of the host."""

    kind: str
    address: str
    port: int
    scheme: str = "http"


@dataclass(frozen=True)
class HostServices:
    """Services on a host, and answers that the host gets.

    Attributes:
        addresses: The host's addresses with their prefix.
        services: Services that listen on the host.
        answers: URL, such as `http://10.0.0.11:8080`, to its answer.
        virtual_ip: The virtual IP of a load balancer. Empty on other hosts.
        virtual_name: The DNS name of that virtual IP, if it has one.
    """

    addresses: tuple[str, ...] = ()
    services: tuple[ListeningService, ...] = ()
    answers: Mapping[str, ProbeResult] = field(default_factory=dict)
    virtual_ip: str = ""
    virtual_name: str = ""

    @property
    def own_kinds(self) -> set[str]:
        """The services that the host runs itself. At its virtual IP, any host may answer."""
        return {service.kind for service in self.services if not (self.virtual_ip and service.address == self.virtual_ip)}


@parses_arguments
def service_status(
    task: Task, *, places: Sequence[str] = (), ports: Sequence[int] = (), kinds: Sequence[str] = ()
) -> Result[HostServices]:
    """List the OpenStack services that listen on this host, and request URLs from this host.

    Args:
        task: Nornir's task.
        places: URLs to request.
        ports: Ports to check besides the default ports.
        kinds: Check only the default ports of these services, such as `identity`. Another one that hangs then causes no delay.
    """
    node = Node(task)
    script = sh(_LISTENERS_AND_ADDRESSES, label="list listeners and addresses")
    listeners, _, addresses = node.read(script).stdout.partition("----\n")
    checked = {*ports, *(port for port, kind in PORTS.items() if kind in kinds or not kinds)}
    services = [
        service
        for address, port in parse_listeners(listeners)
        if port in checked and address != API_GATEWAY and (service := _identify(node, address, port))
    ]
    virtual_ip = virtual_name = ""
    if node.host.has_parent_group("loadbalancer"):
        balancer = settings_of(node.host, LoadBalancer)
        virtual_ip, virtual_name = str(balancer.virtual_address), balancer.name or ""
    return node.result(
        HostServices(
            addresses=tuple(line.split()[3] for line in addresses.splitlines()),
            services=tuple(dict.fromkeys(services)),
            answers={url: probe_service(node, url) for url in places},
            virtual_ip=virtual_ip,
            virtual_name=virtual_name,
        )
    )


def parse_listeners(text: str) -> tuple[tuple[str, int], ...]:
    """Parse `ss -H -l -t -n` to addresses and ports. An empty address means all addresses."""
    found = []
    for line in text.splitlines():
        address, _, port = line.split()[3].rpartition(":")
        address = address.strip("[]").partition("%")[0]  # 127.0.0.53%lo
        found.append(("" if address in _ALL_ADDRESSES else address.removeprefix("::ffff:"), int(port)))
    return tuple(dict.fromkeys(found))


def _identify(node: Node, address: str, port: int) -> ListeningService | None:
    for scheme in ("http", "https"):
        kind = http_get(node, BaseUrl(scheme, address or "127.0.0.1", port)).kind
        if kind:
            return ListeningService(kind, address, port, scheme)
    return None


def services_not_answering(hosts: Survey[HostServices], *, kinds: Sequence[str]) -> list[str]:
    """Return a problem for each of these services that does not answer on a host."""
    problems = hosts.missing_problems()
    for host, found in hosts.items():
        answering = found.own_kinds
        problems += [f"{host}: {kind} does not answer yet" for kind in kinds if kind not in answering]
    return problems


def reachable_addresses(host: HostServices, service: ListeningService) -> tuple[str, ...]:
    """Return the addresses, with their prefix, at which other hosts reach a service of this host."""
    if not service.address:
        return host.addresses
    return tuple(own for own in host.addresses if str(ip_interface(own).ip) == service.address)
