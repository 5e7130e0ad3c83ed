"""Request an account in object storage through each endpoint, as `swift stat` does."""

from dataclasses import dataclass
from typing import Any

from nornir.core.task import Task

from nornir_stack import ApiError, AuthenticationError, ConnectError, Node, OpenStackClient, Result, Survey


@dataclass(frozen=True)
class AccountStatus:
    """Swift's answer about the account. `why` is the reason for a missing answer, `size` is in bytes."""

    interface: str
    containers: int = 0
    objects: int = 0
    size: int = 0
    reachable: bool = True
    why: str = ""


def account_status(task: Task) -> Result[tuple[AccountStatus, ...]]:
    """Request the account through the public and the internal endpoint, with a new token and a new catalog."""
    node = Node(task)
    cloud = OpenStackClient(node)
    cloud.renew()
    return node.result(tuple(_read_account(cloud, interface) for interface in ("public", "internal")))


def account_problems(clouds: Survey[tuple[AccountStatus, ...]]) -> list[str]:
    """Return the endpoints that do not show the account. This machine need not reach the internal endpoint."""
    return clouds.missing_problems() + [
        f"{host}: swift stat fails through the {one.interface} endpoint: {one.why}"
        for host, accounts in clouds.items()
        for one in accounts
        if one.why and (one.reachable or one.interface == "public")
    ]


def _read_account(cloud: OpenStackClient, interface: str) -> AccountStatus:
    def read(c: Any) -> Any:
        endpoint = {"service_type": "object-store", "interface": interface, "region_name": c.config.get_region_name()}
        return c.session.head("", endpoint_filter=endpoint).headers

    try:
        headers = cloud.read(f"the account through the {interface} endpoint", read)
    except AuthenticationError as error:
        return AccountStatus(interface, why=f"Swift rejected the token ({error}). Check the proxy's login to Keystone.")
    except ConnectError as error:
        return AccountStatus(interface, reachable=False, why=str(error))
    except ApiError as error:
        return AccountStatus(interface, why=str(error))
    containers, objects, size = (
        int(headers.get(f"X-Account-{name}", 0)) for name in ("Container-Count", "Object-Count", "Bytes-Used")
    )
    return AccountStatus(interface, containers, objects, size)
