"""What the domains tell maintenance about their roles. Hosts without these roles do not need the domains."""

import subprocess
import sys

import pytest

from nornir_stack.tasks.ceph.health.state import READ_STATE
from nornir_stack.tasks.maintenance import check_health
from nornir_stack.tasks.maintenance.archives.pack_and_send import transfer_address
from nornir_stack.tasks.maintenance.limit_logs import get_rotations
from tests import ROOT
from tests.unit.fleets import fleet
from tests.unit.scripted import reasons

HEALTH = "\x1ebegin\n0\n\x1eclock\nservice chrony\n\x1eend\n0\n"
# In a new process, because other tests import all domains.
PLAIN_RUNS = r"""
import sys, time
from nornir_stack.connections.plugins import register_connections
from nornir_stack.tasks import maintenance
from tests.unit.fleets import fleet
from tests.unit.scripted import scripting

register_connections()
with scripting(fleet({"web": ["web1"]})) as site:
    host = site["web1"]
    for text in ("age of the package lists", "look for", "systemd-analyze", "list the logs", "systemctl show"):
        host.answer(text)
    host.answer("health checks", sys.argv[1].replace("0", str(time.time())))
    host.answer("list updates", lambda _: "" if host.commands("apt-get upgrade") else "\x1eupdates\nInst a (2 Debian)\n")
    host.answer("read the state of packages", "ii \tlogrotate\t1.0\n")
    for command in (maintenance.check_health, maintenance.patch):
        report = site.run(command())
        assert report.ok, report.to_json()
    site.run(maintenance.limit_logs(), dry_run=True)
    assert site.changes[-1] == "web1: upgrade 1 packages" and host.commands("logrotate.d/services")
print(*sys.modules)
"""


def test_chores_on_plain_hosts_load_no_domain_of_a_cloud(tmp_path):
    environment = {"XDG_STATE_HOME": str(tmp_path)}
    command = [sys.executable, "-c", PLAIN_RUNS, HEALTH]
    done = subprocess.run(command, cwd=ROOT, env=environment, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    domains = {name.split(".")[2] for name in done.stdout.split() if name.startswith("nornir_stack.tasks.")}
    assert "maintenance" in domains
    assert domains.isdisjoint({"openstack", "ceph", "galera", "loadbalancer"})


@pytest.mark.parametrize(
    ("role", "settings", "has_nova"),
    [
        ("db", {}, False),
        ("compute", {}, True),
        ("compute", {"logs": {"rotations": {"services": {"paths": ["/var/log/syslog"]}}}}, False),
    ],
)
def test_the_default_rotation_has_the_logs_of_all_roles(role, settings, has_nova):
    """Each host gets them, whatever its own role. Rotations of the operator stay as they are."""
    nr = fleet({"web": ["web1"], role: ["other"]}, {"web1": {"maintenance": settings}})
    paths = nr.run(get_rotations)["web1"].result["services"].paths
    assert ("/var/log/nova/*.log" in paths, "/var/log/syslog" in paths) == (has_nova, True)


def test_a_member_gets_archives_at_its_own_address():
    inventory = fleet(
        {"db": ["db1"], "web": ["web1"]}, {"db1": {"galera": {"cluster_name": "a", "address": "10.0.0.1"}}}
    ).inventory
    assert (transfer_address(inventory, "db1"), transfer_address(inventory, "web1")) == ("10.0.0.1", "web1")


@pytest.mark.parametrize("monitor", ["monitor\n", ""])
def test_a_monitor_of_ceph_is_checked_even_without_its_role(scripted, monitor):
    site = scripted(fleet({"web": ["web1"]}))
    site["web1"].answer("health checks", f"{HEALTH}\x1eceph\n{monitor}")
    site["web1"].answer(READ_STATE, "status\n")
    assert ("monitors of Ceph do not answer" in reasons(site.run(check_health()))) == bool(monitor)
