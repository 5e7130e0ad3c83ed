"""The firewall of the hosts of a cloud. tests/integration/test_openstack_deploy_firewall.py sends packets through it."""

from __future__ import annotations

from ipaddress import ip_address
from typing import TYPE_CHECKING, Any

import pytest

import nornir_stack
from nornir_stack import Chain, Run, Secret, chain, hosts
from nornir_stack.inventory import load
from nornir_stack.rollback import scripts
from nornir_stack.tasks import system
from nornir_stack.tasks.networking.deny_tables import reload_drop_in
from nornir_stack.tasks.openstack import deploy_firewall
from nornir_stack.tasks.openstack.declared.cloud_host import CLOUD
from nornir_stack.tasks.openstack.firewall.deploy import (
    _READ,
    _UNIT_FILE,
    _UNIT_LINK,
    _UNIT_SOURCE,
    RULES,
    close_ports,
    update_firewall,
)
from nornir_stack.tasks.openstack.firewall.ports import has_private_floating_ips, host_ports
from nornir_stack.tasks.openstack.firewall.rules import render_rules
from nornir_stack.tasks.openstack.installation.steps import prepare_hosts
from nornir_stack.tasks.openstack.neutron.deploy import deploy_networks, deploy_projects
from nornir_stack.tasks.system.door import require_admitted
from tests import ROOT
from tests.unit.cli.clouds import init_cloud
from tests.unit.openstack.cloud_hosts import ADDRESSES, cloud_fleet
from tests.unit.readers import read
from tests.unit.scripted import _CLOCK, Reply, lose_answer, reasons
from tests.unit.vm.rollbacks import accept_network_change, saved_files, sent_script, start_script

if TYPE_CHECKING:
    from pathlib import Path

    from nornir.core import Nornir

    from tests.unit.scripted import Script, ScriptedHost, Site

MACHINE, CONTROL, INTERNAL, PUBLIC = "172.16.99.1", "172.16.99.11", "172.16.99.10", "203.0.113.10"
INSTANCE, NEIGHBOUR, LATER_HOST = "203.0.113.14", "198.51.100.9", "172.16.99.2"
MEMBER = "192.0.2.31"
CONTROL1 = hosts("control1")


@pytest.fixture
def nr(tmp_path: Path) -> Nornir:
    init_cloud(tmp_path, "--public-addresses", "203.0.113.8/29")
    return nornir_stack.open(tmp_path / "inventory")


def answer_firewall(host: ScriptedHost) -> None:
    """The kernel has the rules after a network change."""
    host.answer("read addresses and routes")
    host.answer("read the firewall")
    host.answer("read the state of packages", "ii \tnftables\t1\n")
    host.answer("compare the rules", lambda _: "rules\x1e" + ("rules" if start_script(host) else ""))
    accept_network_change(host)


@pytest.fixture
def site(nr: Nornir, scripted: Script, monkeypatch: pytest.MonkeyPatch) -> Site:
    monkeypatch.setattr("nornir_stack.rollback.apply.time", _CLOCK)
    site = scripted(nr)
    for name in ("host1", "control1"):
        answer_firewall(site[name])
    return site


def rules_of(host: ScriptedHost) -> str:
    return str(host.commands("compare the rules")[-1].stdin)


