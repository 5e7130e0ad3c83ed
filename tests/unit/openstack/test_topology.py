"""The declared cloud: addresses, passwords, configuration files and migrations."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest
from nornir.core.inventory import Defaults, Group, Groups, Host, Hosts, Inventory, ParentGroups

from nornir_stack.errors import UsageError
from nornir_stack.reports.survey import Survey
from nornir_stack.secret import Secret
from nornir_stack.settings import settings_of
from nornir_stack.tasks.openstack.deploy import login_page_problems
from nornir_stack.tasks.openstack.keystone.register import service_entries
from nornir_stack.tasks.openstack.mariadb.databases import alembic_heads
from nornir_stack.tasks.openstack.neutron.agents import expected_agents
from nornir_stack.tasks.openstack.service_probe import HostServices, ListeningService, services_not_answering
from nornir_stack.tasks.openstack.service_setup.first_start import missing_resource_types
from nornir_stack.tasks.openstack.services.cinder import volume_configuration
from nornir_stack.tasks.openstack.services.neutron import agent_configuration
from nornir_stack.tasks.openstack.services.nova import compute_configuration
from nornir_stack.tasks.openstack.services.registry import SERVICES
from nornir_stack.tasks.openstack.settings import OpenStackSettings
from nornir_stack.tasks.openstack.topology import controller_settings, get_topology
from nornir_stack.tasks.vm.guest.declared_disks import reserved_memory

if TYPE_CHECKING:
    from nornir_stack.tasks.openstack.services.service_definition import Files
    from nornir_stack.tasks.openstack.topology import Topology

OWN = {
    "secret": Secret(literal="master-word-q8Zr1mVx4Tn7Lb0W"),
    "admin_password": Secret(literal="admin-word"),
    "compute_driver": "qemu",
}
BALANCER = {
    "virtual_address": "10.0.0.100",
    "name": "services.test",
    "public": {"name": "cloud.example.net", "address": "10.0.1.100"},
    "listeners": {"writes": {"port": 3307, "mode": "single-writer"}, "reads": {"port": 3306}},
}


def inventory(more: dict[str, list[str]] | None = None, **openstack: Any) -> Inventory:
    """Return a controller, and further hosts for all other roles."""
    roles = {"controller": ["c1"], "network": ["n1"], "compute": ["n1", "n2"], "storage": ["n1"]}
    roles |= {"db": ["c1"], "loadbalancer": ["c1"], **(more or {})}
    defaults = Defaults(data={"openstack": {**OWN, **openstack}, "loadbalancer": BALANCER})
    groups = Groups({name: Group(name) for name in roles})
    hosts = Hosts()
    names = list(dict.fromkeys(name for names in roles.values() for name in names))
    for number, name in enumerate(names):
        mine = ParentGroups([groups[role] for role, those in roles.items() if name in those])
        hosts[name] = Host(name, hostname=f"10.0.0.{11 + number}", groups=mine, defaults=defaults)
    return Inventory(hosts, groups, defaults)


def test_databases_behind_the_load_balancer() -> None:
    """Services use the listener with a single writer. Other and unknown listeners are refused."""
    assert get_topology(inventory({"db": ["db1", "db2", "db3"]})).database == ("services.test", 3307)
    with pytest.raises(UsageError, match=r"does not have the listener 'write'\. Did you mean 'writes'"):
        get_topology(inventory(listener="write"))
    with pytest.raises(UsageError, match="'reads' of c1 is balanced"):
        get_topology(inventory(listener="reads"))


def test_nodes_without_a_controller_declare_their_driver() -> None:
    """Otherwise nobody could follow the advice to declare Open vSwitch."""
    assert controller_settings(inventory({"controller": []}, network_driver="openvswitch")).network_driver == "openvswitch"


def test_a_cloud_needs_a_controller() -> None:
    with pytest.raises(UsageError, match="needs a host of the role"):
        get_topology(inventory({"controller": []}))


@pytest.mark.parametrize(
    ("roles", "settings", "remedy"),
    [
        ({"db": [], "loadbalancer": []}, {"dns_name": "old.example.net"}, "public: {name: old.example.net, address: ADDRESS}"),
        ({"db": []}, {}, "Give this host the role db"),
        ({}, {"https": False}, "Remove 'openstack: https: false'"),
        ({}, {"dns_name": "old.example.net"}, "Remove openstack.dns_name"),
        ({}, {"console_certificate": "/a.pem", "console_key": "/a.key"}, "Remove openstack.console_certificate"),
    ],
)
def test_an_inventory_of_a_cloud_without_virtual_ips_loads_and_is_refused(roles, settings, remedy):
    with pytest.raises(UsageError, match=r"run site\.convert_cloud") as refusal:
        get_topology(inventory(roles, **settings))
    assert remedy in str(refusal.value)


def test_the_check_of_the_inventory_names_the_conversion():
    new, old = inventory(), inventory({"db": [], "loadbalancer": []})
    del old.defaults.data["loadbalancer"]
    for cloud, is_named in ((new, False), (old, True)):
        problems = OpenStackSettings.check({"c1": settings_of(cloud.hosts["c1"], OpenStackSettings)}, cloud)
        assert ("run site.convert_cloud" in str(list(problems))) == is_named


def test_a_cloud_has_ovn_and_the_certificate_of_the_library_by_default():
    topology = get_topology(inventory())
    assert (topology.network_driver, topology.https) == ("ovn", True)


def test_clouds_of_other_installers_need_no_settings() -> None:
    """Clouds that were installed in another way need no settings. Only the deployment refuses."""
    bare = inventory(secret=None)
    assert settings_of(bare.hosts["n1"], OpenStackSettings).secret is None
    with pytest.raises(UsageError, match=r"c1: openstack\.secret or openstack\.admin_password is missing"):
        get_topology(bare)
    named = inventory()
    named.hosts["c1"].hostname = "c1.example.net"
    with pytest.raises(UsageError, match=r"'c1\.example\.net' is not an address"):
        get_topology(named)


def test_passwords_differ_and_stay() -> None:
    """Each purpose has its own password, which depends on the secret only."""
    topology, other = get_topology(inventory()), get_topology(inventory(secret=Secret(literal="plane-other-q8Zr1mVx4Tn7Lb0W")))
    words = [topology.password(f"{kind} {one.name}").reveal() for kind in ("keystone", "database") for one in SERVICES.values()]
    assert len(set(words)) == len(words)
    assert topology.password("messages") == get_topology(inventory()).password("messages")
    assert topology.password("messages") != other.password("messages")


def test_novas_databases_have_one_user_and_a_port() -> None:
    """Nova's cell templates would otherwise contain the port `None`."""
    topology = get_topology(inventory())
    word = topology.password("database nova").reveal()
    assert (
        topology.database_url("nova_api")
        .reveal()
        .startswith(f"mysql+pymysql://nova:{word}@services.test:3307/nova_api?ssl_ca=")
    )


