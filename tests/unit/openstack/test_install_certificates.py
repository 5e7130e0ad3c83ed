"""The CA of a cloud, the certificates of its hosts, and their renewal."""

from __future__ import annotations

import ssl
from dataclasses import replace
from datetime import timedelta
from importlib import import_module
from typing import TYPE_CHECKING, Any

import pytest

import nornir_stack
from nornir_stack import Chain, MemberState, Node, Result, Secret, Stage, hosts
from nornir_stack.execution import stage_checks as engine_checks
from nornir_stack.tasks.galera.settings import LIBRARY_TLS
from nornir_stack.tasks.keys import certificate_authority as authority
from nornir_stack.tasks.keys.master_secret import RECORD
from nornir_stack.tasks.openstack import renew_certificates
from nornir_stack.tasks.openstack.proxies import https
from nornir_stack.tasks.openstack.security import install_certificates
from nornir_stack.tasks.openstack.topology import get_topology
from tests.unit.cli.clouds import init_cloud
from tests.unit.keys.test_authority import handshake
from tests.unit.maintenance.models import note_task
from tests.unit.openstack.cloud_hosts import Units, unit_changes
from tests.unit.scripted import Reply, reasons

if TYPE_CHECKING:
    from pathlib import Path

    from nornir.core import Nornir
    from nornir.core.task import Task

    from nornir_stack import Command
    from tests.unit.scripted import Script, ScriptedHost, Site

renewal = import_module("nornir_stack.tasks.openstack.renew_certificates")
QEMU_AUTHORITY = f"{install_certificates.QEMU_FOLDER}/ca-cert.pem"
RUNNING = {
    "control1": ("apache2", "haproxy-openstack", "rabbitmq-server", "neutron-api"),
    "host1": ("neutron-ovn-metadata-agent",),
}


@pytest.fixture
def nr(tmp_path: Path) -> Nornir:
    init_cloud(tmp_path)
    return nornir_stack.open(tmp_path / "inventory")


def answer_certificates(host: ScriptedHost, *running: str) -> None:
    def print_files(command: Command) -> str:
        return "".join(f"\x1d{path}\n{host.files[path]}" for path in command.argv[4:] if path in host.files)

    Units(host, *running)
    host.answer("read the certificates", print_files)
    host.answer("look for the CA")
    host.answer(
        "is-active", lambda command: "\n".join("active" if unit[:-8] in running else "inactive" for unit in command.argv[3:])
    )


@pytest.fixture
def site(nr: Nornir, scripted: Script, monkeypatch: pytest.MonkeyPatch) -> Site:
    monkeypatch.setattr(engine_checks, "guard_checks", lambda *_, **__: ())  # the domains test their guards
    site = scripted(nr)
    for name, running in RUNNING.items():
        answer_certificates(site[name], *running)
    site["control1"].files[https.SITE] = https.render_site(nr.inventory, "/cloud.pem", "/cloud.key")
    return site


