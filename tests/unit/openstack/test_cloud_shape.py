"""A cloud on Ceph behind virtual IPs, as `init --cloud` declares it. An existing cloud never changes its shape."""

from __future__ import annotations

import json
import subprocess
from importlib import import_module
from typing import TYPE_CHECKING, Any
from unittest.mock import Mock
from urllib.parse import urlsplit

import pytest

import nornir_stack
from nornir_stack import Chain, MemberState, Run, Stage, UsageError, bind, chain, hosts
from nornir_stack.tasks import system
from nornir_stack.tasks.keys.master_secret import next_secret
from nornir_stack.tasks.openstack.existing.shape import PROXY_CONFIG
from nornir_stack.tasks.openstack.keystone.register import service_entries
from nornir_stack.tasks.openstack.neutron.ovn_cluster import (
    bootstrap_ovn,
    forget_ovn_member,
    format_options,
    parse_ovn,
    prepare_ovn,
)
from nornir_stack.tasks.openstack.proxies import haproxy as api_proxy
from nornir_stack.tasks.openstack.proxies import https
from nornir_stack.tasks.openstack.rabbitmq.cluster import (
    bootstrap_rabbitmq,
    forget_rabbitmq_member,
    prepare_rabbitmq,
    with_erlang_options,
)
from nornir_stack.tasks.openstack.service_setup.inspect_controller import inspect_controller
from nornir_stack.tasks.openstack.services import cinder, glance, nova
from nornir_stack.tasks.openstack.topology import get_topology
from nornir_stack.tasks.system.hostnames import hosts_file
from tests.unit.cli.clouds import init_cloud
from tests.unit.installed_host import InstalledHost
from tests.unit.maintenance.models import note_task, set_host_name, stand_in
from tests.unit.scripted import Reply, reasons

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from nornir.core import Nornir

    from tests.unit.scripted import Script

CONTROLLER = "172.16.99.11"
OWN_ADDRESS = {"my_ip", "bind_host", "html5proxy_host", "server_listen", "server_proxyclient_address"}


@pytest.fixture
def nr(tmp_path: Path) -> Nornir:
    init_cloud(tmp_path)
    nr = nornir_stack.open(tmp_path / "inventory")
    nr.inventory.defaults.data["openstack"] |= {"telemetry": True, "balancer_driver": "ovn"}
    return nr


def remove_role(nr: Nornir, host: str, role: str) -> None:
    nr.inventory.hosts[host].groups.remove(nr.inventory.groups[role])


def test_no_client_names_the_controller(nr: Nornir) -> None:
    """Only the lists of OVN's members do. Each service that sends messages uses quorum queues."""
    topology = get_topology(nr.inventory)
    entries = [entry for entry in service_entries(nr.inventory) if entry.url]
    assert {urlsplit(entry.url).hostname for entry in entries} == {"services.shop.internal"}
    assert {urlsplit(entry.https_url).hostname for entry in entries} == {"shop.internal"}

    files = [service.configuration(topology) for service in topology.services if service.configuration]
    files.append(nova.compute_configuration(topology, "172.16.99.1"))
    naming = set()
    for sections in (sections for file in files for sections in file.values()):
        assert ("transport_url" in sections.get("DEFAULT", {})) == ("oslo_messaging_rabbit" in sections)
        values = [(option, value) for options in sections.values() for option, value in options.items()]
        texts = [(option, value.reveal() if isinstance(value, nornir_stack.Secret) else str(value)) for option, value in values]
        naming |= {option for option, text in texts if CONTROLLER in text or "127.0.0.1" in text or "control1" in text}
    assert naming - OWN_ADDRESS == {"ovn_nb_connection", "ovn_sb_connection", "memcache_servers", "memcached_servers"}


def test_the_public_virtual_ip_has_only_https(nr: Nornir) -> None:
    topology = get_topology(nr.inventory)
    listeners = api_proxy.list_listeners(topology, {"control1": CONTROLLER})
    assert [listener.port for listener in listeners if listener.address == "172.24.4.2"] == [443, 8443]