def configuration(service: str, topology: Topology) -> dict[str, str]:
    """Return the options of a service on the controller."""
    make = SERVICES[service].configuration
    assert make
    return flat(make(topology))


def flat(made: Files) -> dict[str, str]:
    """Return file, section and option with their value."""
    return {
        f"{path.rpartition('/')[2]} {section} {key}": value.reveal() if isinstance(value, Secret) else str(value)
        for path, sections in made.items()
        for section, keys in sections.items()
        for key, value in keys.items()
    }


def test_every_password_in_a_file_is_a_secret() -> None:
    """A plain text would be visible in every diff."""
    topology = get_topology(inventory())
    words = {
        "password",
        "connection",
        "transport_url",
        "ca_private_key_passphrase",
        "server_certs_key_passphrase",
        "heartbeat_key",
        "metadata_proxy_shared_secret",
    }
    for service in SERVICES.values():
        for path, sections in (service.configuration(topology) if service.configuration else {}).items():
            for section, keys in sections.items():
                for key, value in keys.items():
                    secret = key in words or (path, section, key) == ("/etc/gnocchi/gnocchi.conf", "indexer", "url")
                    assert isinstance(value, Secret) == secret, key


def test_neutron_notifies_nova_of_its_ports() -> None:
    """Otherwise an instance waits five minutes for its port."""
    made = configuration("neutron", get_topology(inventory()))
    assert made["neutron.conf DEFAULT notify_nova_on_port_status_changes"] == "True"
    assert made["neutron.conf nova username"] == "nova-delegate"


