"""`site.convert_cloud` on scripted hosts: its refusals, the order of its steps, and its way back."""

from __future__ import annotations

import importlib
from functools import partial
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

import nornir_stack
from nornir_stack import Chain, Node, Stage, chain, hosts
from nornir_stack.connections.openstack import get_openstack
from nornir_stack.tasks import system
from nornir_stack.tasks.keys.certificate_authority import authority_certificate, new_authority
from nornir_stack.tasks.keys.master_secret import RECORD
from nornir_stack.tasks.openstack.conversion import checks, steps, way_back
from nornir_stack.tasks.openstack.conversion.old_backup import convert_restored_cloud
from nornir_stack.tasks.openstack.conversion.old_cloud import MARIADB_CONF, SAVE
from nornir_stack.tasks.openstack.services.neutron import ML2_CONF, NEUTRON_CONF
from nornir_stack.tasks.site import convert_cloud
from tests.unit.maintenance.models import stand_in
from tests.unit.script_shell import Shell
from tests.unit.scripted import Reply, reasons

OLD = {
    "defaults": """data:
  networks: {lan: {cidr: 10.0.0.0/24, gateway: 10.0.0.1, pools: [{first: 10.0.0.4, last: 10.0.0.9}]}}
  openstack: {secret: !secret 'file:FOLDER/master', admin_password: !secret 'file:FOLDER/master', network_driver: ovn, https: true}
""",
    "groups": "{controller: {}, compute: {}, storage: {}, cloud: {}, db: {}, loadbalancer: {}}",
    "hosts": """n1: {hostname: 10.0.0.3, groups: [compute, storage]}
cloud1: {groups: [cloud], data: {connection: openstack}, connection_options: {openstack: {extras: {clouds_file: FOLDER/c.yaml}}}}
""",
}
CONTROLLER = "c1: {hostname: 10.0.0.11, groups: [controller], data: {openstack: {dns_name: cloud.example.net}}}"
PROPOSAL = """c1:
  groups: [controller, loadbalancer, db]
  data:
    loadbalancer:
      network: lan
      virtual_address: 10.0.0.2
      name: services.cloud1.internal
      public: {name: cloud.example.net, address: 10.0.0.10}
      listeners: {writes: {port: 3306, mode: single-writer}}
    galera:
      cluster_name: openstack
      network: lan
      address: 10.0.0.11
      datadir: /var/lib/mysql
      buffer_pool_size: 512M
      max_connections: 1000
"""
KEYSTONE = "https://services.cloud1.internal:5000/v3"
ENDPOINTS = [
    {"id": "1", "type": "identity", "interface": "internal", "url": "http://10.0.0.11:5000/v3"},
    {"id": "2", "type": "compute", "interface": "public", "url": "http://10.0.0.11:8774/v2.1"},
    {"id": "3", "type": "dns", "interface": "public", "url": "http://10.0.0.3:9001"},
]
FACTS = "has_cloud\nhas_local_database\nhas_ovn\nhas_s3\n"


def note(task, *, text):
    node = Node(task)
    node.change("true", description=text)
    return node.result()


@pytest.fixture
def old_cloud(scripted, monkeypatch, tmp_path):
    """Return a function that opens an old cloud with the proposed inventory, after `changes` in its text."""
    module = importlib.import_module("nornir_stack.tasks.openstack.conversion.convert")
    for name in ("deploy_galera", "deploy_loadbalancer", "deploy_openstack", "deploy_s3"):
        part = Chain(name, Stage("run", [nornir_stack.bind(note, text=name)], hosts("c1")))
        monkeypatch.setattr(module, name, lambda part=part, **_: part)
    others = {
        system: ("hosts_file", "firewall"),
        module: ("trust_authority", "api_proxy", "write_access_files"),
        steps: (
            "install_galera_packages",
            "write_galera_certificates",
            "write_galera_config",
            "write_member_certificates",
            "bootstrap_ovn",
        ),
        way_back: ("listen", "listen_for_chassis"),
    }
    for owner, names in others.items():
        for name in names:
            monkeypatch.setattr(owner, name, lambda *_, **__: None)
    monkeypatch.setattr(checks, "_old_login", Mock())
    return partial(open_cloud, scripted, monkeypatch, tmp_path)


