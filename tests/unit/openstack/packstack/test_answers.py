"""The answer file follows from the inventory, and matches the parameters of two releases of packstack."""

from __future__ import annotations

import configparser
from typing import TYPE_CHECKING, Any

import pytest
from nornir.core.inventory import Defaults, Group, Groups, Host, Hosts, Inventory, ParentGroups

from nornir_stack.errors import UsageError
from nornir_stack.inventory.loader import load
from nornir_stack.redaction.masking import MASK, redact
from nornir_stack.secret import Secret
from nornir_stack.tasks.openstack.packstack.answers import format_answer_file, format_redacted, get_answers
from nornir_stack.tasks.openstack.packstack.parameters import answer_problem, parameters

if TYPE_CHECKING:
    from pathlib import Path

MASTER, ADMIN = "packs-one-master-q8Zr1mVx4Tn7", "packs-admin-own"
OWN = {
    "secret": Secret(literal=MASTER),
    "admin_password": Secret(literal=ADMIN),
    "compute_driver": "qemu",
    "network_driver": "openvswitch",
}
PUBLIC = {
    "physical_network": "physnet1",
    "bridge": "br-ex",
    "nic": "eth2",
    "cidr": "203.0.113.0/24",
    "gateway": "203.0.113.1",
    "allocation_pool": {"start": "203.0.113.100", "end": "203.0.113.200"},
}
SECOND = {**PUBLIC, "physical_network": "physnet2", "bridge": "br-ex2", "nic": "eth3", "vlan": 1000}
NOTEBOOK = {"controller": ["ctl"], "network": ["net"], "storage": ["sto"], "compute": ["host"]}
GROUP = {"volume_groups": {"cinder-volumes": {"devices": ["/dev/vdb"]}}}


def inventory(roles: dict[str, list[str]] | None = None, packstack: dict[str, Any] | None = None, **data: Any) -> Inventory:
    """Return the four hosts of the operators' notebook, and the host of the cloud's API."""
    roles = {**NOTEBOOK, "cloud": ["cloud1"], **(roles or {})}
    balancer = {"virtual_address": "172.16.1.100", "listeners": {"writes": {"port": 3307, "mode": "single-writer"}}}
    common = {"openstack": OWN, "loadbalancer": balancer, "neutron": {"provider_networks": {"public": PUBLIC}}}
    defaults = Defaults(data={**common, "packstack": packstack or {}, **data})
    groups = Groups({name: Group(name) for name in roles})
    hosts = Hosts()
    for number, name in enumerate(dict.fromkeys(name for names in roles.values() for name in names)):
        mine = ParentGroups([groups[role] for role, those in roles.items() if name in those])
        hosts[name] = Host(name, hostname=f"172.16.1.{11 + number}", groups=mine, defaults=defaults)
    return Inventory(hosts, groups, defaults)


def plain(found: Inventory) -> dict[str, str]:
    """Return the answers without secrets."""
    return dict(line.split("=", 1) for line in format_redacted(get_answers(found)) if MASK not in line)


def test_the_cloud_of_the_operators_notebook() -> None:
    """Hosts follow from their roles. Defaults are not repeated."""
    assert plain(inventory(packstack={"tunnel_nic": "eth1"}, storage=GROUP)) == {
        "CONFIG_SWIFT_INSTALL": "n",
        "CONFIG_CEILOMETER_INSTALL": "n",
        "CONFIG_AODH_INSTALL": "n",
        "CONFIG_CONTROLLER_HOST": "172.16.1.11",
        "CONFIG_NETWORK_HOSTS": "172.16.1.12",
        "CONFIG_STORAGE_HOST": "172.16.1.13",
        "CONFIG_COMPUTE_HOSTS": "172.16.1.14",
        "CONFIG_UNSUPPORTED": "y",
        "CONFIG_AMQP_HOST": "172.16.1.11",
        "CONFIG_MARIADB_HOST": "172.16.1.11",
        "CONFIG_CINDER_VOLUMES_CREATE": "n",
        "CONFIG_NOVA_LIBVIRT_VIRT_TYPE": "qemu",
        "CONFIG_NEUTRON_L3_EXT_BRIDGE": "provider",
        "CONFIG_NEUTRON_ML2_TYPE_DRIVERS": "vxlan,flat",
        "CONFIG_NEUTRON_ML2_TENANT_NETWORK_TYPES": "vxlan",
        "CONFIG_NEUTRON_ML2_MECHANISM_DRIVERS": "openvswitch",
        "CONFIG_NEUTRON_ML2_FLAT_NETWORKS": "physnet1",
        "CONFIG_NEUTRON_L2_AGENT": "openvswitch",
        "CONFIG_NEUTRON_OVS_BRIDGE_MAPPINGS": "physnet1:br-ex",
        "CONFIG_NEUTRON_OVS_BRIDGE_IFACES": "br-ex:eth2",
        "CONFIG_NEUTRON_OVS_EXTERNAL_PHYSNET": "physnet1",
        "CONFIG_NEUTRON_OVS_TUNNEL_IF": "eth1",
        "CONFIG_PROVISION_DEMO": "n",
        "CONFIG_REDIS_HOST": "172.16.1.11",
    }