def test_all_hosts_get_the_names(nr: Nornir, scripted: Script) -> None:
    site = scripted(nr)
    assert site.run(hosts_file, on=hosts("host1")).ok
    assert "172.16.99.10 services.shop.internal\n172.24.4.2 shop.internal\n" in site["host1"].files["/etc/hosts"]


def test_pools_and_clusters_exist_before_the_services(nr: Nornir, scripted: Script, monkeypatch: pytest.MonkeyPatch) -> None:
    """Each cluster is prepared before it forms. The units of the services would otherwise start a RabbitMQ of its own."""
    steps = import_module("nornir_stack.tasks.openstack.deploy")
    for name in (
        "write_access_files",
        "ceph_pools",
        "ceph_users",
        "api_proxy",
        "prepare_rabbitmq",
        "prepare_ovn",
        "open_ovn_databases",
    ):
        stand_in(monkeypatch, getattr(steps, name), note_task(name))
    stand_in(monkeypatch, system.hosts_file, note_task("hosts_file"))
    stand_in(monkeypatch, steps.trust_authority, note_task("trust_authority"))
    stand_in(monkeypatch, steps.node_packages, lambda task: nornir_stack.Node(task).result())

    def noting(name: str) -> Mock:
        return Mock(return_value=Chain(name, Stage("note", [note_task(name)], hosts("control1"))))

    monkeypatch.setattr(steps, "databases_in_cluster", noting("databases"))
    monkeypatch.setattr(steps, "RABBITMQ", Mock(form=noting("form_rabbitmq")))
    monkeypatch.setattr(steps, "OVN", Mock(form=noting("form_ovn")))

    @chain("foundation", hosts=hosts("host1", "control1", "shop"))
    def foundation(run: Run) -> None:
        steps._deploy_foundation(run, get_topology(nr.inventory))

    site = scripted(nr)
    assert reasons(site.run(foundation())) == ""
    changes = [change.partition(": ")[2] for change in site.changes]
    assert changes[-1] == "ceph_users"
    changes.remove("ceph_pools")  # in the background
    assert changes == [
        *["hosts_file"] * 2,
        *["trust_authority"] * 2,
        "write_access_files",
        "databases",
        "api_proxy",
        "prepare_rabbitmq",
        "form_rabbitmq",
        "prepare_ovn",
        "form_ovn",
        "open_ovn_databases",
        "ceph_users",
    ]


def test_start_options_of_others_stay() -> None:
    first = api_proxy.with_loopback_address(["USE_SYSLOG=yes"])
    assert api_proxy.with_loopback_address(first) == first
    assert first[0] == "USE_SYSLOG=yes"


@pytest.mark.parametrize(
    ("files", "role", "reason"),
    [
        ({glance.GLANCE_CONF: "[DEFAULT]\nenabled_backends = files:file\n"}, None, "cannot move to Ceph"),
        ({glance.GLANCE_CONF: "[DEFAULT]\nenabled_backends = ceph:rbd\n"}, ("host1", "ceph"), "has its data in Ceph"),
        ({"/etc/keystone/fernet-keys/0": "key"}, None, "was built without virtual IPs"),
        ({PROXY_CONFIG: "listen keystone"}, None, "was built without TLS"),
    ],
)
def test_an_existing_cloud_keeps_its_shape(
    nr: Nornir, scripted: Script, files: dict[str, str], role: tuple[str, str] | None, reason: str
) -> None:
    if role:
        remove_role(nr, *role)
    site = scripted(nr)
    site["control1"].files |= files
    assert reason in site.refusal(inspect_controller, on=hosts("control1"))


def test_only_the_public_name_can_change(nr: Nornir, scripted: Script) -> None:
    """With the operator's own certificate, the new name must be in it before any endpoint moves."""
    site, data = scripted(nr), nr.inventory.hosts["control1"].data
    site["control1"].files[https.SITE] = https.render_site(nr.inventory, "/cloud.pem", "/cloud.key")
    data["loadbalancer"]["public"]["name"] = "cloud.example.net"
    old_site = nornir_stack.survey(site.nr, inspect_controller, hosts("control1"))["control1"]
    assert old_site == https.SiteNames("shop.internal", "services.shop.internal")
    data["openstack"]["https"] = {"certificate": "/cloud.pem", "key": "/cloud.key"}
    assert "/cloud.pem or its key does not exist" in site.refusal(inspect_controller, on=hosts("control1"))
    data["loadbalancer"]["name"] = "services.example.net"
    assert "know each other as services.shop.internal" in site.refusal(inspect_controller, on=hosts("control1"))