def open_cloud(scripted, monkeypatch, folder, changes=None, controller=f"{PROPOSAL}  hostname: 10.0.0.11\n"):
    for name, text in {**OLD, "hosts": OLD["hosts"] + controller}.items():
        for old, new in {**(changes or {}), "FOLDER": str(folder)}.items():
            text = text.replace(old, new)  # noqa: PLW2901
        (folder / f"{name}.yaml").write_text(text)
    (folder / "master").touch(0o600)
    (folder / "master").write_text("master-word-q8Zr1mVx4Tn7Lb0W")
    site = scripted(nornir_stack.open(folder))
    for name in site.nr.inventory.hosts.keys() - {"cloud1"}:
        host = site[name]
        host.answer("read the old cloud", FACTS if name == "c1" else "")
        host.answer("uname -n", name)
        host.answer(way_back._BEGIN, lambda _, host=host: host.folders.add(SAVE))
        host.answer_sql("SHOW DATABASES", [{"Database": "nova"}])
        host.answer_sql("FROM keystone.endpoint", ENDPOINTS)
        host.answer_sql("FROM nova.instances", [{"id": "web"}])
        host.answer_sql("task_state", [])
        host.answer_sql("@@datadir", [{"folder": "/var/lib/mysql/"}])
    site["c1"].files[MARIADB_CONF] = ""
    api = site.api = Mock()
    api.config.config = {"auth": {"auth_url": KEYSTONE}, "cacert": "ca.pem", "interface": "internal"}
    api.compute.servers.return_value = [SimpleNamespace(id="web", status="ACTIVE")]
    api.object_store.get.return_value.content = checks._TEXT
    api.session.get.return_value.json.return_value = {"services": []}
    connection = SimpleNamespace(read=lambda call, **_: call(api), change=lambda call, **_: call(api))
    stand_in(monkeypatch, get_openstack, lambda *_: connection)
    return site


def order_of(site, *texts):
    """Return the texts in the order of the changes that have them."""
    return [text for change in site.changes for text in texts if text in change]


def test_the_proposal_has_free_addresses_and_keeps_the_name(old_cloud):
    site = old_cloud({"https: true": "https: false"}, controller=CONTROLLER)
    report = site.run(convert_cloud())
    assert PROPOSAL in reasons(report)
    assert "network_driver: ovn\n    https: true\n# Remove openstack.dns_name" in reasons(report)
    moves = [line for line in reasons(report).splitlines() if " becomes " in line]
    assert moves == [
        f"# http://10.0.0.11:5000/v3 becomes {KEYSTONE}",
        "# http://10.0.0.11:8774/v2.1 becomes https://cloud.example.net/compute/v2.1",
    ]
    assert site.changes == []


def test_a_proposal_without_networks_has_placeholders(old_cloud):
    site = old_cloud({"  networks:": "  #"}, controller=CONTROLLER)
    site["c1"].answer("read the old cloud", "has_cloud\nhas_local_database")
    text = site.refusal(convert_cloud())
    assert "virtual_address: FREE_ADDRESS" in text
    assert "{cidr: NETWORK_OF_THE_CONTROLLER}}\n  openstack:\n    network_driver: openvswitch" in text


@pytest.mark.parametrize(
    ("changes", "refusal"),
    [
        ({"network_driver: ovn": "network_driver: ovn, dns_name: cloud.example.net"}, "Remove openstack.dns_name"),
        ({"  openstack:": "  system: {extra_hosts: {10.0.0.11: [cloud.example.net]}}\n  openstack:"}, "system.extra_hosts"),
        ({"datadir: /var/lib/mysql": "datadir: /srv/mysql"}, "set galera.datadir to /var/lib/mysql"),
        ({"max_connections: 1000": "tls: false"}, "Remove galera.tls"),
        ({"storage]}": "storage, db], data: {galera: {cluster_name: openstack, network: lan}}}"}, "add other members after"),
        ({"[compute, storage]": "[controller]"}, "exactly one host of the role controller"),
        ({"storage]}": "storage], data: {skip: repair}}"}, "needs all hosts of the cloud, also n1"),
        ({"clouds_file: FOLDER/c.yaml": "cloud: old"}, "set 'clouds_file'"),
        ({"https: true": "https: {certificate: /a.pem, key: /a.key}"}, "/a.pem or its key"),
    ],
)
def test_wrong_inventories_are_refused(old_cloud, changes, refusal):
    assert refusal in old_cloud(changes).refusal(convert_cloud())


