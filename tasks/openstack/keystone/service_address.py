"""Find the address of a service from the hosts on which the service listens."""

from collections.abc import Mapping, Sequence
from ipaddress import ip_interface

from nornir_stack import RefusedError, Survey, UsageError, join_words
from nornir_stack.tasks.openstack.api.http_probe import BaseUrl, parse_base_url
from nornir_stack.tasks.openstack.service_probe import HostServices, ListeningService, reachable_addresses
from nornir_stack.value_parsers import as_address


def find_base_url(kind: str, old: str, hosts: Survey[HostServices], address: str) -> BaseUrl:
    """Return the URL at which clients reach a service.

    Args:
        kind: The type of the service.
        old: Its URL in the catalog. If a host has several addresses, the one in the same network is used.
        hosts: The services on all hosts.
        address: The service's address, if the operator named it.

    Raises:
        RefusedError: The service listens on no host, or on several without a load balancer.
    """
    if not kind:
        raise RefusedError("the type of this service is unknown")
    services = {host: [one for one in found.services if one.kind == kind] for host, found in hosts.items()}
    # A service behind a proxy for TLS also listens at the loopback address, without TLS.
    services = {
        host: sorted(several, key=lambda one: is_loopback(one.address)) for host, several in services.items() if several
    }
    if address:
        return _at_address(address, services, hosts)
    if not services:
        raise RefusedError(f"{kind} listens on none of these hosts: {', '.join(hosts) or 'no host answered'}. Start it")
    for host, several in services.items():
        found, service = hosts[host], several[0]
        if found.virtual_name and service.scheme == "https":  # clients check the certificate against the name
            return BaseUrl(service.scheme, found.virtual_name, service.port)
        if found.virtual_ip:
            return BaseUrl(service.scheme, found.virtual_ip, service.port)
    if len(services) > 1:
        raise RefusedError(f"{kind} listens on {join_words(services)}. Name the right address with address=")
    ((host, several),) = services.items()
    return _on_host(host, several[0], hosts[host], old)


def _at_address(address: str, services: Mapping[str, Sequence[ListeningService]], hosts: Survey[HostServices]) -> BaseUrl:
    for host, several in services.items():
        for one in several:
            own = {str(ip_interface(own).ip) for own in reachable_addresses(hosts[host], one)}
            if address in own | {hosts[host].virtual_ip}:
                return BaseUrl(one.scheme, address, one.port)
    found = ", ".join(f"{host} port {one.port}" for host, several in services.items() for one in several)
    raise RefusedError(f"the service does not listen on {address}, but on: {found or 'no host'}")


def _on_host(host: str, service: ListeningService, found: HostServices, old: str) -> BaseUrl:
    own = reachable_addresses(found, service)
    if not own:
        raise RefusedError(
            f"on {host} the service listens on {service.address}:{service.port}, which other hosts cannot reach."
            " Correct its bind_ip"
        )
    old_address = as_address(parse_base_url(old).host) if is_url(old) else None
    same_network = [each for each in own if old_address and old_address in ip_interface(each).network]
    return BaseUrl(service.scheme, str(ip_interface((same_network or own)[0]).ip), service.port)


def join_url(base: BaseUrl, path: str) -> str:
    return f"{base}/{path}" if path else str(base)


def is_url(text: str) -> bool:
    try:
        parse_base_url(text)
    except UsageError:
        return False
    return True


def is_loopback(host: str) -> bool:
    address = as_address(host)
    return address.is_loopback if address else host == "localhost"