def test_kilo_is_refused(tmp_path: Path) -> None:
    """`inventory check` names the supported release."""
    (tmp_path / "hosts.yaml").write_text(
        "ctl: {hostname: 172.16.1.11, groups: [controller], data: {packstack: {version: kilo}}}\n"
    )
    (tmp_path / "groups.yaml").write_text("controller: {}\n")
    with pytest.raises(UsageError, match=r"hosts\.yaml:1: ctl: packstack\.version: .*26\.0\.0"):
        load(tmp_path).nornir()


def test_two_external_networks_one_of_them_a_vlan() -> None:
    """Each provider network has its own bridge and NIC. A VLAN also needs a range and a driver."""
    found = plain(inventory(neutron={"provider_networks": {"public": PUBLIC, "intranet": SECOND}}))
    assert found["CONFIG_NEUTRON_OVS_BRIDGE_MAPPINGS"] == "physnet1:br-ex,physnet2:br-ex2"
    assert found["CONFIG_NEUTRON_OVS_BRIDGE_IFACES"] == "br-ex:eth2,br-ex2:eth3"
    assert found["CONFIG_NEUTRON_ML2_VLAN_RANGES"] == "physnet2:1000:1000"
    assert found["CONFIG_NEUTRON_ML2_TYPE_DRIVERS"] == "vxlan,flat,vlan"


def test_passwords_are_secrets_of_the_services_that_are_installed() -> None:
    """Passwords are different for each service, the same in each run, and visible in the file only."""
    first, again = get_answers(inventory()), get_answers(inventory())
    secret = {name: value for name, value in first.items() if isinstance(value, Secret)}
    assert first == again
    assert {"CONFIG_NOVA_DB_PW", "CONFIG_KEYSTONE_ADMIN_PW", "CONFIG_MARIADB_PW", "CONFIG_HORIZON_SECRET_KEY"} <= set(secret)
    assert not [name for name in secret if name.split("_")[1] in {"HEAT", "TROVE", "CINDER", "GNOCCHI"}]
    assert len({value.reveal() for value in secret.values()}) == len(secret)
    text = format_answer_file(first)
    assert f"CONFIG_KEYSTONE_ADMIN_PW={ADMIN}\n" in text
    assert ADMIN not in "".join(format_redacted(first))
    assert f"CONFIG_KEYSTONE_ADMIN_PW={ADMIN}" not in redact(text)
    assert MASTER not in text


def test_packstack_reads_the_same_values() -> None:
    """packstack's parser reads the same values. Declared answers override computed ones."""
    found = get_answers(
        inventory(packstack={"answers": {"CONFIG_PROVISION_DEMO": "y", "CONFIG_NOVA_SCHED_RAM_ALLOC_RATIO": 2.5}})
    )
    parser = configparser.RawConfigParser()
    parser.read_string(format_answer_file(found))
    assert parser.sections() == ["general"]
    assert parser.get("general", "CONFIG_NOVA_SCHED_RAM_ALLOC_RATIO") == "2.5"
    assert not parser.has_option("general", "CONFIG_PROVISION_DEMO")  # y is packstack's own default
    assert parser.get("general", "CONFIG_KEYSTONE_ADMIN_PW") == ADMIN


def test_databases_on_the_cluster() -> None:
    """With a Galera cluster no database is installed, but packstack needs a user who can create databases."""
    roles = {"db": ["db1", "db2", "db3"], "loadbalancer": ["lb1"]}
    with pytest.raises(
        UsageError, match=r"CONFIG_MARIADB_USER is missing\. packstack creates the databases on the Galera cluster"
    ):
        get_answers(inventory(roles))
    own = {"CONFIG_MARIADB_USER": "installer", "CONFIG_MARIADB_PW": Secret(literal="packs-db-word")}
    found = get_answers(inventory(roles, packstack={"answers": own}))
    assert (found["CONFIG_MARIADB_INSTALL"], found["CONFIG_MARIADB_HOST"]) == ("n", "172.16.1.100")


def test_clouds_that_packstack_cannot_install() -> None:
    """Two storage hosts are refused, and so is a cloud without compute nodes."""
    with pytest.raises(UsageError, match=r"supports one storage host\. The inventory has sto, sto2"):
        get_answers(inventory({"storage": ["sto", "sto2"]}))
    with pytest.raises(UsageError, match="needs a host of the role compute"):
        get_answers(inventory({"compute": []}))


