"""Configuration files on a real host: links, owners and restarts. The services are simulated."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

from nornir_stack.chains.chain import Chain
from nornir_stack.execution.chain_parts import Stage, bind
from nornir_stack.results.status import Status
from nornir_stack.secret import Secret
from nornir_stack.selection.selectors import hosts
from nornir_stack.tasks.openstack.ceilometer.retention import retention
from nornir_stack.tasks.openstack.config.apply import apply, host_files
from tests.integration.conftest import nornir

if TYPE_CHECKING:
    from collections.abc import Callable

    from nornir_stack.lab import Lab
    from nornir_stack.reports.report import Report

L3 = "/etc/neutron/l3_agent.ini"
NEUTRON = "/etc/neutron/neutron.conf"
PLUGIN = "/etc/neutron/plugin.ini"
ML2 = "/etc/neutron/plugins/ml2/ml2_conf.ini"
UNITS = ("neutron-l3-agent", "neutron-dhcp-agent", "neutron-api")
FILES = {
    NEUTRON: {"DEFAULT": {"debug": True, "transport_url": Secret(literal="rabbit://n:new$word@h/")}, "quotas": {"port": 99}},
    L3: {"DEFAULT": {"external_network_bridge": "", "gateway_external_network_id": None}},
    PLUGIN: {"ml2": {"type_drivers": "flat,vlan,vxlan"}, "ml2_type_vlan": {"network_vlan_ranges": "physnet2"}},
}
UNIT = r"[Service]\nExecStart=/bin/sleep infinity\n[Install]\nWantedBy=multi-user.target\n"

# Kilo's ceilometer.conf, and a value with the name of an older release.
KILO = r"""
[alarm]
# Record alarm change events. (boolean value)
#record_history = true
[database]
# Deprecated group/name - [database]/time_to_live
#metering_time_to_live = -1
#event_time_to_live = -1
time_to_live = 99
"""


@pytest.fixture(scope="module")
def lab(boot: Callable[..., Lab]) -> Lab:
    return boot("conf1")


@pytest.fixture(autouse=True)
def node(lab: Lab) -> None:
    """Create files as packages install them, a link to the plugin's file, and services that have read the files."""
    inside(
        lab,
        f"""
        getent group neutron >/dev/null || groupadd neutron
        rm -rf /etc/neutron; mkdir -p /etc/neutron/plugins/ml2
        printf '[DEFAULT]\\n# Debug.\\n#debug = false\\ntransport_url = rabbit://n:oldword@h/\\n' >{NEUTRON}
        printf '[DEFAULT]\\ngateway_external_network_id = 1\\n' >{L3}
        printf '[ml2]\\n#type_drivers = local\\n' >{ML2}
        ln -s plugins/ml2/ml2_conf.ini {PLUGIN}
        chgrp neutron {NEUTRON}; chmod 640 {NEUTRON}
        touch -d '10 minutes ago' {NEUTRON} {L3} {ML2}
        for unit in {" ".join(UNITS)} ; do printf '{UNIT}' >/etc/systemd/system/$unit.service; done
        systemctl daemon-reload; systemctl stop neutron-dhcp-agent; systemctl restart neutron-l3-agent neutron-api
        """,
    )


def inside(lab: Lab, script: str) -> str:
    return lab.enter("conf1", "sh", "-c", script).stdout.strip()


def run(lab: Lab, *, dry_run: bool = False, files: dict[str, Any] | None = None) -> Report:
    with nornir(lab, {"network": ["conf1"]}, {"conf1": {"config": {"files": files or FILES}}}) as nr:
        return apply().run(nr, dry_run=dry_run)


def started(lab: Lab) -> dict[str, str]:
    """Map each unit to the PID of its process."""
    return {unit: inside(lab, f"systemctl show -p MainPID --value {unit}") for unit in UNITS}


def test_drift_is_corrected_once(lab: Lab) -> None:
    """A dry run shows the drift and ends with exit code 3. The run corrects it and restarts each affected unit once.

    A second run changes nothing. No report contains a secret.
    """
    before, sums = started(lab), inside(lab, "find /etc/neutron -type f -exec sha256sum {} +")
    plan = run(lab, dry_run=True)
    assert plan.exit_code == 3, plan
    shown = plan.to_json()
    assert "+debug = true" in shown
    assert "oldword" not in shown
    assert "new$" not in shown
    assert [effect.partition(": ")[2].partition(", and keep the old file")[0] for effect in plan.changed] == [
        f"write {NEUTRON}",
        f"write {L3}",
        f"write {PLUGIN}",
        "systemctl restart -- neutron-api.service",
        "restart_unit(unit=neutron-l3-agent.service), if needed",
    ]
    assert (started(lab), inside(lab, "find /etc/neutron -type f -exec sha256sum {} +")) == (before, sums)

    done = run(lab)
    assert done.ok, done
    assert done.value(host_files, "conf1").restarted == ("neutron-api.service", "neutron-l3-agent.service")
    assert inside(lab, f"cat {NEUTRON}") == (
        "[DEFAULT]\n# Debug.\n#debug = false\ndebug = true\ntransport_url = rabbit://n:new$$word@h/\n\n[quotas]\nport = 99"
    )
    assert inside(lab, f"stat -c '%a %U:%G' {NEUTRON}; readlink {PLUGIN}") == "640 root:neutron\nplugins/ml2/ml2_conf.ini"
    assert "type_drivers = flat,vlan,vxlan" in inside(lab, f"cat {ML2}")
    after = started(lab)
    assert [unit for unit in UNITS if after[unit] != before[unit]] == ["neutron-l3-agent", "neutron-api"]
    assert after["neutron-dhcp-agent"] == "0"

    assert run(lab).changed == ()
    assert run(lab, dry_run=True).exit_code == 0
    assert started(lab) == after