def test_a_compute_nodes_console_is_its_own() -> None:
    """QEMU listens at the compute node's own address, and the proxy connects to it."""
    made = flat(compute_configuration(get_topology(inventory()), "10.0.0.12"))
    assert made["nova.conf spice server_listen"] == made["nova.conf spice server_proxyclient_address"] == "10.0.0.12"
    assert made["nova.conf spice html5proxy_base_url"] == "https://cloud.example.net/console/spice_auto.html"
    assert made["nova.conf vnc enabled"] == "False"
    assert made["nova-compute.conf libvirt virt_type"] == "qemu"


def test_instances_do_not_get_the_memory_of_vms() -> None:
    """A hypervisor that is also a compute node reserves 1 GiB for itself, and the memory of its VMs."""
    site = inventory({"hypervisor": ["n2"], "vm": ["c1", "n1"]})
    common = {"networks": {"control": None}, "authorized_keys": []}
    site.hosts["c1"].data["vm"] = {"hypervisor": "n2", **common}  # by its role: 6 GiB
    site.hosts["n1"].data["vm"] = {"hypervisor": "n2", "memory": "3G", **common}
    reserved = reserved_memory(site.hosts["n2"], site)
    made = flat(compute_configuration(get_topology(site), "10.0.0.12", reserved_memory=reserved))
    assert made["nova-compute.conf DEFAULT reserved_host_memory_mb"] == str(10 * 1024)
    assert "nova-compute.conf DEFAULT reserved_host_memory_mb" not in flat(
        compute_configuration(get_topology(site), "10.0.0.12")
    )


def test_agents_do_not_change_the_controllers_neutron_conf() -> None:
    """On a controller that is also a network node, the agents leave neutron.conf unchanged."""
    made = agent_configuration(get_topology(inventory()), "10.0.0.11", kernel=False, network=True, controller=True)
    assert "/etc/neutron/neutron.conf" not in made
    assert flat(made)["openvswitch_agent.ini ovs datapath_type"] == "netdev"


def test_entries_of_services_in_keystone() -> None:
    """Keystone has an entry for each service, and for Swift if it has devices."""
    assert [(one.name, one.url) for one in service_entries(inventory())] == [
        ("keystone", "https://services.test:5000/v3"),
        ("glance", "https://services.test:9292"),
        ("placement", "https://services.test:8778"),
        ("nova", "https://services.test:8774/v2.1"),
        ("neutron", "https://services.test:9696"),
        ("swift", "https://services.test:8080/v1/AUTH_%(project_id)s"),
    ]
    assert "swift" not in [one.name for one in service_entries(inventory({"storage": []}))]
    volumes = inventory()
    volumes.hosts["n1"].data["swift"] = {"devices": []}  # a storage node that keeps no objects
    assert "swift" not in [one.name for one in service_entries(volumes)]


def test_optional_services() -> None:
    """Ceilometer has a user but no endpoint. With telemetry, services send notifications."""
    more = inventory(telemetry=True, balancer_driver="fake")
    topology = get_topology(more)
    assert [one.name for one in topology.services][-3:] == ["gnocchi", "ceilometer", "octavia"]
    assert [(one.name, one.type) for one in service_entries(more)][-4:] == [
        ("gnocchi", "metric"),
        ("ceilometer", ""),
        ("octavia", "load-balancer"),
        ("swift", "object-store"),
    ]
    tells = "glance-api.conf oslo_messaging_notifications driver"
    assert (
        configuration("glance", topology)[tells],
        tells in configuration("glance", get_topology(inventory())),
    ) == (
        "messagingv2",
        False,
    )
    assert [one.measures_instances for one in (topology, get_topology(inventory()))] == [True, False]
    assert not get_topology(
        inventory(telemetry=True, compute_driver="fake")
    ).measures_instances  # there is no hypervisor to measure


