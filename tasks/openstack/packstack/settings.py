"""Settings of packstack: the key `packstack` of the host of the role `controller`."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from typing import ClassVar, Literal

from nornir.core.inventory import Host, Inventory

from nornir_stack import NornirStackError, UsageError, settings_of
from nornir_stack.settings import AbsolutePath, Device, SettingsProblem, Text, data_layers, join_path, raw_settings
from nornir_stack.tasks.openstack.packstack.parameters import Answer, answer_problem
from nornir_stack.tasks.openstack.settings import OpenStackSettings
from nornir_stack.tasks.openstack.topology import CLOUD_CEPH, CONTROLLER, get_virtual_ips

Service = Literal[
    "aodh",
    "ceilometer",
    "cinder",
    "client",
    "glance",
    "heat",
    "horizon",
    "ironic",
    "magnum",
    "manila",
    "neutron",
    "nova",
    "swift",
    "trove",
]


@dataclass(frozen=True, kw_only=True)
class PackstackSettings:
    """How packstack installs the declared cloud."""

    key: ClassVar[str] = "packstack"

    version: Literal["26.0.0"] = "26.0.0"
    # Cinder and Swift depend on the settings of the storage host.
    services: tuple[Service, ...] = ("glance", "nova", "neutron", "horizon", "client")
    tunnel_nic: Device | None = None  # the NIC for traffic between instances; must have the same name on all hosts
    program: AbsolutePath = "/usr/bin/packstack"
    answers: Mapping[Text, Answer] = field(default_factory=dict)  # packstack's parameters; they override all others

    @staticmethod
    def check(mine: Mapping[str, PackstackSettings], inventory: Inventory) -> Iterator[SettingsProblem]:
        """Check that this release of packstack accepts the answers, and can install the declared cloud."""
        for host, own in mine.items():
            for name, value in own.answers.items():
                if problem := answer_problem(own.version, name, value):
                    yield SettingsProblem(host, join_path("answers", name), problem)
            if own.answers.get("CONFIG_NEUTRON_L2_AGENT") == "ovn":
                text = "the other answers are those for openvswitch. Remove this one"
                yield SettingsProblem(host, "answers.CONFIG_NEUTRON_L2_AGENT", text)
            # Only warnings, because the other commands also work with a cloud that packstack installed in the past.
            for text in _installation_problems(inventory, host):
                yield SettingsProblem(host, "version", text, warning=True)


def _installation_problems(inventory: Inventory, host: str) -> list[str]:
    if not any(PackstackSettings.key in layer for layer in data_layers(inventory.hosts[host])):
        return []  # each controller has the default settings
    try:
        return unsupported_settings(inventory, inventory.hosts[host])
    except NornirStackError:  # the checks of the other settings report this
        return []


def unsupported_settings(inventory: Inventory, controller: Host) -> list[str]:
    """Name the settings of the cloud that packstack would drop or contradict, each with a remedy."""
    cloud = settings_of(controller, OpenStackSettings)
    declares_https = raw_settings(controller, OpenStackSettings).get("https")
    remedies = {
        "openstack.https": (declares_https, "Remove it. For the dashboard alone, answer CONFIG_HORIZON_SSL with y."),
        "OVN": (
            cloud.network_driver == "ovn",
            "Add the line 'network_driver: openvswitch' under 'openstack:' in defaults.yaml.",
        ),
        "openstack.balancer_driver": (cloud.balancer_driver, "Remove it. packstack does not have Octavia."),
        "openstack.compute_driver: fake": (cloud.compute_driver == "fake", "Use kvm or qemu."),
        "openstack.dns_name": (cloud.dns_name, "Remove it. packstack writes addresses into the catalog."),
        "the role ceph": (CLOUD_CEPH.resolve(inventory), "Use a storage host with LVM."),
        "virtual IPs": (get_virtual_ips(controller), "Remove 'loadbalancer: public'."),
    }
    return [
        f"packstack.deploy cannot install a cloud with {setting}. {remedy}"
        for setting, (is_set, remedy) in remedies.items()
        if is_set
    ]


def get_controller(inventory: Inventory) -> Host:
    """Return the host that runs packstack. Raise UsageError unless the inventory has exactly one controller."""
    names = CONTROLLER.resolve(inventory)
    if len(names) != 1:
        raise UsageError(f"packstack needs exactly one host of the role controller. The inventory has {len(names)}.")
    return inventory.hosts[names[0]]