@pytest.mark.parametrize(
    ("host", "address", "port", "clients"),
    [
        ("host1", MACHINE, 5900, {CONTROL}),
        ("host1", MACHINE, 49152, {MACHINE}),
        ("host1", MACHINE, 3300, {MACHINE, CONTROL, LATER_HOST}),
        ("control1", INTERNAL, 5000, {MACHINE, CONTROL, LATER_HOST}),
        ("control1", INTERNAL, 5671, {MACHINE, CONTROL}),
        ("control1", INTERNAL, 11211, {CONTROL}),
        ("control1", INTERNAL, 11212, {CONTROL}),
        ("control1", CONTROL, 6200, {CONTROL}),
        ("control1", CONTROL, 6642, {MACHINE, CONTROL}),
        ("control1", CONTROL, 16642, {CONTROL}),
        ("control1", "192.168.10.11", 4369, {CONTROL}),
        ("host1", "198.51.100.7", 4570, {MACHINE, CONTROL, LATER_HOST}),
        ("control1", PUBLIC, 22, set()),
        ("control1", PUBLIC, 443, {MACHINE, CONTROL, LATER_HOST, INSTANCE, NEIGHBOUR}),
        ("host1", "198.51.100.7", 5900, {MACHINE, CONTROL, LATER_HOST, INSTANCE, NEIGHBOUR}),  # a VNC server of the operator
    ],
)
def test_who_may_use_a_port(nr: Nornir, host: str, address: str, port: int, clients: set[str]) -> None:
    ports = host_ports(nr.inventory, nr.inventory.hosts[host])
    sources = (MACHINE, CONTROL, LATER_HOST, INSTANCE, NEIGHBOUR)
    assert {source for source in sources if ports.allows(ip_address(source), ip_address(address), port)} == clients


def test_the_network_of_a_project_is_not_private(nr: Nornir) -> None:
    """The address plan declares it like the networks of the hosts."""
    ports = host_ports(nr.inventory, nr.inventory.hosts["host1"])
    assert [ports.allows(ip_address(source), ip_address(MACHINE), 3300) for source in ("10.1.0.11", LATER_HOST)] == [
        False,
        True,
    ]


def test_hosts_in_a_public_network_admit_only_each_other(nr: Nornir) -> None:
    nr.inventory.defaults.data["networks"]["data"]["kind"] = "public"
    ports = host_ports(nr.inventory, nr.inventory.hosts["control1"])
    sources = (MACHINE, LATER_HOST, NEIGHBOUR)
    assert [source for source in sources if ports.allows(ip_address(source), ip_address(CONTROL), 3306)] == [MACHINE]


def demo_inventory():
    """The demo takes its floating IPs from the network of its hosts."""
    inventory = load(ROOT / "inventory/demo-cloud").inventory
    for key in ("openstack", "ceph"):
        inventory.defaults.data[key]["secret"] = Secret(literal="q8Zr1mVx4Tn7Lb0Wc5Hk2Jd9")
    return inventory


@pytest.mark.parametrize(
    ("networks", "private"),
    [
        ({"data": {"cidr": "10.77.32.0/24"}}, [1, 11, 12]),
        (
            {"data": {"cidr": "10.77.32.0/24", "static": {"laptop": "10.77.32.7", "a": "10.77.32.100", "b": "10.77.32.150"}}},
            [1, 7, 11, 12],
        ),
        ({"data": {"cidr": "10.77.32.0/24", "kind": "public", "static": {"laptop": "10.77.32.7"}}}, [11, 12]),
        ({}, [11, 12]),
        ({"laptop": {"cidr": "10.77.32.7/32"}}, [7, 11, 12]),
    ],
)
def test_no_address_that_an_instance_could_get_is_private(networks, private) -> None:
    """Only the gateway, the hosts and named addresses are, whichever floating IPs the inventory declares."""
    inventory = demo_inventory()
    inventory.defaults.data["networks"] = networks
    ports = host_ports(inventory, inventory.hosts["control1"])
    assert [number for number in range(256) if ports.is_private(ip_address(f"10.77.32.{number}"))] == private


_CONNECT = """
ip link set lo up; ip link add v0 up type veth peer name v1
unshare --net sleep 60 >/dev/null 2>&1 & peer=$!
trap 'kill $peer $server' EXIT
until [ "$(readlink /proc/$peer/ns/net)" != "$(readlink /proc/$$/ns/net)" ]; do sleep 0.1; done
ip link set v1 netns $peer up; ip address add 10.77.32.10/24 dev v0
nft -f -
nc -lk 5000 >/dev/null 2>&1 & server=$!
until nc -z 127.0.0.1 5000; do sleep 0.1; done
for number; do
    nsenter -t $peer -n ip address add 10.77.32.$number/24 dev v1
    if nsenter -t $peer -n nc -z -w 3 -s 10.77.32.$number 10.77.32.10 5000; then echo $number; fi
done
"""