@pytest.mark.parametrize(
    ("fault", "refusal"),
    [
        (lambda site: site["c1"].answer("read the old cloud"), "does not have a cloud that this library installed"),
        (lambda site: setattr(site["n1"], "reachable", False), "n1"),
        (lambda site: site["c1"].answer("uname -n", "other"), "c1 calls itself other"),
        (lambda site: site["c1"].files.update({RECORD: "other"}), "another secret"),
        (lambda site: site["c1"].answer_sql("task_state", [{"uuid": "web"}]), "Nova is working on the instances web"),
        (lambda site: site["c1"].answer_sql("@@datadir", [{"folder": "/srv"}]), "does not have its data in /var/lib/mysql"),
        (lambda site: site.api.config.config.update(auth={}), f"auth_url: {KEYSTONE}"),
        (lambda site: site.api.config.config.update(cacert=None), "access/ca.pem"),
        (lambda site: site.api.config.config.update(interface="public"), "interface: internal"),
        (
            lambda site: site["c1"].files.update({NEUTRON_CONF: "[database]\nconnection = mysql://", ML2_CONF: ""}),
            "network_driver: openvswitch",
        ),
    ],
)
def test_wrong_hosts_are_refused(old_cloud, fault, refusal):
    site = old_cloud()
    fault(site)
    assert refusal in site.refusal(convert_cloud())


def test_a_cloud_on_galera_needs_its_cluster_with_tls(old_cloud):
    site = old_cloud()
    site["c1"].answer("read the old cloud", "has_cloud")
    assert "c1 is not a member of the Galera cluster yet" in site.refusal(convert_cloud())
    site["c1"].answer("read the old cloud", "has_cloud\nis_member")
    site["c1"].answer_sql("@@ssl_ca", [{"path": None}])
    assert "galera.enable_tls" in site.refusal(convert_cloud())
    site = old_cloud(controller=CONTROLLER)
    site["c1"].answer("read the old cloud", "has_cloud")
    assert "Declare its Galera cluster again" in site.refusal(convert_cloud())


def test_a_cluster_that_replicates_in_clear_text_is_refused_before_the_apis_stop(old_cloud):
    """Its clients may use TLS, but galera.deploy fails for it."""
    galera = "cluster_name: openstack, network: lan, address: 10.0.0.12"
    site = old_cloud({"n1: {": f"d2: {{hostname: 10.0.0.12, groups: [db], data: {{galera: {{{galera}}}}}}}\nn1: {{"})
    site["c1"].answer("read the old cloud", "has_cloud\nis_member")
    site["d2"].answer("read the old cloud", "is_member")
    for name in ("c1", "d2"):
        site[name].files["/ca.pem"] = authority_certificate(new_authority()).decode()
        site[name].answer_sql("@@ssl_ca", [{"path": "/ca.pem"}])
        site[name].answer_sql("wsrep_provider_options", [{"Variable_name": "wsrep_provider_options", "Value": "a = 1"}])
    assert "Replication without TLS is possible" in site.refusal(convert_cloud())
    assert site.changes == []


def test_the_save_is_first_and_ends_after_the_check(old_cloud):
    site = old_cloud()
    assert site.run(convert_cloud(), dry_run=True).ok
    assert site.changes == []
    assert site.run(convert_cloud()).ok
    expected = [
        "store a probe",
        "c1: save /etc and the databases",
        "c1: stop the APIs",
        "galera_new_cluster",
        "old listeners of OVN",
        "deploy_galera",
        "deploy_openstack",
        "deploy_s3",
        "c1: keep the old state",
        "n1: keep the old state",
        "delete the probe",
    ]
    assert order_of(site, *expected, "restore") == expected
    assert [row for _, (_, row) in site["c1"].statements] == ["1", "2"]


def test_nothing_stops_without_a_save(old_cloud):
    site = old_cloud()
    site["c1"].answer("save /etc", Reply(exit_code=1, err="No space left on device"))
    assert not site.run(convert_cloud()).ok
    assert order_of(site, "stop", "begun") == []