@pytest.mark.parametrize(
    ("version", "name", "value", "wanted"),
    [
        (
            "26.0.0",
            "CONFIG_NEUTRON_OVS_TUNEL_IF",
            "eth1",
            "does not have this parameter. Did you mean 'CONFIG_NEUTRON_OVS_TUNNEL_IF'",
        ),
        ("26.0.0", "CONFIG_NAGIOS_INSTALL", "n", "packstack 26.0.0 does not have this parameter"),
        ("26.0.0", "CONFIG_HEAT_INSTALL", "yes", "'yes' is not one of y, n"),
        ("26.0.0", "CONFIG_NEUTRON_ML2_TYPE_DRIVERS", "vxlan,vlna", "is not a list of local, flat, vlan, gre, vxlan, geneve"),
        ("26.0.0", "CONFIG_NEUTRON_OVS_VXLAN_UDP_PORT", 70000, "'70000' is not a port"),
        ("26.0.0", "CONFIG_SWIFT_STORAGE_ZONES", "two", "'two' is not a whole number"),
        ("26.0.0", "CONFIG_NOVA_SCHED_CPU_ALLOC_RATIO", "16,0", "'16,0' is not a number"),
        ("26.0.0", "CONFIG_NOVA_DB_PW", "in-the-open", "is in plain text. Write `!secret"),
        ("26.0.0", "CONFIG_HORIZON_SSL", Secret(literal="packs-flag"), "cannot be a secret. packstack needs one of y, n"),
        ("26.0.0", "CONFIG_NTP_SERVERS", "one\ntwo", "cannot be read by packstack"),
        ("26.0.0", "CONFIG_NTP_SERVERS", "a.example.net ;b", "cannot be read by packstack"),
        ("26.0.0", "CONFIG_NEUTRON_ML2_VLAN_RANGES", "", ""),
        ("26.0.0", "CONFIG_NOVA_SCHED_CPU_ALLOC_RATIO", 4, ""),
        ("26.0.0", "CONFIG_SATELLITE_FLAGS", "", ""),
        ("26.0.0", "EXCLUDE_SERVERS", "172.16.1.14", ""),
    ],
)
def test_answers_are_checked_for_each_version(version: str, name: str, value: Any, wanted: str) -> None:
    """Unknown names get a suggestion. Wrong types and plain passwords are refused."""
    said = answer_problem(version, name, value)
    assert said == wanted == "" or (wanted and wanted in said)


def test_the_line_of_a_wrong_answer(tmp_path: Path) -> None:
    """`inventory check` names the line of a wrong answer."""
    (tmp_path / "hosts.yaml").write_text(
        "ctl:\n"
        "  hostname: 172.16.1.11\n"
        "  groups: [controller]\n"
        "  data:\n"
        "    packstack:\n"
        "      answers:\n"
        "        CONFIG_HORIZON_SSL: maybe\n"
        "        CONFIG_NAGIOS_INSTALL: n\n"
    )
    (tmp_path / "groups.yaml").write_text("controller: {}\n")
    with pytest.raises(UsageError) as caught:
        load(tmp_path).nornir()
    assert "hosts.yaml:7: ctl: packstack.answers.CONFIG_HORIZON_SSL: 'maybe' is not one of y, n" in str(caught.value)
    assert "hosts.yaml:8: ctl: packstack.answers.CONFIG_NAGIOS_INSTALL: packstack 26.0.0 does not have" in str(caught.value)


@pytest.mark.parametrize(("value", "advice"), [("true", "Write y"), ("false", "Write n"), ("[a, b]", "with commas")])
def test_a_value_of_yaml_that_packstack_cannot_read_gets_one_error(tmp_path: Path, value: str, advice: str) -> None:
    answers = f"{{answers: {{CONFIG_HORIZON_SSL: {value}}}}}"
    (tmp_path / "hosts.yaml").write_text(
        f"ctl:\n  hostname: 10.0.0.1\n  groups: [controller]\n  data: {{packstack: {answers}}}\n"
    )
    (tmp_path / "groups.yaml").write_text("controller: {}\n")
    with pytest.raises(UsageError) as caught:
        load(tmp_path).nornir()
    (error,) = [line for line in str(caught.value).splitlines() if "CONFIG_HORIZON_SSL" in line]
    assert advice in error


def test_each_default_is_a_valid_option() -> None:
    """The list of parameters agrees with itself. A release without a list is refused."""
    for one in parameters("26.0.0").values():
        if one.default and one.options:
            assert set(one.default.split(",")) <= set(one.options), one
    with pytest.raises(UsageError, match=r"Known: 26\.0\.0\.$"):
        parameters("juno")


@pytest.mark.parametrize(
    ("setting", "named"),
    [
        ({"https": True}, "openstack.https"),
        ({"network_driver": "ovn"}, "OVN. Add the line 'network_driver: openvswitch'"),
        ({"balancer_driver": "fake"}, "openstack.balancer_driver"),
        ({"compute_driver": "fake"}, "openstack.compute_driver: fake"),
        ({"dns_name": "cloud.example.org"}, "openstack.dns_name"),
    ],
)
def test_a_setting_that_packstack_would_drop_is_refused(setting: dict[str, Any], named: str) -> None:
    """Otherwise the cloud would differ from its inventory."""
    with pytest.raises(UsageError, match=f"cannot install a cloud with {named}"):
        get_answers(inventory(openstack=OWN | setting))


def test_telemetry_is_passed_on() -> None:
    """An answer that equals packstack's default, which is y, is left out."""
    assert get_answers(inventory())["CONFIG_CEILOMETER_INSTALL"] == "n"
    assert "CONFIG_CEILOMETER_INSTALL" not in get_answers(inventory(openstack=OWN | {"telemetry": True}))