def test_missing_resource_types_of_gnocchi() -> None:
    """Missing types and types without a new property are found."""
    wanted = ["image", "instance", "", "instance flavor_name", "volume volume_type", "port"]
    made = [("image", "{}"), ("instance", '{"flavor_name": {"type": "string"}}'), ("volume", '{"size": {}}')]
    assert missing_resource_types(wanted, made) == ("volume", "port")
    assert missing_resource_types(wanted[:4], made) == ()


def test_a_cloud_without_instances() -> None:
    """Without compute and network nodes the cloud has Keystone and Swift only."""
    objects = inventory({"network": [], "compute": []})
    assert [one.name for one in get_topology(objects).services] == ["keystone"]
    assert [one.name for one in service_entries(objects)] == ["keystone", "swift"]
    assert expected_agents(objects) == ()
    for other in ("compute", "network"):
        assert [one.name for one in get_topology(inventory({other: []})).services] == [
            "keystone",
            "glance",
            "placement",
            "nova",
            "neutron",
        ]


def test_a_volume_group_adds_cinder() -> None:
    """A host with a volume group adds Cinder, its database and its entry in Keystone."""
    wanted = inventory()
    wanted.hosts["n1"].data["cinder"] = {"volume_group": "cinder-volumes"}
    topology = get_topology(wanted)
    assert tuple(topology.volume_nodes) == ("n1",)
    assert [one.name for one in topology.services][-1] == "cinder"
    assert ("cinder", "https://services.test:8776/v3/%(project_id)s") in [
        (one.name, one.url) for one in service_entries(wanted)
    ]
    assert configuration("nova", topology)["nova.conf cinder os_region_name"] == "RegionOne"
    made = flat(volume_configuration(topology, "10.0.0.12", topology.volume_nodes["n1"]))
    assert made["cinder.conf lvm target_ip_address"] == made["cinder.conf DEFAULT my_ip"] == "10.0.0.12"
    assert made["cinder.conf lvm target_helper"] == "tgtadm"
    assert made["cinder.conf lvm max_over_subscription_ratio"] == "1.0"


@pytest.mark.parametrize(("driver", "wanted"), [("qemu", True), ("kvm", True), ("fake", False)])
def test_compute_nodes_reach_volumes_by_iscsi(driver: str, wanted: bool) -> None:
    """Real instances reach volumes by iSCSI, so compute nodes need different initiator names."""
    assert not get_topology(inventory(compute_driver=driver)).uses_iscsi
    given = inventory(compute_driver=driver)
    given.hosts["n1"].data["cinder"] = {"volume_group": "cinder-volumes"}
    topology = get_topology(given)
    assert topology.uses_iscsi == wanted


HEADS = """\
== keystone/versions
revision = '27e647c0fad4'
down_revision = None
revision = '29e87d24a316'
down_revision = '27e647c0fad4'
revision = 'e25ffa003242'
down_revision = '27e647c0fad4'
== other/versions
revision: str = "b"
down_revision: Union[str, None] = ("a", "c")
revision = 'a'
revision = 'c'
== glance/versions
revision = "expand"
down_revision = "liberty"
revision = "contract"
down_revision = "liberty"
depends_on = ("expand",)
revision = "liberty"
down_revision = None
== none/versions
"""


def test_newest_revisions_of_migrations() -> None:
    """The newest revisions are those that no other revision follows."""
    assert alembic_heads(HEADS) == {
        "keystone/versions": {"29e87d24a316", "e25ffa003242"},
        "other/versions": {"b"},
        "glance/versions": {"contract"},
        "none/versions": frozenset(),
    }


def test_services_that_do_not_answer() -> None:
    """Services that do not answer are named, and so is the login page's status."""
    seen = Survey({"c1": HostServices(services=(ListeningService("identity", "", 5000),))})
    assert services_not_answering(seen, kinds=("identity", "image")) == ["c1: image does not answer yet"]
    assert login_page_problems(Survey({"c1": 500})) == ["c1: /horizon/auth/login/ answers HTTP 500"]
