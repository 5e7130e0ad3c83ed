"""Settings of Octavia, the cloud's own load balancers: the key `octavia` of the host with the role `cloud`."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Annotated, ClassVar, Literal

from pydantic import Field, Strict

from nornir_stack.settings import Address, Port, Text, WholeSeconds

Weight = Annotated[int, Strict(), Field(ge=0, le=256)]  # 0: no new connections


@dataclass(frozen=True, kw_only=True)
class LoadBalancer:
    """A load balancer of a project, with one TCP listener and its members."""

    project: Text
    subnet: Text | None = None  # of the project; by default the subnet with the project's name
    vip: Address | None = None  # by default any address of the subnet
    floating_ip_network: Text | None = None  # the provider network of its floating IP
    port: Port = 3306
    # OVN supports SOURCE_IP_PORT only.
    algorithm: Literal["ROUND_ROBIN", "LEAST_CONNECTIONS", "SOURCE_IP", "SOURCE_IP_PORT"] = "ROUND_ROBIN"
    members: Mapping[Address, Weight]
    delay: WholeSeconds = 5  # seconds between two health checks, which open a TCP connection
    timeout: WholeSeconds = 3  # seconds for the answer to a health check
    retries: Annotated[int, Strict(), Field(ge=1, le=10)] = 3  # failed checks until a member gets no connections

    def __post_init__(self) -> None:
        if not self.members:
            raise ValueError("members: a load balancer needs at least one member")
        if self.vip in self.members:
            raise ValueError(f"members: {self.vip} is the address of the load balancer itself")
        if self.timeout >= self.delay:
            raise ValueError(f"timeout: {self.timeout} s is not less than the delay of {self.delay} s between health checks")
        if not any(self.members.values()):
            raise ValueError("members: all have the weight 0, so no member gets connections")


@dataclass(frozen=True, kw_only=True)
class OctaviaSettings:
    """Load balancers by name."""

    key: ClassVar[str] = "octavia"

    load_balancers: Mapping[Text, LoadBalancer] = field(default_factory=dict)