def test_restart_after_an_interrupted_run(lab: Lab) -> None:
    """The files are correct, but a service started before one of them was written. The chain restarts that service."""
    run(lab)
    before = started(lab)
    inside(lab, f"touch -d '+5 seconds' {L3}")
    assert run(lab).value(host_files, "conf1").restarted == ("neutron-l3-agent.service",)
    inside(lab, f"touch -d '10 minutes ago' {L3}")
    assert run(lab).changed == ()
    assert started(lab)["neutron-api"] == before["neutron-api"]


def test_unparsable_file_is_not_changed(lab: Lab) -> None:
    """The chain refuses a file that the service could not parse. It does not create a file that no package installed."""
    inside(lab, f"printf ' indented = 1\\n' >{L3}")
    report = run(lab, files={L3: FILES[L3]})
    assert report.stage("configuration").host("conf1").status is Status.FAILED
    assert "line 1: the line is indented" in report.stage("configuration").host("conf1").error
    missing = run(lab, files={"/etc/nova/nova.conf": {"DEFAULT": {"debug": True}}})
    assert "conf1: /etc/nova/nova.conf does not exist" in missing.stage("configuration").host("conf1").error


def test_a_value_that_a_later_file_overrides_is_refused(lab: Lab) -> None:
    """Debian's nova-compute reads nova-compute.conf after nova.conf. A value without effect is never reported as set."""
    nova, compute, kvm = "/etc/nova/nova.conf", "/etc/nova/nova-compute.conf", "[libvirt]\\nvirt_type=kvm\\n"
    inside(
        lab,
        f"""
        mkdir -p /etc/nova; printf '[libvirt]\\n#virt_type = kvm\\n' >{nova}; printf '{kvm}' >{compute}
        printf '{UNIT}' >/etc/systemd/system/nova-compute.service; systemctl daemon-reload; systemctl restart nova-compute
        """,
    )
    wanted = {"libvirt": {"virt_type": "qemu"}}
    error = run(lab, files={nova: wanted}).stage("configuration").host("conf1").error
    assert f"nova-compute.service reads {compute} after {nova}, and takes [libvirt] virt_type from there" in error
    assert "qemu" not in inside(lab, f"cat {nova}")
    assert run(lab, files={nova: wanted, compute: wanted}).ok
    assert "virt_type=qemu" in inside(lab, f"cat {compute}")


def test_retention_of_an_old_ceilometer(lab: Lab) -> None:
    """The task writes the names that Kilo reads, and restarts the collector. A dry run and a second run change nothing."""
    unit, path = "ceilometer-collector", "/etc/ceilometer/ceilometer.conf"
    inside(
        lab,
        f"""
        mkdir -p /etc/ceilometer; printf '%s' '{KILO}' >{path}; touch -d '10 minutes ago' {path}
        printf '{UNIT}' >/etc/systemd/system/{unit}.service; systemctl daemon-reload; systemctl restart {unit}
        """,
    )
    before = inside(lab, f"systemctl show -p MainPID --value {unit}")

    def kept(*, dry_run: bool = False) -> Report:
        with nornir(lab, {"controller": ["conf1"]}) as nr:
            return Chain("trial", Stage("it", [bind(retention, days=31, history=False)], hosts("conf1"))).run(
                nr, dry_run=dry_run
            )

    assert kept(dry_run=True).exit_code == 3
    assert "time_to_live = 99" in inside(lab, f"cat {path}")
    done = kept()
    assert done.ok, done
    assert done.value(retention, "conf1").restarted == (f"{unit}.service",)
    assert inside(lab, f"grep -v '^#' {path}").splitlines() == [
        "[alarm]",
        "record_history = false",
        "[database]",
        "metering_time_to_live = 2678400",
        "event_time_to_live = 2678400",
    ]
    after = inside(lab, f"systemctl show -p MainPID --value {unit}")
    assert after != before
    assert kept().changed == ()
    assert inside(lab, f"systemctl show -p MainPID --value {unit}") == after
