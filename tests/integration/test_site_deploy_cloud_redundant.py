"""A cloud that begins with three machines is used as on an ordinary day. Each test continues where the last one ended."""

from __future__ import annotations

import time
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from nornir_stack.lab.host_system import wait_for
from nornir_stack.tasks import openstack, site
from tests.integration.cloud_lab import enter, well
from tests.integration.cloud_load import under_load
from tests.integration.cluster_lab import measured
from tests.integration.tenant_cloud import Cloud, wait_for_answer
from tests.integration.three_machines import (
    HELLO,
    SECOND,
    clients_of,
    create_second_instance,
    deploy_three,
    reinstall,
    wait_for_redundancy,
)

if TYPE_CHECKING:
    from collections.abc import Callable

    from nornir_stack.lab import Lab

pytestmark = [pytest.mark.cloud, pytest.mark.filterwarnings("ignore::PendingDeprecationWarning")]
_LOAD_SECONDS = 1800
# Each failover of keepalived, Galera, OVN or RabbitMQ changes a line of this output.
_ELECTIONS = """set -e
journalctl --quiet --unit keepalived | grep -c 'Entering MASTER' || :
mariadb --skip-column-names --execute "SHOW STATUS LIKE 'wsrep_cluster_conf_id'"
ovn-appctl -t /run/ovn/ovnnb_db.ctl cluster/status OVN_Northbound | grep Term:
ovn-appctl -t /run/ovn/ovnsb_db.ctl cluster/status OVN_Southbound | grep Term:
cat /var/log/rabbitmq/*.log | grep -c 'node .* down' || :
"""
_CEPH_ELECTIONS = "ceph quorum_status --format=json-pretty | grep election_epoch; ceph osd dump | grep -o 'up_from [0-9]*'"


@pytest.fixture(scope="module")
def cloud(boot: Callable[..., Lab], tmp_path_factory: pytest.TempPathFactory) -> Cloud:
    return deploy_three(boot, tmp_path_factory.mktemp("cloud"), "vault")


def list_elections(cloud: Cloud) -> list[str]:
    own = [enter(cloud.lab, f"control{number}", _ELECTIONS) for number in (1, 2, 3)]
    return [*own, enter(cloud.lab, "host1", _CEPH_ELECTIONS)]


def read_processor_ticks() -> tuple[int, int]:
    """Return the idle ticks of this machine, and all."""
    ticks = [int(word) for word in Path("/proc/stat").read_text().split()[1:9]]
    return ticks[3], sum(ticks)


def test_the_interop_list(cloud: Cloud) -> None:
    """Tempest leaves no processor time, and still no cluster may take a busy member for a dead one."""
    before = list_elections(cloud)
    measured(well(cloud.run(openstack.verify(suite="interop", user="root"))).answer)
    assert list_elections(cloud) == before


def test_load_alone_causes_no_failover(cloud: Cloud) -> None:
    before, (idle_before, all_before) = list_elections(cloud), read_processor_ticks()
    with under_load(clients_of(cloud), cloud.address(HELLO)) as load:
        end, admin = time.monotonic() + _LOAD_SECONDS, cloud.login("admin")
        next_instance = time.monotonic()
        while time.monotonic() < end:
            if time.monotonic() > next_instance:
                clients_of(cloud).create_instance()
                next_instance += _LOAD_SECONDS / 5
            time.sleep(10)
            assert admin(lambda c: {service.state for service in c.compute.services()}) == {"up"}
    idle, total = read_processor_ticks()
    measured(f"30 minutes of load, {(idle - idle_before) / (total - all_before):.0%} idle. Longest pauses: {load}")
    assert list_elections(cloud) == before
    clients_of(cloud).assert_nothing_is_lost()


def test_it_gets_a_new_secret(cloud: Cloud) -> None:
    clients = clients_of(cloud)
    measured(f"site.change_secret on three machines: {well(cloud.run(site.change_secret())).duration:.0f} s")
    wait_for_redundancy(cloud)
    clients.log_in()
    clients.assert_nothing_is_lost()


def test_it_is_restored_on_empty_machines(cloud: Cloud) -> None:
    """The backup is from a night on which the first machine was dead, with an instance on it."""
    clients = clients_of(cloud)
    create_second_instance(cloud, "host1")
    clients.log_in()
    clients.store_object()
    clients.write_row()
    cloud.edit("hosts", "    neutron:", "    site_backup: {host: vault}\n    neutron:")
    wait_for_answer(cloud.address(HELLO), "echo saved >/kept && sync && echo written", "written")
    cloud.lab.kill("host1", "control1")
    wait_for(lambda: "it works" in cloud.run(site.status(), dry_run=True).answer, 300, "the failover")
    well(cloud.run(site.backup()))
    well(cloud.run(site.verify_backups()))
    reinstall(cloud, 1, 2, 3)
    measured(f"site.restore on three machines: {well(cloud.run(site.restore())).duration:.0f} s")
    wait_for_redundancy(cloud)
    wait_for_answer(cloud.address(HELLO), "cat /kept", "saved")
    wait_for_answer(cloud.address(SECOND), "hostname", "second")
    clients.log_in()
    clients.assert_nothing_is_lost()
