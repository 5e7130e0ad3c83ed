"""Updates that restart services: what the real apt and dpkg tell, and when a cloud gets them."""

import os
import subprocess

import pytest

from nornir_stack.tasks.maintenance.health.collect import parse_sections
from nornir_stack.tasks.maintenance.patch import patch
from nornir_stack.tasks.maintenance.patching import pending_updates
from nornir_stack.tasks.maintenance.patching.restarts import Restart, parse_restarts
from nornir_stack.tasks.system.door import RoleState
from nornir_stack.tasks.system.software import apt
from tests.unit.maintenance.test_in_turn import Machines, turn
from tests.unit.maintenance.test_outage import DOWN, UP, Machine, warnings
from tests.unit.maintenance.test_patch_guards import OPENSSL
from tests.unit.scripted import reasons

SOURCES = {"switch": "ovs", "switch-common": "ovs", "web": "web", "libc": "libc"}
# These lines are as debhelper writes them.
SCRIPTS = {
    "switch.preinst": "\tdeb-systemd-invoke stop 'ovs-vswitchd.service' >/dev/null || true\n# invoke-rc.d cron stop\n",
    "switch.postinst": "\t\tinvoke-rc.d --skip-systemd-native idle $_dh_action || exit 1\n",
    "web.postinst": "invoke-rc.d --quiet apache2 reload || true\ndeb-systemd-invoke start 'cron.service'\n",
}
SHOWN_UNIT = "BusName={1}\nId={0}.service\nTriggeredBy={2}\nSubState={3}\nUnitFileState={4}\n"


def describe_packages(version, more):
    return "".join(
        f"Package: {name}\nSource: {source}\nVersion: {version}\nArchitecture: all\nMaintainer: x\nDescription: x\n{more}\n\n"
        for name, source in SOURCES.items()
    )


@pytest.fixture
def run_with_apt(tmp_path):
    """Run a command for which apt and dpkg know only SOURCES, each with an update. apt only simulates."""
    for folder in ("info", "updates", "state/lists/partial", "etc/preferences.d"):
        (tmp_path / folder).mkdir(parents=True)
    (tmp_path / "status").write_text(describe_packages(1, "Status: install ok installed"))
    (tmp_path / "Packages").write_text(describe_packages(2, "Filename: x.deb\nSize: 1"))
    (tmp_path / "etc/sources.list").write_text(f"deb [trusted=yes] file:{tmp_path} ./\n")
    for name, text in SCRIPTS.items():
        (tmp_path / "info" / name).write_text(text)
    folders = {"State": "state", "State::status": "status", "Cache": "state", "Etc": "etc"}
    (tmp_path / "apt.conf").write_text("".join(f'Dir::{key} "{tmp_path}/{name}";\n' for key, name in folders.items()))
    environment = {**os.environ, "APT_CONFIG": str(tmp_path / "apt.conf"), "DPKG_ADMINDIR": str(tmp_path)}

    def run(*argv):
        return subprocess.run(argv, env=environment, capture_output=True, text=True, check=False).stdout

    run("apt-get", "update")
    with (tmp_path / "apt.conf").open("a") as config:
        config.write('APT::Get::Simulate "true";\n')
    return run


def test_the_scripts_of_a_package_tell_what_it_restarts(run_with_apt):
    sections = parse_sections(run_with_apt("sh", "-c", pending_updates._PROBE))
    found = parse_restarts(sections["restarts"], ["ovs-vswitchd.service", "apache2.service", "cron.service"])
    assert found == (Restart(("switch", "switch-common"), ("ovs-vswitchd",)),)


def test_running_services_count_unless_they_start_on_demand(run_with_apt):
    """The properties have the order in which systemd 257 prints them."""
    units = (
        ("cron", "", "", "running", "enabled"),
        ("started-by-hand", "", "", "running", "disabled"),
        ("postgresql@17-main", "", "", "running", "enabled-runtime"),
        ("NetworkManager", "org.freedesktop.NetworkManager", "", "running", "enabled"),
        ("once", "", "", "exited", "enabled"),
        ("libvirtd", "", "libvirtd.socket", "running", "enabled"),
        ("fwupd", "org.freedesktop.fwupd", "", "running", "static"),
        ("user@0", "", "", "running", "static"),
        ("run-u7", "", "", "running", "transient"),
    )
    shown = "\n".join(SHOWN_UNIT.format(*unit) for unit in units)
    systemctl = f"""systemctl() {{ [ "$1" != show ] || printf '{shown}'; }}\n"""
    state = pending_updates.parse_patch_state(run_with_apt("sh", "-c", systemctl + pending_updates._PROBE))
    assert state.active_services == tuple(f"{unit[0]}.service" for unit in units[:4])


