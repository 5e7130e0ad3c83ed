"""Each option has one owner: the operator's value wins in every command, or the inventory is refused."""

from __future__ import annotations

from configparser import ConfigParser
from typing import TYPE_CHECKING, Any

import pytest

from nornir_stack import Node, Secret, UsageError, bind, hosts, settings_of
from nornir_stack.remote_files.ini import get_values
from nornir_stack.tasks.openstack.config.apply import READ_TIMES, edit_config, edit_file, host_files
from nornir_stack.tasks.openstack.config.reserved_options import is_reserved
from nornir_stack.tasks.openstack.config.settings import ConfigSettings
from nornir_stack.tasks.openstack.neutron.bridge_mappings import bridge_mappings
from nornir_stack.tasks.openstack.neutron.ml2_config import allow_provider_networks
from nornir_stack.tasks.openstack.service_setup.install_service import deploy_service
from nornir_stack.tasks.openstack.services.neutron import AGENT_FILES, ML2_CONF, OVS_AGENT
from nornir_stack.tasks.openstack.services.nova import COMPUTE_CONF, NOVA_CONF, compute_configuration
from nornir_stack.tasks.openstack.services.registry import SERVICES
from nornir_stack.tasks.openstack.swift.proxy import PROXY_CONF, write_proxy_config
from nornir_stack.tasks.openstack.swift.proxy_config import get_filter, with_access_rules, with_defaults
from nornir_stack.tasks.openstack.topology import get_topology
from tests.unit.openstack.cloud_hosts import Units, cloud_fleet
from tests.unit.openstack.neutron.examples import PUBLIC
from tests.unit.openstack.service_setup.test_deploy_steps import Controller

if TYPE_CHECKING:
    from collections.abc import Callable

    from tests.unit.scripted import Script, Site

ROLES = {"controller": ["c1"], "compute": ["n1"], "network": ["n1"]}
N1 = hosts("n1")
PROXY = "[pipeline:main]\npipeline = authtoken proxy-server\n\n[filter:authtoken]\ninclude_service_catalog = False\n"


def build(scripted: Script, files: dict[str, Any]) -> Site:
    data = {"n1": {"config": {"files": files}}, "cloud1": {"neutron": {"provider_networks": {"public": PUBLIC}}}}
    site = scripted(cloud_fleet(ROLES, data))
    Units(site["n1"])
    return site


def as_task(action: Callable[[Node], object]) -> Any:
    def edit(task: Any) -> Any:
        node = Node(task)
        action(node)
        return node.result()

    return edit