@pytest.mark.heavy
@pytest.mark.parametrize(("networks", "admitted"), [({"data": {"cidr": "10.77.32.0/24"}}, ["1", "11"]), ({}, ["11"])])
def test_the_kernel_denies_undeclared_addresses(networks, admitted) -> None:
    inventory = demo_inventory()
    inventory.defaults.data["networks"] = networks
    rules = render_rules(
        host_ports(inventory, inventory.hosts["control1"]), cables=[], private_addresses=[], provider_networks=[]
    )
    assert read("unshare", "--net", "sh", "-ec", _CONNECT, "sh", "1", "11", "99", "201", stdin=rules).split() == admitted


def test_an_operator_among_the_instances_must_name_the_address(site: Site, nr: Nornir) -> None:
    public = nr.inventory.defaults.data["networks"]["public"]
    public |= {"kind": "private", "floating": []}
    site["control1"].answer("read addresses and routes", "client - 203.0.113.13\n")
    assert "static: {laptop: 203.0.113.13}" in site.refusal(deploy_firewall())


@pytest.mark.parametrize("key", ["floating_ip", "virtual_floating_ip"])
def test_a_declared_floating_ip_is_not_private(nr: Nornir, key: str) -> None:
    assert not has_private_floating_ips(nr.inventory)
    cloud = nr.inventory.hosts[CLOUD.resolve(nr.inventory)[0]]
    instance = {"project": "main", "image": "i", "flavor": "f", "floating_ip_network": "public", key: LATER_HOST}
    cloud.data["nova"] = {"instances": {"web": instance}}
    assert has_private_floating_ips(nr.inventory)
    assert not host_ports(nr.inventory, nr.inventory.hosts["control1"]).is_private(ip_address(LATER_HOST))


@pytest.mark.parametrize(("rules", "is_updated"), [("old rules", True), (None, False)])
def test_only_old_rules_are_updated(site: Site, rules: str | None, *, is_updated: bool) -> None:
    """A cloud of others does not get a firewall with its instances."""
    host = site["control1"]
    host.files |= {RULES: rules} if rules else {}
    update = chain("update", hosts=CLOUD)(update_firewall)
    assert reasons(site.run(update())) == ""
    assert bool(site.changes) == is_updated
    if is_updated:
        host.files[RULES] = rules_of(host)
        assert site.run(update()).changed == ()


