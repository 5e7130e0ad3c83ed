"""The steps of `openstack.deploy` on a scripted controller: a second run keeps keys, passwords, endpoints and cells."""

from __future__ import annotations

from configparser import ConfigParser
from types import SimpleNamespace
from typing import TYPE_CHECKING, Any

import pymysql
import pytest
import yaml
from keystoneauth1.exceptions.connection import SSLError

from nornir_stack import ConnectError, Node, bind, hosts
from nornir_stack.tasks.galera.setup.password_hashes import native_hash
from nornir_stack.tasks.openstack.horizon.deploy import deploy_horizon
from nornir_stack.tasks.openstack.keystone import register
from nornir_stack.tasks.openstack.keystone.register import register_services
from nornir_stack.tasks.openstack.mariadb import databases as databases_module
from nornir_stack.tasks.openstack.mariadb.databases import databases, read_database_authority
from nornir_stack.tasks.openstack.proxies.https import check_client, https_site
from nornir_stack.tasks.openstack.security.node_policies import POLICIES, policy_file
from nornir_stack.tasks.openstack.service_setup import first_start
from nornir_stack.tasks.openstack.service_setup.install_service import deploy_service
from nornir_stack.tasks.openstack.services.cinder import BACKUP_POLICY, NO_BACKUPS
from nornir_stack.tasks.openstack.services.octavia import CERTIFICATES
from nornir_stack.tasks.openstack.services.registry import SERVICES
from nornir_stack.tasks.openstack.topology import get_topology
from tests.unit.maintenance.models import Systemd, set_host_name
from tests.unit.openstack.scripted_cloud import Cloud
from tests.unit.scripted import reasons
from tests.unit.system.models import Apt

if TYPE_CHECKING:
    from nornir_stack.reports.report import Report
    from tests.unit.scripted import Script

KEYS = ["/etc/keystone/fernet-keys/0", "/etc/keystone/credential-keys/0"]
DEFAULT_SITE, SSL_MODULE = "/etc/apache2/sites-enabled/default-ssl.conf", "/etc/apache2/mods-enabled/ssl.load"
RESTART_APACHE = "ctl: systemctl restart -- apache2.service"


class Controller(Cloud):
    """A controller with the packages of all services, and with complete databases.

    Attributes:
        rows: Words of a query, to its rows or its error. Other queries find one row.
    """

    def __init__(self, scripted: Script, monkeypatch: pytest.MonkeyPatch, **openstack: Any) -> None:
        super().__init__(
            scripted,
            monkeypatch,
            {"compute": ["n1"], "network": ["n1"], "db": ["db1"]},
            {"network_driver": "openvswitch", **openstack},
            virtual_ips=True,
        )
        self.host = self.site["ctl"]
        self.topology = get_topology(self.site.nr.inventory)
        self.rows: dict[str, Any] = {"alembic_version": [("head",)], "cell_mappings": [("cell0",), ("cell1",)]}
        for service in SERVICES.values():
            if service.configuration and service in self.topology.services:
                self.host.files |= dict.fromkeys(service.configuration(self.topology), "")
        self.systemd = Systemd(self.host, "memcached.service", "apache2.service", "rabbitmq-server.service")
        set_host_name(self.host, "ctl")
        self.host.answer("read the migrations", self._list_revisions)
        monkeypatch.setattr(databases_module, "_fetch", self._query)

    def run(self, task: Any, **options: Any) -> Report:
        self.site.changes.clear()
        return self.site.run(task, on=hosts("ctl"), **options)

    def commands(self, service: str) -> list[str]:
        """Deploy a service. Return the changes, except those of files and units."""
        assert self.run(bind(deploy_service, service=service)).ok
        changes = [change.removeprefix("ctl: ") for change in self.site.changes]
        return [change for change in changes if not change.startswith(("write", "systemctl", "create the directory"))]

    def _list_revisions(self, command: Any) -> str:
        return "".join(f"== {folder}\nrevision = 'head'\n" for folder in command.argv[4:])

    def _query(self, *arguments: Any) -> Any:
        rows = next((rows for words, rows in self.rows.items() if words in arguments[3]), [(1,)])
        if isinstance(rows, Exception):
            raise rows
        return rows