def test_an_interrupted_conversion_keeps_its_save_and_its_cluster(old_cloud):
    site = old_cloud()
    site["c1"].answer("read the old cloud", f"has_save\n{FACTS}")
    site["c1"].answer_sql("task_state", [{"uuid": "web"}])
    site["c1"].files |= {f"{SAVE}/restored": "", "/var/lib/mysql/grastate.dat": ""}
    assert site.run(convert_cloud()).ok
    assert order_of(site, "c1: save", "n1: save", "store a probe", "galera_new_cluster") == ["n1: save"]
    assert f"{SAVE}/restored" not in site["c1"].files


@pytest.mark.parametrize(
    ("fault", "problem"),
    [
        (lambda api: api.compute.servers.return_value.clear(), "does not show the instances web"),
        (lambda api: setattr(api.object_store.get.return_value, "content", b""), "Swift does not return"),
    ],
)
def test_a_failed_check_leads_back(old_cloud, fault, problem):
    """A host that cannot be restored keeps its save, and the others go back."""
    site = old_cloud()
    fault(site.api)
    site["n1"].answer("restore the configuration", Reply(exit_code=1))
    site.api.session.get.return_value.json.return_value = {
        "services": [{"binary": "nova-compute", "host": "n1", "status": "enabled", "state": "down"}]
    }
    text = reasons(site.run(convert_cloud()))
    assert problem in text
    assert "nova-compute on n1 is down" in text
    expected = ["single servers", "c1: restore the configuration", "restore the endpoints", "c1: restart", "c1: keep the old"]
    assert order_of(site, *expected, "n1: restart", "n1: keep") == expected


def test_a_converted_cloud_stays(old_cloud):
    site = old_cloud()
    site["c1"].answer("read the old cloud", "has_cloud\nhas_proxy")
    assert (site.run(convert_cloud()).ok, site.changes) == (True, [])
    site["n1"].answer("read the old cloud", "has_save")
    assert site.run(convert_cloud()).ok
    assert site.changes == [f"n1: keep the old state in {way_back.ARCHIVE}"]


def test_only_an_old_backup_gets_new_endpoints(old_cloud):
    restore = chain(hosts=hosts("c1"))(convert_restored_cloud)
    site = old_cloud()
    site["c1"].answer_sql("FROM keystone.endpoint", [{**ENDPOINTS[0], "url": KEYSTONE}, ENDPOINTS[1]])
    assert (site.run(restore()).ok, site.changes) == (True, [])
    site["c1"].answer_sql("FROM keystone.endpoint", ENDPOINTS)
    assert site.run(restore()).ok
    assert order_of(site, "n1: stop", "move the") == ["n1: stop", "move the", "move the"]


def test_the_data_of_the_old_rabbitmq_survive_a_repetition(tmp_path):
    shell = Shell(tmp_path, "systemctl")
    empty = shell.move(steps._EMPTY_RABBITMQ, "/var/lib/rabbitmq", "/etc/rabbitmq")
    for text in ("old", "after a reboot"):
        shell.write({"var/lib/rabbitmq/mnesia/users": text})
        assert shell.run(empty).returncode == 0
    shell.write({"var/lib/rabbitmq/mnesia/users": "new", "etc/rabbitmq/conf.d/50-nornir-stack.conf": ""})
    assert shell.run(empty).returncode == 0
    assert shell.read("var/lib/rabbitmq") == {"mnesia/users": "new", "mnesia.before-conversion/users": "old"}

    shell.write({"data/grastate.dat": "", "data/ibdata1": "rows"})
    restore = shell.move(way_back._RESTORE_CLUSTERS, "/var/lib/rabbitmq", "/etc/rabbitmq", "/var/lib/ovn")
    for _ in range(2):
        assert shell.run(restore, "/data").returncode == 0
    assert (shell.read("var/lib/rabbitmq"), shell.read("data")) == ({"mnesia/users": "old"}, {"ibdata1": "rows"})


@pytest.mark.parametrize(
    ("controller", "is_named"),
    [
        (CONTROLLER, True),
        (CONTROLLER.replace("data: {", "data: {packstack: {}, "), False),
        (f"{PROPOSAL}  hostname: 10.0.0.11\n", False),
    ],
    ids=["old", "packstack", "converted"],
)
def test_the_check_of_the_inventory_names_the_conversion(old_cloud, tmp_path, controller, is_named):
    """An operator who upgrades learns of it before a command refuses."""
    old_cloud(controller=controller)
    warnings = [str(warning) for warning in nornir_stack.load(tmp_path).warnings]
    assert any("site.convert_cloud" in warning for warning in warnings) == is_named