def test_old_rules_are_updated_before_a_host_joins_ceph(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    """In a provider network, they admit only the hosts that they name."""
    for name in ("inspect_controller", "system.hosts_file", "synchronize_clocks"):
        monkeypatch.setattr(f"nornir_stack.tasks.openstack.installation.steps.{name}", lambda *_: None)
    site["control1"].files[RULES] = "old rules"
    report = site.run(chain(hosts=CLOUD)(prepare_hosts)())
    assert [stage.name for stage in report.stages if stage.changed] == ["openstack.deploy_firewall/firewall"]


@pytest.mark.parametrize(("host", "service"), [("host1", "Ceph"), ("control1", "Galera")])
def test_a_member_that_the_rules_deny_is_refused(site: Site, host: str, service: str) -> None:
    """The clusters read the rules that this domain writes. A dry run that would update them goes on."""

    @chain(hosts=CLOUD)
    def join(run: Run, *, address: str, update: bool = False) -> None:
        if update:
            run.include(deploy_firewall())
        require_admitted(run, hosts(host), service=service, addresses={host: MEMBER, "new": address})

    assert site.run(join(address=INSTANCE)).ok
    site.run(deploy_firewall())
    site[host].files[RULES] = rules_of(site[host])
    assert site.run(join(address=LATER_HOST)).ok
    assert f"keeps new ({INSTANCE}) out of {service}" in reasons(site.run(join(address=INSTANCE)))
    site[host].files[RULES] += "# old"
    assert reasons(site.run(join(address=INSTANCE, update=True), dry_run=True)) == ""


def test_a_dry_run_shows_the_new_rules_once(site: Site) -> None:
    """`site.deploy_cloud` includes four chains that see to them."""

    @chain(hosts=CLOUD)
    def update_twice(run: Run) -> None:
        update_firewall(run)
        update_firewall(run)

    site["control1"].files[RULES] = "old rules"
    report = site.run(update_twice(), dry_run=True)
    assert [stage.name for stage in report.stages if stage.changed] == ["openstack.deploy_firewall/firewall"]


@pytest.mark.parametrize("addition", [deploy_networks(), deploy_projects()], ids=lambda chain: chain.name)
def test_tenants_get_no_network_that_the_rules_may_admit(site: Site, addition: Chain) -> None:
    """control1 has old rules, and host1 cannot get the new ones."""
    site["control1"].files[RULES] = "old rules"
    site["host1"].answer("read addresses and routes", f"source {CONTROL} {NEIGHBOUR}\n")
    assert f"host1 reaches control1 from {NEIGHBOUR}" in site.refusal(addition)


def test_without_declared_networks_only_the_hosts_are_private() -> None:
    inventory = cloud_fleet({"controller": ["c1"], "compute": ["n1"]}).inventory
    ports, stranger = host_ports(inventory, inventory.hosts["c1"]), ip_address(NEIGHBOUR)
    assert [ports.allows(source, ip_address(ADDRESSES["c1"]), 5000) for source in (stranger, ip_address(ADDRESSES["n1"]))] == [
        False,
        True,
    ]


def test_the_rules_are_loaded_once_and_with_a_rollback(site: Site) -> None:
    """A flushed table, a changed file and a disabled unit are each repaired."""
    host = site["control1"]
    assert reasons(site.run(close_ports, on=CONTROL1)) == ""
    assert saved_files(host) == [_UNIT_LINK, RULES, _UNIT_FILE, reload_drop_in(RULES)[0]]
    assert "daemon-reload" in sent_script(host, "restore.sh")
    complete = {RULES: rules_of(host), _UNIT_FILE: _UNIT_SOURCE.read_text(), _UNIT_LINK: "", **dict([reload_drop_in(RULES)])}
    host.files |= complete
    assert site.run(close_ports, on=CONTROL1).changed == ()
    for path in complete:
        del host.files[path]
        assert site.run(close_ports, on=CONTROL1, dry_run=True).changed
        host.files |= complete
    host.answer("compare the rules", "rules\x1e")
    assert site.run(close_ports, on=CONTROL1, dry_run=True).changed


def test_rules_that_do_not_load_are_rolled_back(site: Site) -> None:
    site["control1"].answer("compare the rules", "rules\x1e")
    assert "The loaded rules are not those" in reasons(site.run(close_ports, on=CONTROL1))
    assert site["control1"].commands(scripts.ROLL_BACK_NOW)


def test_a_device_with_an_address_of_the_host_stays_open(site: Site) -> None:
    """On a host with one NIC, the provider bridge has the management address."""
    site.run(deploy_firewall())
    assert 'iifname { "br-ex", "eth2", "eth3" } ip daddr' in rules_of(site["control1"])
    assert 'iifname { "br-ex" } ip daddr' in rules_of(site["host1"])
    site["control1"].answer("read addresses and routes", "device br-ex 192.168.10.11\n")
    site.run(deploy_firewall())
    assert 'iifname { "eth2", "eth3" } ip daddr' in rules_of(site["control1"])


def test_an_undeclared_source_address_is_refused(site: Site) -> None:
    """The consoles would stop working, without an error."""
    site["control1"].answer("read addresses and routes", f"source {MACHINE} 172.16.99.77\n")
    assert "control1 reaches host1 from 172.16.99.77" in site.refusal(deploy_firewall())
    site.nr.inventory.defaults.data["networks"]["data"]["static"] = {"control1": "172.16.99.77"}
    assert reasons(site.run(deploy_firewall())) == ""
    assert "172.16.99.77" in rules_of(site["host1"])


@pytest.mark.parametrize(
    ("host", "client", "is_told"),
    [
        ("control1", NEIGHBOUR, True),
        ("control1", MACHINE, False),
        ("control1", "127.0.0.1", False),
        ("host1", NEIGHBOUR, False),
    ],
)
def test_an_operator_outside_of_the_private_networks_is_told(site: Site, host: str, client: str, is_told: bool) -> None:
    site[host].answer("read addresses and routes", f"client - {client}\n")
    assert ("can use only the public endpoints" in site.run(deploy_firewall()).to_json()) is is_told


@pytest.mark.parametrize("host", ["host1", "control1"])
def test_a_lost_host_keeps_its_rules(site: Site, host: str) -> None:
    site[host].reachable = False
    assert not site.run(deploy_firewall()).ok
    assert reasons(site.run(deploy_firewall(lost=[host]))) == ""


@pytest.mark.parametrize(
    ("path", "text", "reason"),
    [
        ("/etc/neutron/neutron.conf", "[database]\nconnection = mysql://neutron\n", "uses the network driver 'openvswitch'"),
        ("/etc/glance/glance-api.conf", "[DEFAULT]\nenabled_backends = files:file\n", "has its data in files"),
        ("/etc/keystone/fernet-keys/0", "key", "was built without virtual IPs"),
    ],
)
def test_no_rules_for_a_cloud_of_another_shape(site: Site, path: str, text: str, reason: str) -> None:
    site["control1"].files[path] = text
    assert reason in site.refusal(deploy_firewall())


def test_no_rules_for_a_cloud_whose_shape_is_unknown(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    assert lose_answer(monkeypatch, "shape", "control1") in site.refusal(deploy_firewall())


def test_other_firewalls_get_the_ports_of_openstack(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    """Ceph opens its own."""
    opened = {}
    monkeypatch.setattr(
        system,
        "firewall",
        lambda _, purpose, ports, sources: opened.update({purpose: (ports, sources)}),
    )
    site.run(close_ports, on=hosts("host1"))
    assert opened["os-control"] == (["5900-6299/tcp"], [f"{CONTROL}/32", "192.168.10.11/32"])
    assert sorted(opened) == ["os-compute", "os-control", "os-nodes"]


def test_no_rules_for_a_host_whose_addresses_are_unknown(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    assert lose_answer(monkeypatch, "addresses", "control1") in site.refusal(deploy_firewall())


@pytest.fixture
def own_database(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> Site:
    """A cloud whose database and load balancer have hosts of their own."""
    monkeypatch.setattr("nornir_stack.rollback.apply.time", _CLOCK)
    balancer = {"virtual_address": "192.0.2.50", "listeners": {"writes": {"port": 3307, "mode": "single-writer"}}}
    data: dict[str, dict[str, Any]] = {
        "db1": {"galera": {"cluster_name": "t", "address": MEMBER}},
        "lb1": {"loadbalancer": balancer},
    }
    site = scripted(cloud_fleet({"controller": ["c1"], "db": ["db1"], "loadbalancer": ["lb1"]}, data))
    site.nr.inventory.defaults.data["networks"] = {"data": {"cidr": "192.0.2.0/24"}}
    for name in ("c1", "db1", "lb1"):
        answer_firewall(site[name])
    return site


def test_hosts_of_the_database_get_rules(own_database: Site) -> None:
    assert reasons(own_database.run(deploy_firewall())) == ""
    assert f"ip daddr {{ {MEMBER} }} tcp dport 3306 reject" in rules_of(own_database["db1"])
    assert "ip daddr { 192.0.2.50 } tcp dport 3307 reject" in rules_of(own_database["lb1"])


@pytest.mark.parametrize(
    ("host", "connection", "is_refused"),
    [
        ("db1", f"{MEMBER}:3306 {NEIGHBOUR}:40000", True),
        ("db1", f"[::ffff:{MEMBER}]:3306 [::ffff:{NEIGHBOUR}]:40000", True),
        ("lb1", f"192.0.2.50:3307 {NEIGHBOUR}:40000", True),
        ("db1", f"{MEMBER}:3306 192.0.2.99:40000", False),
        ("db1", f"{MEMBER}:22 {NEIGHBOUR}:40000", False),
        ("db1", "[fe80::1]%eth0:22 [fe80::2]:40000", False),
        ("db1", "127.0.0.1:4567 127.0.0.1:40000", False),
        ("db1", f"{MEMBER}:3306 {NEIGHBOUR}:40000\ndevice eth1 {NEIGHBOUR}", False),
        ("c1", f"{ADDRESSES['c1']}:5672 {NEIGHBOUR}:40000", False),  # an intruder must not keep the rules away
    ],
)
def test_a_client_of_the_database_is_not_cut_off(own_database: Site, host: str, connection: str, is_refused: bool) -> None:
    own_database[host].answer("read addresses and routes", f"connection {connection}\n")
    report = own_database.run(deploy_firewall())
    assert (f"would deny these clients: {NEIGHBOUR} (port 330" in reasons(report)) is is_refused
    assert bool(report.changed) is not is_refused


@pytest.mark.parametrize("line", [f"client - {NEIGHBOUR}", f"connection {ADDRESSES['c1']}:5000 {NEIGHBOUR}:40000"])
def test_without_declared_networks_nobody_is_cut_off(own_database: Site, line: str) -> None:
    """Neither the operator nor a client of an API. The advice of the refusal admits both."""
    own_database.nr.inventory.defaults.data["networks"] = {}
    own_database["c1"].answer("read addresses and routes", f"{line}\n")
    assert NEIGHBOUR in own_database.refusal(deploy_firewall())
    own_database.nr.inventory.defaults.data["networks"] = {"laptop": {"cidr": f"{NEIGHBOUR}/32"}}
    assert reasons(own_database.run(deploy_firewall())) == ""
    assert f"{NEIGHBOUR}/32" in rules_of(own_database["db1"])


@pytest.mark.parametrize("host", ["c1", "db1", "lb1"])
@pytest.mark.parametrize(("cidr", "is_listed"), [("0.0.0.0/0", True), ("192.0.2.0/24", False)])
def test_clients_count_while_the_rules_admit_everybody(
    own_database: Site, tmp_path: Path, host: str, cidr: str, *, is_listed: bool
) -> None:
    """Release 0.1.0 wrote such rules for hosts in no declared network."""
    own_database.nr.inventory.defaults.data["networks"] = {"data": {"cidr": cidr}}
    own_database.run(deploy_firewall())
    (tmp_path / "rules").write_text(rules_of(own_database[host]))
    script = f"ss() {{ echo 0 0 here there; }}; ip() {{ :; }}\n{_READ}"
    assert ("connection here there" in read("sh", "-c", script, "sh", str(tmp_path / "rules"))) is is_listed


@pytest.mark.parametrize(("source", "is_refused"), [("192.0.2.77", False), (NEIGHBOUR, True)])
def test_any_private_address_may_reach_the_database(own_database: Site, source: str, is_refused: bool) -> None:
    own_database["c1"].answer("read addresses and routes", f"source {MEMBER} {source}\n")
    assert (f"c1 reaches db1 from {source}" in reasons(own_database.run(deploy_firewall()))) is is_refused


def test_a_silent_member_keeps_its_rules(own_database: Site) -> None:
    """The cloud must be repairable while one member is down."""
    own_database["db1"].reachable = False
    report = own_database.run(deploy_firewall())
    assert (report.ok, bool(rules_of(own_database["lb1"]))) == (True, True)
    assert "db1 does not answer, and keeps its rules" in report.to_json()


def test_a_member_whose_read_fails_is_refused(own_database: Site) -> None:
    own_database["db1"].answer("read addresses and routes", Reply("", 1, "ip: not found"))
    assert "ip: not found" in own_database.refusal(deploy_firewall())


def test_a_silent_host_may_have_old_rules(site) -> None:
    site["control1"].reachable = False
    report = site.run(chain(hosts=CLOUD)(update_firewall)())
    assert (report.exit_code, "Its rules may admit" in report.to_json()) == (3, True)