def test_a_deployment_writes_the_declared_values(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> None:
    """They replace and remove its own options, and come back after a restore. `config.apply` then has nothing to do."""
    controller = Controller(scripted, monkeypatch, workers=2)
    uwsgi = SERVICES["nova"].uwsgi[0]
    nova = {"DEFAULT": {"allow_resize_to_same_host": False, "debug": True}, "Scheduler": {"workers": None}}
    controller.site.nr.inventory.hosts["ctl"].data["config"] = {"files": {NOVA_CONF: nova, uwsgi: {"uwsgi": {"processes": 5}}}}
    controller.commands("nova")
    written = ConfigParser(interpolation=None, default_section="")
    written.read_string(controller.host.files[NOVA_CONF] + controller.host.files[uwsgi])
    assert (written["DEFAULT"]["allow_resize_to_same_host"], written["DEFAULT"]["debug"]) == ("false", "true")
    assert ("workers" in written["scheduler"], written["conductor"]["workers"]) == (False, "2")
    assert dict(written["uwsgi"]) == {"processes": "5", "threads": "1"}
    controller.host.answer(READ_TIMES, f"file 1 {NOVA_CONF}\nfile 1 {uwsgi}\nboot 2\n")
    for command in (bind(deploy_service, service="nova"), host_files):
        assert controller.run(command).ok
        assert controller.site.changes == []


@pytest.mark.parametrize(("declared", "is_ok"), [({COMPUTE_CONF: {"DEFAULT": {"debug": True}}}, True), ({}, False)])
def test_a_later_file_may_override_a_task_if_that_is_declared(scripted: Script, declared: Any, is_ok: bool) -> None:
    """Otherwise the option of the task would silently have no effect."""
    site = build(scripted, declared)
    site["n1"].files[COMPUTE_CONF] = "[DEFAULT]\ndebug = true\n"
    reads = f"reads nova-compute.service {NOVA_CONF}\nreads nova-compute.service {COMPUTE_CONF}\n"
    site["n1"].answer(READ_TIMES, f"{reads}boot 1\nId=nova-compute.service\nActiveState=active\n")
    assert site.run(as_task(lambda node: edit_config(node, NOVA_CONF, {"DEFAULT": {"debug": False}})), on=N1).ok is is_ok


def test_swifts_proxy_keeps_the_declared_values(scripted: Script) -> None:
    """Its file is edited as a text."""
    site = build(scripted, {PROXY_CONF: {"DEFAULT": {"workers": 7}, "app:proxy-server": {"account_autocreate": None}}})
    files = site["n1"].files
    files[PROXY_CONF] = PROXY
    write = as_task(lambda node: write_proxy_config(node, with_defaults(files[PROXY_CONF], "127.0.0.1", 2)))
    assert site.run(write, on=N1).ok
    assert get_values(files[PROXY_CONF], "DEFAULT", "workers") == ("7",)
    assert "account_autocreate" not in files[PROXY_CONF]
    first = files[PROXY_CONF]
    assert site.run(write, on=N1).ok
    assert files[PROXY_CONF] == first


@pytest.mark.parametrize(
    ("path", "section", "option", "task", "fitting"),
    [
        (NOVA_CONF, "DEFAULT", "debug", bind(edit_file, path=NOVA_CONF, values={"DEFAULT": {"debug": True}}), "true"),
        (AGENT_FILES[OVS_AGENT], "ovs", "bridge_mappings", bind(bridge_mappings, mappings={"a": "br-a"}), "b:br-b, a:br-a"),
        (ML2_CONF, "ml2_type_flat", "flat_networks", as_task(allow_provider_networks), "*"),
        (
            PROXY_CONF,
            "pipeline:main",
            "pipeline",
            as_task(lambda node: write_proxy_config(node, PROXY)),
            "authtoken proxy-server",
        ),
        (
            NOVA_CONF,
            "neutron",
            "username",
            as_task(lambda node: edit_config(node, NOVA_CONF, {"neutron": {"username": "a"}})),
            "a",
        ),
    ],
)
def test_a_command_that_needs_another_value_refuses(
    scripted: Script, *, path: str, section: str, option: str, task: Any, fitting: str
) -> None:
    """It neither undoes the declared value, nor succeeds without its own effect."""
    refusal = build(scripted, {path: {section: {option: "other"}}}).refusal(task, on=N1)
    assert f"needs another value of [{section}] {option} in {path}" in refusal
    site = build(scripted, {path: {section: {option: fitting}}})
    assert site.run(task, on=N1).ok
    assert get_values(site["n1"].files[path], section, option) == (fitting,)


@pytest.mark.parametrize("is_own", [True, False])
def test_the_inventory_may_not_declare_a_reserved_option(is_own: bool) -> None:
    """In a cloud that others installed, the operator owns all options."""
    files = {"/etc/nova/nova.conf.d/own.conf": {"Database": {"connection": "sqlite://", "max_pool_size": 5}}}
    inventory = cloud_fleet(ROLES, {"c1": {"config": {"files": files}}}, virtual_ips=is_own).inventory
    problems = ConfigSettings.check({"c1": settings_of(inventory.hosts["c1"], ConfigSettings)}, inventory)
    expected = "only the deployment may set [Database] connection in /etc/nova/nova.conf.d/own.conf. Remove it here"
    assert [problem.text for problem in problems] == ([expected] if is_own else [])


def test_a_password_for_swift_is_not_ignored() -> None:
    """The deployment derives it."""
    nr = cloud_fleet({**ROLES, "storage": ["s1"]}, {"s1": {"swift": {"password": Secret(literal="the-word-of-swift")}}})
    with pytest.raises(UsageError, match=r"s1: .* Remove swift\.password"):
        get_topology(nr.inventory)


def test_each_derived_secret_is_reserved() -> None:
    """A declared copy would stop the cloud at the next change of the secret."""
    topology = get_topology(cloud_fleet(ROLES, telemetry=True, balancer_driver="fake").inventory)
    configurations = [service.configuration(topology) for service in SERVICES.values() if service.configuration]
    secrets = []
    for files in (*configurations, compute_configuration(topology, "192.0.2.11")):
        for path, sections in files.items():
            for section, options in sections.items():
                secrets += [(path, section, option) for option, value in options.items() if isinstance(value, Secret)]
    assert len(secrets) > 30
    assert [secret for secret in secrets if not is_reserved(*secret)] == []


def test_each_api_obeys_access_rules() -> None:
    """keystonemiddleware needs the type of the catalog. Without the role, a restricted token would pass as that of a service."""
    topology = get_topology(cloud_fleet(ROLES, balancer_driver="fake").inventory)
    checks = {"swift": get_filter(with_access_rules(PROXY), "authtoken")}
    for name, service in SERVICES.items():
        if service.configuration and service.catalog_entry and name != "keystone":
            files = service.configuration(topology).values()
            (checks[name],) = [sections["keystone_authtoken"] for sections in files if "keystone_authtoken" in sections]
    for name, options in checks.items():
        assert options["service_type"] == SERVICES[name].catalog_entry.type
        assert (options["service_token_roles"], options["service_token_roles_required"]) == ("service", "true")
    assert checks["swift"]["include_service_catalog"] == "true"
