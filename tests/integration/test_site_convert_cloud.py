"""`site.convert_cloud` on clouds that release 0.1.0 has deployed. Each test continues where the last one ended."""

from __future__ import annotations

import re
import subprocess
import sys
from typing import TYPE_CHECKING, Any

import pytest

from nornir_stack.lab.host_system import wait_for
from nornir_stack.tasks.site import convert_cloud, deploy_cloud
from scripts.demo_cloud import ask_instance
from tests.integration.cloud_lab import enter, well
from tests.integration.cluster_lab import measured
from tests.integration.old_clouds import NAME, TEXT, Site, start_old_cloud
from tests.integration.tenant_cloud import create_instance, wait_for_answer

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from nornir_stack import Report
    from nornir_stack.lab import Lab

pytestmark = [pytest.mark.cloud, pytest.mark.filterwarnings("ignore::PendingDeprecationWarning")]
BOOT_ID = "cat /proc/sys/kernel/random/boot_id"
CONFIGURATION = (
    "find /etc/keystone /etc/nova /etc/neutron /etc/swift /etc/mysql /etc/hosts -type f -exec md5sum {} + 2>/dev/null | sort"
)
# The conversion adds the accounts of compute nodes, and its way back deletes no rows.
ROWS = """mariadb keystone -Ne "SELECT name, COUNT(role_id) FROM local_user LEFT JOIN assignment ON actor_id = user_id
    WHERE name != 'nova-delegate' AND name NOT LIKE 'compute-node.%' GROUP BY name ORDER BY name"
for table in nova.instances neutron.ports cinder.volumes glance.images; do
    mariadb -Ne "SELECT '$table', COUNT(*) FROM $table"
done"""
# Behind virtual IPs, Swift loses the object by which the conversion checks it.
LOSE_PROBE = r"""mkdir -p /run/systemd/system/swift-proxy.service.d
cat >/run/systemd/system/swift-proxy.service.d/fault.conf <<'END'
[Service]
ExecStartPre=+sh -c '! [ -e /etc/haproxy/openstack.cfg ] || grep -rl "written before the conversion" /srv/node | xargs -r rm'
END
systemctl daemon-reload
"""


@pytest.fixture(scope="module", params=["ovn-https", "openvswitch-http-galera"])
def site(boot: Callable[..., Lab], tmp_path_factory: pytest.TempPathFactory, request: pytest.FixtureRequest) -> Iterator[Site]:
    site = start_old_cloud(boot, tmp_path_factory.mktemp("old"), is_plain="galera" in request.param)
    yield site
    site.lab.down()


@pytest.fixture(scope="module")
def before(site: Site) -> dict[str, Any]:
    return read_state(site)


def read_state(site: Site, public: tuple[str, str] | None = None) -> dict[str, Any]:
    """Return what must survive: the running instance, what a member sees, and the numbers of rows."""

    def look(cloud: Any) -> dict[str, Any]:
        assert cloud.object_store.download_object("text", container="kept") == TEXT
        return {
            "user": cloud.current_user_id,
            "instances": {server.id: server.status for server in cloud.compute.servers()},
            "volumes": {volume.id: volume.status for volume in cloud.block_storage.volumes()},
        }

    boot_id = ask_instance(BOOT_ID, address=site.address(100), timeout=60)
    assert boot_id
    return {**site.as_alice(look, public), "boot": boot_id, "rows": enter(site.lab, "db1" if site.is_plain else "c1", ROWS)}


def public_of(site: Site) -> tuple[str, str]:
    return "old.internal" if site.is_plain else NAME, site.address(3)


def problems_of(report: Report) -> str:
    assert not report.ok
    return "\n".join(problem for stage in report.stages for problem in stage.problems)