@pytest.mark.parametrize(
    ("data", "reason"),
    [
        ({"openstack": {"address": CONTROLLER, "https": False}}, "has only HTTPS"),
        ({"openstack": {"address": CONTROLLER, "dns_name": "other.example"}}, "Remove openstack.dns_name"),
        ({"cinder": {"volume_group": "volumes"}}, "has its volumes in Ceph"),
    ],
)
def test_settings_that_do_not_fit_the_shape(nr: Nornir, data: dict[str, Any], reason: str) -> None:
    nr.inventory.hosts["control1"].data |= data
    with pytest.raises(UsageError, match=reason):
        get_topology(nr.inventory)


def test_cinder_counts_what_snapshots_store(nr: Nornir) -> None:
    """Its scheduler ignores the function without this filter."""
    sections = cinder.CINDER.configuration(get_topology(nr.inventory))[cinder.CINDER_CONF]
    assert "DriverFilter" in sections["DEFAULT"]["scheduler_default_filters"]
    assert sections["ceph"]["filter_function"].endswith("free_capacity_gb * 100 >= capabilities.total_capacity_gb * 55")


def test_a_rejected_configuration_of_haproxy_is_not_written(nr: Nornir, scripted: Script) -> None:
    site = scripted(nr)
    site["control1"].answer("read the state of packages", "ii \thaproxy\t1\nii \tsocat\t1\n")
    site["control1"].answer("haproxy -c", Reply(exit_code=1, err="[ALERT] (1) : config : wrong"))
    assert "HAProxy rejects" in reasons(site.run(api_proxy.api_proxy, on=hosts("control1")))
    assert PROXY_CONFIG not in site["control1"].files


def test_the_package_does_not_start_its_own_haproxy(nr: Nornir, scripted: Script, monkeypatch: pytest.MonkeyPatch) -> None:
    install = Mock(side_effect=nornir_stack.RefusedError("no mirror"))
    monkeypatch.setattr(system, "packages", install)
    assert "no mirror" in scripted(nr).refusal(api_proxy.api_proxy, on=hosts("control1"))
    assert install.call_args.kwargs["no_start"]


