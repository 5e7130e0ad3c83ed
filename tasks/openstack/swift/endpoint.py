"""`swift.fix_endpoint`: let Swift's proxies use Keystone, and correct Swift's endpoints in the catalog."""

from collections.abc import Sequence
from functools import partial

from nornir_stack import BoundTask, Check, OpenStackClient, RefusedError, Run, Survey, bind, chain, hosts
from nornir_stack.tasks.openstack.declared.cloud_host import CLOUD
from nornir_stack.tasks.openstack.keystone.catalog import Catalog
from nornir_stack.tasks.openstack.keystone.catalog import catalog as read_catalog
from nornir_stack.tasks.openstack.keystone.endpoint_check import endpoint_urls
from nornir_stack.tasks.openstack.keystone.endpoints import EndpointSelection, find_keystone_urls, probe_endpoints, single_cloud
from nornir_stack.tasks.openstack.service_probe import SERVICE_HOSTS, HostServices, service_status
from nornir_stack.tasks.openstack.swift.proxy import proxy_keystone, proxy_status
from nornir_stack.tasks.openstack.swift.stat import account_problems, account_status

_TYPES = ("object-store", "s3")
_TIMEOUT = 90.0


@chain("swift.fix_endpoint", hosts=CLOUD, needs=[OpenStackClient])
def fix_endpoint(run: Run, *, region: str = "", address: str = "", lost: Sequence[str] = ()) -> None:
    """Make Swift usable: configure its proxies for Keystone, and correct its endpoints.

    Swift's proxies get today's options for Keystone. Then the endpoints of Swift and S3 are set to a URL at which a proxy answers.
    At the end the chain requests the account, as `swift stat` does.

    Args:
        region: Needed if the catalog has several regions.
        address: The address of the proxy, if there are several proxies and no load balancer.
        lost: Hosts that are lost and need not answer.
    """
    cloud, catalog = single_cloud(run.read(read_catalog, CLOUD))
    if not any(each.type == "object-store" for each in catalog.services):
        raise RefusedError("The catalog does not have Swift (type 'object-store'). Install Swift, and register it.")
    keystone, public = probe_keystone(run, catalog, region, lost)
    configure_proxies(run, bind(proxy_keystone, keystone=keystone, public=public))
    probe_endpoints(run, cloud, catalog, EndpointSelection(_TYPES, region, address, tuple(lost), fix=True))
    is_usable = Check(account_status, account_problems, hosts(cloud), timeout=30)
    run.stage("account", [account_status], hosts(cloud), after=is_usable)


def probe_keystone(run: Run, catalog: Catalog, region: str, lost: Sequence[str]) -> tuple[str, str]:
    """Request Keystone's endpoints from all hosts. Return its URL for services, and its URL for users.

    Raises:
        RefusedError: Keystone does not answer, or a host that is not lost did not answer.
    """
    urls = endpoint_urls(catalog, ("identity",), region)
    answers = run.read(bind(service_status, places=urls), SERVICE_HOSTS, name="keystone", allow_missing=True)
    return find_keystone_urls(catalog, answers, region, lost)


def configure_proxies(run: Run, task: BoundTask) -> None:
    """Run a task on one proxy after the other. Each must answer again before the next one starts."""
    proxies = run.read(proxy_status, SERVICE_HOSTS, name="proxies")
    run.refuse(proxies.unreachable_problems())
    ports = {host: proxy.port for host, proxy in proxies.items() if proxy}
    if not ports:
        raise RefusedError(f"Swift's proxy is not enabled on any of {', '.join(proxies)}. Install it, or enable its service.")
    for host, port in ports.items():
        probe = bind(service_status, ports=[port])
        answers = Check(probe, partial(proxy_problems, port=port), hosts(host), timeout=_TIMEOUT)
        run.stage(f"proxy on {host}", [task], hosts(host), after=answers)


def proxy_problems(found: Survey[HostServices], *, port: int) -> list[str]:
    """Return the hosts on which no Swift proxy answers on this port."""
    return found.missing_problems() + [
        f"{host}: Swift's proxy does not answer on port {port}"
        for host, services in found.items()
        if not any((one.kind, one.port) == ("object-store", port) for one in services.services)
    ]