def test_a_loss_is_named_once():
    """A controller has a dozen sources of packages."""
    restarts = (Restart(("nova-api",), ("nova-api",)), Restart(("mariadb-server",), ("mariadb",)))
    cloud = RoleState(has_no_substitute=True, vital_services={"*": "the APIs"})
    state = pending_updates.PatchState(updates=pending_updates.PendingUpdates(restarts=restarts), domains={"cloud": cloud})
    assert state.outage_reason == "an update of nova-api, mariadb interrupts the APIs"


def test_apt_keeps_the_named_packages(run_with_apt):
    output = run_with_apt(*apt.upgrade_command(keep=["switch", "switch-common"]).argv)
    assert {line.split()[1] for line in output.splitlines() if line.startswith("Inst ")} == {"web", "libc"}


def offer(updates, host, service):
    """Give a host an update of OpenSSL, and one that restarts a service. Neither asks for a reboot."""
    vital = "Inst vital [1] (2 Debian:13/stable [amd64])"
    restarts = f"source vital deb-systemd-invoke stop '{service}.service'"
    updates.sections |= {"updates": f"{OPENSSL}\n{vital}", "restarts": restarts, "active": f"{service}.service"}
    updates.sections["reboot-packages"] = ""

    def upgrade(command):
        is_kept = "vital" in command.argv
        updates.sections |= {"updates": vital} if is_kept else {"updates": "", "restarts": ""}

    host.answer("apt-get upgrade", upgrade)


@pytest.mark.parametrize(
    ("host", "service", "loss"),
    [("hv1", "ovs-vswitchd", "the network of instances"), ("ctl", "rabbitmq-server", "the services of the cloud")],
)
@pytest.mark.parametrize("reboot", [None, False])
def test_one_machine_is_not_interrupted_without_consent(scripted, monkeypatch, host, service, loss, reboot):  # noqa: PLR0917
    machine = Machine(scripted, monkeypatch)
    machine.updates["hv1"].sections["reboot-packages"] = ""
    offer(machine.updates[host], machine.site[host], service)
    report = machine.site.run(patch(reboot=reboot))
    assert (report.exit_code, machine.steps) == (3, [f"{host}: upgrade 1 packages"])
    assert "vital" in machine.updates[host].sections["updates"]
    assert f"an update of {service} interrupts {loss}" in report.stage("updates").decided[0]
    assert host in warnings(report)
    assert machine.site.run(patch(reboot=reboot)).changed == ()


def test_one_machine_gets_the_update_while_its_instances_are_stopped(scripted, monkeypatch):
    machine = Machine(scripted, monkeypatch)
    offer(machine.updates["hv1"], machine.site["hv1"], "ovs-vswitchd")
    assert reasons(machine.site.run(patch(reboot=True))) == ""
    upgrade = "hv1: upgrade 1 packages"
    assert machine.steps == [upgrade, DOWN[0], upgrade, *DOWN[1:], *UP]


def test_one_of_three_machines_gets_the_update_when_it_is_empty(scripted, monkeypatch):
    machines = Machines(scripted, monkeypatch)
    offer(machines.updates["hv1"], machines.site["hv1"], "ovs-vswitchd")
    assert reasons(machines.site.run(patch(nodes=["hv1"]))) == ""
    upgrade = "hv1: upgrade 1 packages"
    assert machines.steps == [upgrade, *turn(1)[:3], upgrade, *turn(1)[3:]]


def test_a_restart_that_users_do_not_notice_does_not_wait(scripted, monkeypatch):
    machine = Machine(scripted, monkeypatch)
    offer(machine.updates["hv1"], machine.site["hv1"], "cron")
    report = machine.site.run(patch())
    assert (report.exit_code, machine.steps) == (0, ["hv1: upgrade 2 packages"])
    assert report.stage("updates").decided == ("hv1: 2 updates, with a restart of cron.",)
