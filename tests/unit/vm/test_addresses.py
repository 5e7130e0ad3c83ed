"""The addresses and gateways of a VM."""

from nornir.core.inventory import Defaults, Host

from nornir_stack import settings_of
from nornir_stack.tasks.vm.guest.addresses import nics_of
from nornir_stack.tasks.vm.settings import VmSettings

KEY = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIFxCyS7oTl9v6Yc6iZ7i9p0V0k1N6k0uDq7oU9m2bJ5s ops"


def test_each_ip_version_has_one_default_route() -> None:
    """An IPv4 gateway does not take the place of the IPv6 gateway. Later networks of the same version have none."""
    prefixes = {"a": "10.0.1.", "b": "10.0.2.", "c": "fd00:1::", "d": "fd00:2::"}
    networks = {name: {"cidr": f"{one}0/{64 if ':' in one else 24}", "gateway": f"{one}1"} for name, one in prefixes.items()}
    defaults = Defaults(data={"networks": networks})
    hypervisor = Host("host1", data={"hypervisor": {"networks": {name: {} for name in prefixes}}}, defaults=defaults)
    addresses = {name: f"{one}5" for name, one in prefixes.items()}
    vm = {"hypervisor": "host1", "image": "debian", "networks": addresses, "authorized_keys": [KEY]}
    host = Host("vm1", data={"vm": vm}, defaults=defaults)
    nics = nics_of(host, settings_of(host, VmSettings), hypervisor)
    assert [nic.gateway for nic in nics] == ["10.0.1.1", "", "fd00:1::1", ""]