def test_haproxy_is_set_up_once(nr: Nornir, scripted: Script, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(system, "sysctl", lambda task, **_: nornir_stack.Node(task).result())
    site = scripted(nr)
    InstalledHost(site["control1"])
    site["control1"].answer("haproxy -c")
    site["control1"].answer("read the start of")
    assert reasons(site.run(api_proxy.api_proxy, on=hosts("control1"))) == ""
    assert site.run(api_proxy.api_proxy, on=hosts("control1")).changed == ()


@pytest.mark.parametrize(
    ("prepare", "data", "unit"),
    [
        (prepare_rabbitmq, "/var/lib/rabbitmq/mnesia/rabbit@control1/x", "rabbitmq-server.service"),
        (prepare_ovn, "/var/lib/ovn/ovnnb_db.db", "ovn-central.service"),
    ],
)
def test_only_a_former_member_starts_before_its_cluster_is_read(
    nr: Nornir, scripted: Script, monkeypatch: pytest.MonkeyPatch, *, prepare: Callable[..., object], data: str, unit: str
) -> None:
    """An empty one would form a cluster of its own."""
    install = Mock()
    monkeypatch.setattr(system, "packages", install)
    site = scripted(nr)
    host = InstalledHost(site["control1"])
    set_host_name(site["control1"], "control1")
    site["control1"].answer("read the start of")
    site["control1"].files[data] = ""
    assert "of another" in site.refusal(prepare, on=hosts("control1"))
    del site["control1"].files[data]
    assert reasons(site.run(prepare, on=hosts("control1"))) == ""
    assert host.running_units == set()
    assert install.call_args.kwargs["no_start"]
    site["control1"].files |= {data: "", "/etc/default/ovn-central": format_options(CONTROLLER, [CONTROLLER], "")}
    assert reasons(site.run(prepare, on=hosts("control1"))) == ""
    assert unit in host.running_units


def test_a_member_gets_the_cookie_of_a_new_secret(nr: Nornir, scripted: Script, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(system, "packages", Mock())
    site = scripted(nr)
    host = site["control1"]
    InstalledHost(host)
    set_host_name(host, "control1")
    host.answer("read the start of")
    site.run(prepare_rabbitmq, on=hosts("control1"))
    site.run(bootstrap_rabbitmq, on=hosts("control1"))
    host.files["/var/lib/rabbitmq/mnesia/rabbit@control1/x"] = ""
    assert "cookie" not in " ".join(site.run(prepare_rabbitmq, on=hosts("control1")).changed)
    settings = nr.inventory.defaults.data["openstack"]
    settings["secret"] = next_secret(settings["secret"])
    assert "replace Erlang's cookie" in " ".join(site.run(prepare_rabbitmq, on=hosts("control1")).changed)


def test_options_and_names_of_others_stay(nr: Nornir, scripted: Script) -> None:
    site = scripted(nr)
    set_host_name(site["control1"], "other")
    assert "calls itself other" in site.refusal(prepare_rabbitmq, on=hosts("control1"))
    site["control1"].files["/etc/default/ovn-central"] = 'OVN_CTL_OPTS="--own"\n'
    assert "these lines would be lost" in site.refusal(bootstrap_ovn, on=hosts("control1"))


def test_a_standalone_ovn_is_not_a_member() -> None:
    member = "Status: cluster member\nLeader: self\nServers:\n    5068 (5068 at ssl:10.0.0.1:6643) (self)\n"
    assert parse_ovn(f"data\n==\n{member}==\n{member}", {"10.0.0.1": "c1"}) == MemberState(
        has_data=True, healthy=True, members=["c1"]
    )
    assert parse_ovn("data\n==\n==\n", {}) == MemberState(has_data=True, healthy=False, members=[])


def test_erlang_keeps_the_arguments_of_the_operator() -> None:
    lines = with_erlang_options(['SERVER_ADDITIONAL_ERL_ARGS="+S 2"'])
    assert with_erlang_options(lines) == lines
    script = "\n".join([*lines, "echo $SERVER_ADDITIONAL_ERL_ARGS"])
    assert subprocess.check_output(["sh", "-c", script], text=True).startswith("+S 2 -proto_dist inet_tls ")


@pytest.mark.parametrize("is_listed", [True, False])
def test_rabbitmq_forgets_only_an_earlier_member(nr: Nornir, scripted: Script, is_listed: bool) -> None:
    site = scripted(nr)
    members = ["rabbit@control1", "rabbit@control2" if is_listed else "rabbit@control22"]
    site["control1"].answer("read the cluster of RabbitMQ", f"data\n{json.dumps({'disk_nodes': members})}")
    assert site.run(bind(forget_rabbitmq_member, member="control2"), on=hosts("control1")).ok
    assert site.changes == (["control1: forget the lost member control2"] if is_listed else [])
    site["control1"].answer("read the cluster of RabbitMQ", "data")
    assert "does not tell" in site.refusal(bind(forget_rabbitmq_member, member="control2"), on=hosts("control1"))


@pytest.mark.parametrize(("address", "reason"), [(CONTROLLER, "until OVN_Northbound has removed"), (f"{CONTROLLER}1", "")])
def test_ovn_forgets_only_an_earlier_member(nr: Nornir, scripted: Script, address: str, reason: str) -> None:
    """This one never leaves the list, so no other may join at its address."""
    site = scripted(nr)
    site["control1"].answer("cluster/status", f"Servers:\n    ab12 (ab12 at ssl:{address}:6643)\n")
    report = site.run(bind(forget_ovn_member, member="control1"), on=hosts("control1"))
    assert (report.ok, bool(site.changes)) == (not reason, bool(reason))
    assert reason in reasons(report)