def test_the_dry_run_says_what_to_write(site: Site, before: dict[str, Any]) -> None:
    """The test does what the refusals say. Then the dry run names the new URLs, and nothing has changed."""
    _, *sections = re.split(r"^# (\w+)\.yaml\n", problems_of(site.run(convert_cloud(), dry_run=True)), flags=re.MULTILINE)
    for name, lines in zip(sections[::2], sections[1::2], strict=True):
        site.add(name, lines)
    if not site.is_plain:
        assert f"Remove openstack.dns_name, and {NAME} from system.extra_hosts" in sections[-1]
        site.add("defaults", "data: {openstack: {dns_name: null}, system: null}")
    _, *lines = problems_of(site.run(convert_cloud(), dry_run=True)).splitlines()
    site.add("clouds", "\n    ".join(["clouds:\n  old:", *lines]))

    report = well(site.run(convert_cloud(), dry_run=True))
    decided = [line for stage in report.stages for line in stage.decided]
    assert any(line.endswith(":5000/v3 becomes https://services.old.internal:5000/v3") for line in decided)
    assert any(line.endswith(f" becomes https://{public_of(site)[0]}/compute/v2.1") for line in decided) == site.is_plain
    assert "site.convert_cloud" in problems_of(site.run(deploy_cloud()))
    assert read_state(site) == before


def test_a_failed_check_leads_back(site: Site, before: dict[str, Any]) -> None:
    """The last check fails. The old cloud then works again, with its old files, and starts a new instance."""
    files = [enter(site.lab, host, CONFIGURATION) for host in site.lab.hosts]
    enter(site.lab, "c1", LOSE_PROBE)
    report = site.run(convert_cloud())
    enter(site.lab, "c1", "rm -r /run/systemd/system/swift-proxy.service.d && systemctl daemon-reload")
    measured(f"a conversion with its way back: {report.duration:.0f} s")
    assert "Swift does not return an object of the old cloud" in problems_of(report)
    assert [host for stage in report.stages for host in stage.failed_hosts] == []
    assert (report.stages[-1].name, report.stages[-1].problems) == ("the old cloud answers again", ())
    assert [enter(site.lab, host, CONFIGURATION) for host in site.lab.hosts] == files
    assert not enter(site.lab, "c1", "ip -o address show dev lo scope global")
    assert read_state(site) == before
    site.as_alice(lambda cloud: create_instance(cloud, "after-the-way-back"))


def test_a_killed_conversion_continues(site: Site) -> None:
    """The first run is killed while the APIs are down. The instance has not restarted, and users find all at the public address."""
    before = read_state(site)
    command = [sys.executable, "-m", "nornir_stack.cli.main", "run", "site.convert_cloud", "-i", str(site.folder)]
    with subprocess.Popen(command, stdout=subprocess.DEVNULL) as killed:
        proxy_config = site.lab.container("c1").root / "etc/haproxy/openstack.cfg"
        wait_for(lambda: proxy_config.exists() or killed.poll() is not None, 600, "the new HAProxy")
        assert killed.poll() is None
        killed.kill()
    assert ask_instance(BOOT_ID, address=site.address(100), timeout=60) == before["boot"]

    report = well(site.run(convert_cloud()))
    measured(f"the rest of a killed conversion: {report.duration:.0f} s")
    assert read_state(site, public_of(site)) == before
    dumps = "grep -l 'INSERT INTO `instances`' /var/backups/nornir-stack-conversion/*/databases.sql"
    assert enter(site.lab, "db1" if site.is_plain else "c1", dumps)


def test_the_converted_cloud_is_like_a_new_one(site: Site) -> None:
    """The deployment only records what 0.1.0 did not. A member gets a volume, and an instance with a floating IP."""
    assert well(site.run(convert_cloud())).changed == ()
    assert [change for change in well(site.run(deploy_cloud())).changed if ": record which" not in change] == []

    def use(cloud: Any) -> str:
        cloud.create_volume(1, timeout=300)
        port = next(cloud.network.ports(device_id=create_instance(cloud, "after-the-conversion").id))
        public = cloud.network.find_network("public")
        return str(cloud.network.create_ip(floating_network_id=public.id, port_id=port.id).floating_ip_address)

    wait_for_answer(site.as_alice(use, public_of(site)), "echo hello", "hello")