def write_old_certificates(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    with monkeypatch.context() as patch:
        patch.setattr(authority, "BROWSER_VALIDITY", timedelta(days=20))
        patch.setattr(authority, "VALIDITY", timedelta(days=20))
        assert reasons(site.run(renewal.renew_on_host, on=hosts(*RUNNING))) == ""
    site.changes.clear()


def write_for_qemu(task: Task) -> Any:
    node = Node(task)
    install_certificates.write_qemu_certificates(node)
    return node.result()


@pytest.mark.parametrize("name", ["shop.internal", "services.shop.internal", "172.24.4.2", "172.16.99.77"])
def test_the_ca_signs_the_cloud_and_its_later_hosts(nr: Nornir, tmp_path: Path, name: str) -> None:
    ca = install_certificates.cloud_authority(nr.inventory)
    handshake(tmp_path, authority.sign_certificate(ca, name, for_browsers=True), ca, name)


@pytest.mark.parametrize("name", ["bank.example", "othershop.internal", "198.51.100.9", "192.168.10.1", "2001:db8::1"])
def test_a_stolen_ca_cannot_sign_other_sites(nr: Nornir, tmp_path: Path, name: str) -> None:
    ca = install_certificates.cloud_authority(nr.inventory)
    with pytest.raises(ssl.SSLCertVerificationError, match="subtree violation"):
        handshake(tmp_path, authority.sign_certificate(ca, name, for_browsers=True), ca, name)


def test_a_ca_for_an_address_signs_no_name(tmp_path: Path) -> None:
    ca = authority.derive_authority(Secret(literal="for-an-address"), ["192.0.2.10"])
    handshake(tmp_path, authority.sign_certificate(ca, "192.0.2.10", for_browsers=True), ca, "192.0.2.10")
    with pytest.raises(ssl.SSLCertVerificationError, match="subtree violation"):
        handshake(tmp_path, authority.sign_certificate(ca, "bank.example", for_browsers=True), ca, "bank.example")


def test_hosts_get_the_ca_once_and_again_for_a_new_name(site: Site) -> None:
    """A run that ended before the system knew the CA is completed."""

    def updates() -> int:
        site.changes.clear()
        assert site.run(install_certificates.trust_authority, on=hosts("host1")).ok
        return site.changes.count("host1: update-ca-certificates")

    assert [updates(), updates()] == [1, 0]
    site.nr.inventory.hosts["control1"].data["loadbalancer"]["public"]["name"] = "cloud.example.net"
    assert [updates(), updates()] == [1, 0]
    site["host1"].answer("look for the CA", Reply(exit_code=2))
    assert updates() == 1


def test_a_compute_node_cannot_answer_for_the_apis(site: Site, tmp_path: Path) -> None:
    assert site.run(write_for_qemu, on=hosts("host1")).ok
    assert site.run(write_for_qemu, on=hosts("host1")).changed == ()
    ca = install_certificates.cloud_authority(site.nr.inventory)
    pem = Secret(literal=site["host1"].files[f"{install_certificates.QEMU_FOLDER}/client-cert.pem"])
    handshake(tmp_path, pem, ca, "172.16.99.1")
    with pytest.raises(ssl.SSLCertVerificationError, match="mismatch"):
        handshake(tmp_path, pem, ca, "services.shop.internal")


def test_qemu_keeps_the_certificates_of_others(site: Site) -> None:
    other = authority.sign_certificate(authority.new_authority(), "CA of the company").reveal()
    for text in (other, "damaged"):
        site["host1"].files[QEMU_AUTHORITY] = text
        assert "has certificates of others" in site.refusal(write_for_qemu, on=hosts("host1"))


def test_renewal_restarts_only_what_runs_and_only_once(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    write_old_certificates(site, monkeypatch)
    assert reasons(site.run(renew_certificates())) == ""
    restarted = [f"{host}: restart {unit}" for host, units in RUNNING.items() for unit in units]
    assert sorted(unit_changes(site)) == sorted(restarted)
    assert any("access/ca.pem" in change for change in site.changes)
    site.changes.clear()
    assert site.run(renew_certificates()).exit_code == 0
    assert site.changes == []


@pytest.mark.parametrize(("days_used", "is_due"), [(600, False), (630, True)])
def test_a_certificate_is_renewed_half_a_year_early(
    site: Site, monkeypatch: pytest.MonkeyPatch, days_used: int, is_due: bool
) -> None:
    with monkeypatch.context() as patch:
        patch.setattr(authority, "_CLOCK_ERROR", timedelta(days=days_used))
        patch.setattr(authority, "BROWSER_VALIDITY", timedelta(days=820 - days_used))
        site.run(write_for_qemu, on=hosts("host1"))
    assert bool(site.run(renew_certificates()).changed) is is_due


@pytest.mark.parametrize("healthy_renewals", [0, 1, 2])
def test_a_redundant_cloud_renews_one_host_at_a_time(
    site: Site, monkeypatch: pytest.MonkeyPatch, healthy_renewals: int
) -> None:
    """As soon as RabbitMQ is incomplete, no further member restarts, and the run fails."""
    begun = []

    def renew_on_host(task: Task) -> None:
        begun.append(task.host.name)

    def rabbitmq_state(task: Task) -> Result[MemberState]:
        state = MemberState(has_data=True, healthy=len(begun) < healthy_renewals, members=["control1"])
        return Node(task).result(state)

    write_old_certificates(site, monkeypatch)
    topology = replace(get_topology(site.nr.inventory), controllers={"control1": "10.0.0.1", "control2": "10.0.0.2"})
    monkeypatch.setattr(renewal, "get_topology", lambda _: topology)
    monkeypatch.setattr(renewal, "check_inventory_is_deployed", lambda task: Node(task).result())
    monkeypatch.setattr(renewal, "renew_on_host", renew_on_host)
    monkeypatch.setattr(renewal, "RABBITMQ", replace(renewal.RABBITMQ, observe=rabbitmq_state))
    assert "control1 is not healthy" in reasons(site.run(renew_certificates()))
    assert len(begun) == healthy_renewals


def test_renewal_does_not_deploy_a_changed_inventory(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    """Users would get the certificate of another name, or of another CA, in the middle of the night."""
    write_old_certificates(site, monkeypatch)
    site["control1"].files[RECORD] = "another one"
    assert "has another secret" in site.refusal(renew_certificates())
    del site["control1"].files[RECORD]
    site.nr.inventory.hosts["control1"].data["loadbalancer"]["public"]["name"] = "cloud.example.net"
    assert "another public name" in site.refusal(renew_certificates())


def test_renewal_includes_galera_and_reports_a_silent_host(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(
        renewal, "galera_certificates", lambda: Chain("tls", Stage("s", [note_task("galera")], hosts("control1")))
    )
    site["control1"].files[LIBRARY_TLS.cert] = "damaged"
    site["host1"].reachable = False
    report = site.run(renew_certificates())
    assert (report.ok, "host1" in reasons(report)) == (False, True)
    assert site.changes == ["control1: galera"]