@pytest.fixture
def controller(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> Controller:
    return Controller(scripted, monkeypatch)


def test_keystone_is_bootstrapped_once(controller: Controller) -> None:
    """New keys would end all tokens, and a second bootstrap would overwrite the endpoints."""
    controller.rows |= {"alembic_version": pymysql.MySQLError(1146, "no table"), "FROM endpoint": []}
    assert [change.split()[1] for change in controller.commands("keystone")] == [
        "db_sync",
        "fernet_setup",
        "bootstrap",
    ]
    assert controller.site.changes[-1] == "ctl: systemctl start -- keystone.service"
    assert len(controller.host.files[KEYS[1]]) == 44  # Fernet's format
    controller.rows = {"alembic_version": [("head",)]}
    controller.host.files |= dict.fromkeys(KEYS, "key")
    assert controller.run(bind(deploy_service, service="keystone")).ok
    assert controller.site.changes == []


@pytest.mark.parametrize(
    ("error", "reason"),
    [(pymysql.MySQLError(1045, "denied"), "cannot read the database"), (ConnectError("no"), "cannot connect")],
)
def test_a_silent_database_is_not_an_empty_one(controller: Controller, error: Exception, reason: str) -> None:
    """Otherwise Keystone would be bootstrapped again."""
    controller.rows["FROM endpoint"] = error
    assert reason in reasons(controller.run(bind(deploy_service, service="keystone")))
    assert "ctl: keystone-manage bootstrap" not in controller.site.changes


def test_existing_cells_are_not_created_again(controller: Controller) -> None:
    """A second cell with the same database would show each instance twice."""
    assert controller.commands("nova") == []
    controller.rows["alembic_version"] = [("older",)]
    assert controller.commands("nova") == ["nova-manage api_db sync", "nova-manage db sync"]
    controller.rows |= {"alembic_version": [("head",)], "cell_mappings": [("cell0",)]}
    assert controller.commands("nova")[2:] == ["nova-manage cell_v2 create_cell"]


def test_keystone_has_one_thread(controller: Controller) -> None:
    """With more, a request can run with the token of another user."""
    path = "/etc/keystone/keystone-uwsgi.ini"
    controller.host.files[path] = "[uwsgi]\nthreads = 8\n"
    controller.commands("keystone")
    assert "threads = 1\n" in controller.host.files[path]


def test_cinder_gets_the_options_that_tempest_found_missing(controller: Controller) -> None:
    """The proofs cloud-members and cloud-tempest test their effects."""
    controller.host.files["/etc/cinder/cinder.conf"] = "[keystone_authtoken]\nservice_token_roles = admin\n"
    controller.commands("cinder")
    options = ConfigParser(interpolation=None)
    options.read_string(controller.host.files["/etc/cinder/cinder.conf"])
    assert options["keystone_authtoken"]["service_token_roles"] == "service"
    assert options["nova"]["timeout"] == "30"
    assert "signature_verified" in options["DEFAULT"]["glance_core_properties"]


@pytest.mark.parametrize(("service", "option"), [("keystone", "memcache_dead_retry"), ("nova", "memcache_pool_dead_retry")])
def test_a_service_soon_returns_to_its_cache(controller: Controller, service: str, option: str) -> None:
    """The proof cloud-faults tests the effect."""
    controller.commands(service)
    assert f"\n{option} = 2\n" in controller.host.files[f"/etc/{service}/{service}.conf"]


def test_services_keep_their_name(controller: Controller) -> None:
    """Instances belong to the service with the old name."""
    controller.host.files["/etc/nova/nova.conf"] = "[DEFAULT]\nhost = old\n"
    controller.commands("nova")
    assert "host = old\n" in controller.host.files["/etc/nova/nova.conf"]
    controller.host.files["/etc/nova/nova.conf"] = ""
    set_host_name(controller.host, "other")
    controller.commands("nova")
    assert "\nhost = ctl\n" not in controller.host.files["/etc/nova/nova.conf"]


def test_services_that_cannot_be_deployed(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> None:
    """Another network driver would cut the networks of all instances."""
    controller = Controller(scripted, monkeypatch, network_driver="ovn")
    controller.host.files["/etc/neutron/neutron.conf"] = "[database]\nconnection = mysql://neutron\n"
    for service, reason in (("neutron", "openvswitch"), ("swift", "Unknown service"), ("nvoa", "Unknown service")):
        assert reason in controller.site.refusal(bind(deploy_service, service=service), on=hosts("ctl"))


def test_lost_networks_are_rebuilt_before_neutron_starts(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> None:
    """Its maintenance worker would create a few of them, and the instances would stay without their ports."""
    controller = Controller(scripted, monkeypatch, network_driver="ovn")
    controller.rows["FROM ports"] = []
    controller.host.answer("list the networks in OVN", "")
    controller.host.answer("list the ports in OVN", "")
    controller.commands("neutron")
    steps = [change for change in controller.site.changes if "in OVN" in change or "systemctl start" in change]
    assert steps[0] == "ctl: create Neutron's networks in OVN"
    assert "ctl: systemctl start -- neutron-ovn-maintenance-worker.service" in steps


def test_octavia_keeps_its_authority(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> None:
    """Amphorae trust only this one."""
    controller = Controller(scripted, monkeypatch, balancer_driver="fake")
    assert controller.commands("octavia") == [f"create Octavia's certificates in {CERTIFICATES}"]
    controller.host.folders.add(CERTIFICATES)
    assert controller.commands("octavia") == []


def test_octavia_with_ovn_changes_once(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> None:
    """It needs no authority."""
    controller = Controller(scripted, monkeypatch, balancer_driver="ovn", network_driver="ovn")
    assert controller.commands("octavia") == []
    controller.commands("octavia")
    assert controller.site.changes == []


def test_ceilometer_upgrades_only_missing_types(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> None:
    """It has no database of its own to migrate."""
    controller = Controller(scripted, monkeypatch, telemetry=True)
    controller.host.answer("python3 -", "instance flavor\n")
    controller.rows["resource_type"] = [("instance", "{}")]
    assert controller.commands("ceilometer") == ["ceilometer-upgrade: create or update 1 resource types in Gnocchi"]
    controller.rows["resource_type"] = [("instance", '{"flavor": 1}')]
    assert controller.commands("ceilometer") == []
    assert controller.host.commands("read the migrations") == []


def test_a_complete_database_server_stays_unchanged(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> None:
    """Only a wrong password is replaced."""
    site = Cloud(scripted, monkeypatch, virtual_ips=True).site
    password = get_topology(site.nr.inventory).password("database keystone")
    site["ctl"].answer_sql("SCHEMATA", [{"SCHEMA_NAME": "keystone"}])
    site["ctl"].answer_sql("SHOW GRANTS", [{"grants": "GRANT ALL PRIVILEGES ON `keystone`.* TO `keystone`@`%`"}])
    for stored in ("*OTHER", native_hash(password.reveal())):
        site["ctl"].answer_sql("mysql.user", [{"hash": stored, "ssl_type": "ANY"}])
        assert site.run(databases, on=hosts("ctl")).ok
    assert site.changes == ["ctl: set the password of keystone@%"]


@pytest.mark.parametrize(("ssl_type", "is_changed"), [("", True), ("ANY", False), ("X509", False)])
def test_the_users_of_the_services_need_tls(
    scripted: Script, monkeypatch: pytest.MonkeyPatch, ssl_type: str, is_changed: bool
) -> None:
    """A stricter rule of the operator stays."""
    site = Cloud(scripted, monkeypatch, virtual_ips=True).site
    site["ctl"].answer_sql("SCHEMATA", [{"SCHEMA_NAME": "keystone"}])
    site["ctl"].answer_sql("SHOW GRANTS", [{"grants": "GRANT ALL PRIVILEGES ON `keystone`.* TO `keystone`@`%`"}])
    site["ctl"].answer_sql("mysql.user", [{"hash": "*OTHER", "ssl_type": ssl_type}])
    assert site.run(databases, on=hosts("ctl")).ok
    assert ("ctl: require TLS from keystone@%" in site.changes) is is_changed


@pytest.mark.parametrize("path", [None, "/etc/mysql/damaged.pem"])
def test_a_member_without_a_ca_is_refused(scripted: Script, monkeypatch: pytest.MonkeyPatch, path: str | None) -> None:
    """The services could not check their database."""
    site = Cloud(scripted, monkeypatch, virtual_ips=True).site
    site["ctl"].files["/etc/mysql/damaged.pem"] = "damaged"
    site["ctl"].answer_sql("@@ssl_ca", [{"path": path}])
    assert "Run galera.enable_tls" in site.refusal(read_database_authority, on=hosts("ctl"))


@pytest.mark.parametrize("service", ["nova", "neutron"])
def test_a_service_gets_its_rules_for_compute_nodes(controller: Controller, service: str) -> None:
    controller.commands(service)
    assert yaml.safe_load(controller.host.files[policy_file(service)]) == POLICIES[service]


@pytest.mark.parametrize("has_module", [True, False])
def test_a_working_default_site_stays(controller: Controller, has_module: bool) -> None:
    """Without its module, the site would stop Apache, so a file keeps updates from enabling it. A second run does not restart Apache."""
    controller.host.files |= dict.fromkeys([DEFAULT_SITE, SSL_MODULE] if has_module else [DEFAULT_SITE], "")
    assert controller.run(deploy_horizon).ok
    assert controller.site.changes[-1] == RESTART_APACHE
    assert controller.host.files[DEFAULT_SITE].startswith("# Written by nornir_stack") != has_module
    assert controller.run(deploy_horizon).changed == ()


def test_apache_does_not_restart_with_a_missing_certificate(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> None:
    """It would not start again."""
    controller = Controller(scripted, monkeypatch, https={"certificate": "/etc/ssl/own.pem", "key": "/etc/ssl/own.key"})
    assert "or its key does not exist" in controller.site.refusal(https_site, on=hosts("ctl"))


def test_a_client_of_the_public_endpoints_must_trust_their_certificate(controller: Controller) -> None:
    controller.api.config.config = {"auth": {"auth_url": "https://cloud.test/identity/v3"}}
    controller.api.session.get.side_effect = SSLError()
    assert "does not trust the certificate of https://cloud.test" in controller.site.refusal(check_client, on=hosts("cloud1"))


@pytest.mark.parametrize(("can_log_in", "changes"), [(True, []), (False, ["cloud1: set the password of the user swift"])])
def test_registered_services_keep_their_endpoints(
    scripted: Script, monkeypatch: pytest.MonkeyPatch, can_log_in: bool, changes: list[str]
) -> None:
    """An operator has moved them. Only a wrong password is replaced."""
    cloud = Cloud(scripted, monkeypatch, {"storage": ["st1"]}, virtual_ips=True)
    cloud.services["swift"] = "object-store"
    for interface in ("public", "internal", "admin"):
        cloud.add_endpoint(service_id="swift", interface=interface, url="https://moved")
    identity = cloud.api.identity
    identity.users.return_value = [
        SimpleNamespace(name="swift", id="u", domain_id="default", options={register.NO_LOCKOUT: True})
    ]
    identity.find_role.return_value = SimpleNamespace(id="r")
    identity.role_assignments.return_value = [SimpleNamespace(user={"id": "u"}, role={"id": "r"})]
    monkeypatch.setattr(register, "can_log_in", lambda *_: can_log_in)
    assert cloud.site.run(register_services, on=hosts("cloud1")).ok
    assert cloud.site.changes == changes


def test_the_packages_do_not_start_a_service(controller: Controller) -> None:
    """It would answer with the options of its package, before its database is ready."""
    apt = Apt(controller.host)
    assert controller.run(bind(deploy_service, service="glance")).ok
    assert "glance-api" in apt.not_started


def test_a_cloud_without_swift_refuses_backups_of_volumes(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> None:
    """Otherwise Cinder would accept a backup, which then ends in `error`."""
    controller = Controller(scripted, monkeypatch)
    assert controller.run(lambda task: first_start._prepare_cinder(Node(task), controller.topology)).ok
    assert controller.host.files[BACKUP_POLICY] == NO_BACKUPS


def test_strangers_cannot_lock_out_the_services_or_the_library(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> None:
    """Other users keep the lock-out."""
    cloud = Cloud(scripted, monkeypatch, {"storage": ["st1"]}, virtual_ips=True)
    names = ("swift", "admin", "alice")
    cloud.api.current_user_id = "admin"
    cloud.api.identity.users.return_value = [
        SimpleNamespace(name=name, id=name, domain_id="default", options={}) for name in names
    ]
    cloud.api.identity.role_assignments.return_value = []
    monkeypatch.setattr(register, "can_log_in", lambda *_: True)
    cloud.site.run(register_services, on=hosts("cloud1"))
    calls = [(call.args, call.kwargs) for call in cloud.api.identity.update_user.call_args_list]
    assert calls == [((name,), {"options": {"ignore_lockout_failure_attempts": True}}) for name in names[:2]]
