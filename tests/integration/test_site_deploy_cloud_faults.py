"""A cloud on three machines has faults under load. Each test continues where the last one ended."""

from __future__ import annotations

import json
import time
from contextlib import suppress
from pathlib import Path
from statistics import median
from typing import TYPE_CHECKING

import pytest
import requests

from nornir_stack.lab.host_system import wait_for
from nornir_stack.tasks import site
from tests.integration.cloud_lab import enter
from tests.integration.cloud_load import Load, under_load
from tests.integration.cluster_lab import measured
from tests.integration.tenant_cloud import Cloud, wait_for_answer
from tests.integration.three_machines import (
    HELLO,
    SECOND,
    clients_of,
    deploy_three,
    find_node,
    start_machines,
    use_two_machines,
    wait_for_redundancy,
    wait_for_volume,
)

if TYPE_CHECKING:
    from collections.abc import Callable

    from nornir_stack.lab import Lab

pytestmark = [pytest.mark.cloud, pytest.mark.filterwarnings("ignore::PendingDeprecationWarning")]


@pytest.fixture(scope="module")
def cloud(boot: Callable[..., Lab], tmp_path_factory: pytest.TempPathFactory) -> Cloud:
    cloud = deploy_three(boot, tmp_path_factory.mktemp("cloud"))
    use_two_machines(cloud)
    return cloud


def print_table_of_faults(loads: list[Load]) -> None:
    for client in loads[0].pauses:
        pauses = sorted(load.pauses[client] for load in loads)
        measured(f"{len(pauses)} power cuts: | {client} | {pauses[0]:.1f} | {median(pauses):.1f} | {pauses[-1]:.1f} |")


def find_virtual_ips(cloud: Cloud) -> int:
    """Return the number of the machine that has them."""
    show = f"ip -o address show to {cloud.address(10)}"
    (owner,) = [number for number in (1, 2, 3) if enter(cloud.lab, f"control{number}", show)]
    return owner


def find_other_guest(cloud: Cloud, number: int) -> str:
    """Return the floating IP of an instance that is not on this machine."""
    return cloud.address(SECOND if find_node(cloud, "hello") == f"host{number}" else HELLO)


def test_the_logins_of_a_compute_node_are_no_administrators(cloud: Cloud) -> None:
    """They work for what Nova and Ceilometer need there, also in another project."""
    alice = cloud.login("alice")
    server = alice(lambda c: c.compute.find_server("hello").id)
    volume = alice(lambda c: c.create_volume(1, name="for-a-node", timeout=300).id)
    network = alice(lambda c: c.network.create_network(name="not-for-nodes").id)
    program = Path(__file__).with_name("as_compute_node.py").read_text()
    try:
        statuses = json.loads(enter(cloud.lab, "host2", '/usr/bin/python3 -c "$@"', program, server, volume, network))
    finally:
        alice(lambda c: c.network.delete_network(network))
    assert statuses == {
        "list resource providers": 200,
        "show the server": 200,
        "show the volume": 200,
        "show the network": 200,
        "bind the own queue": 200,
        "reserve the volume": [200, 200],
        "create a user": 403,
        "list all servers": 403,
        "list the compute services": 403,
        "rename the server": 403,
        "list all volumes": 403,
        "rename the volume": 403,
        "delete the network": 403,
        "read the conductor's queue": 403,
        "read another node's queue": 403,
        "get a copy of the conductor's calls": 403,
        "read Cinder's queue": 530,  # AMQP's NOT_ALLOWED, for the whole virtual host
        "delete the volume": 202,
    }
    wait_for(lambda: alice(lambda c: all(each.id != volume for each in c.block_storage.volumes())), 120, "the deletion")
    assert cloud.address(HELLO) in str(alice(lambda c: c.compute.get_server(server).addresses))


@pytest.mark.parametrize("new_defaults", ["true", "false"])
def test_a_node_passes_no_more_rules_of_nova_than_a_stranger(cloud: Cloud, new_defaults: str) -> None:
    """It may only show a server, whatever `enforce_new_defaults` is. People have the rights that Nova gives them."""
    program = Path(__file__).with_name("node_rules.py").read_text()
    passed, usual = (
        json.loads(enter(cloud.lab, "control1", '/usr/bin/python3 -c "$@" 2>/dev/null', program, new_defaults, folder))
        for folder in ("/etc/nova/policy.d", "/var/empty")
    )
    assert set(passed["node"]) - set(passed["stranger"]) == {"os_compute_api:servers:show"}
    for user in ("admin", "member", "reader", "other role", "stranger"):
        assert passed[user] == usual[user]


def test_other_controllers_answer_while_an_api_loads(cloud: Cloud) -> None:
    """The port of the API is open, and its processes are paused before they can answer."""
    clients, controller = clients_of(cloud), f"control{find_virtual_ips(cloud)}"
    clients.log_in()
    enter(cloud.lab, controller, "systemctl restart nova-api; until nc -z 127.0.0.1 8774; do sleep 0.1; done")
    enter(cloud.lab, controller, "systemctl kill --signal=STOP nova-api; sleep 3")
    try:
        clients.read_api()
    finally:
        enter(cloud.lab, controller, "systemctl kill --signal=CONT nova-api")
    state = "echo show stat | socat - /run/haproxy-openstack/admin.sock | grep ^nova-tls,local,"
    wait_for(lambda: ",UP," in enter(cloud.lab, controller, state), 120, "the return of the API")


def test_all_controllers_share_one_cache_with_tls(cloud: Cloud) -> None:
    """Only the loopback address takes clear text."""

    def ask(number: int, target: str, lines: str) -> str:
        script = 'printf "$2" | socat -t 3 - "TCP:$1,shut-none" 2>/dev/null; true'
        return enter(cloud.lab, f"control{number}", script, target, lines)

    assert "STORED" in ask(1, "127.0.0.1:11212", r"set of-the-test 0 300 6\r\nshared\r\n")
    for number in (1, 2, 3):
        assert "shared" in ask(number, "127.0.0.1:11212", r"get of-the-test\r\n")
        for target in (f"{cloud.address(10)}:11211", f"{cloud.address(10)}:11212"):
            assert "VERSION" not in ask(number, target, r"version\r\n")
        sockets = enter(cloud.lab, f"control{number}", "ss -Htln sport = :11211").splitlines()
        assert {line.split()[3].removesuffix(":11211") for line in sockets} <= {"127.0.0.1", "[::1]", cloud.address(10)}


def test_the_apis_return_to_their_cache(cloud: Cloud) -> None:
    """After a gap of memcached, Nova would otherwise ask Keystone about the token of each request for five minutes."""
    clients, controller = clients_of(cloud), f"control{find_virtual_ips(cloud)}"
    count_checks = "grep -c 'GET /v3/auth/tokens' /var/log/keystone/keystone.log"

    def is_cached() -> bool:
        before = enter(cloud.lab, controller, count_checks)
        for _ in range(3):
            clients.read_api()
        return enter(cloud.lab, controller, count_checks) == before

    clients.log_in()
    enter(cloud.lab, controller, "systemctl stop memcached")
    with suppress(requests.RequestException):
        clients.read_api()
    enter(cloud.lab, controller, "systemctl start memcached")
    wait_for(is_cached, 60, "requests without Keystone")


def test_a_machine_loses_its_power(cloud: Cloud, campaign: bool) -> None:
    """It has the virtual IPs. The campaign cuts the power of each machine."""
    numbers = (1, 2, 3) if campaign else (find_virtual_ips(cloud),)
    print_table_of_faults([cut_power(cloud, number) for number in numbers])


def cut_power(cloud: Cloud, number: int) -> Load:
    """All clients go on by themselves, and nothing is lost. The machine and its instance return without a command."""
    guest = find_other_guest(cloud, number)
    has_address = find_virtual_ips(cloud) == number
    with under_load(clients_of(cloud), guest, is_intense=True) as load:
        load.pauses["a new instance before the cut"] = clients_of(cloud).create_instance()
        time.sleep(15)  # its deletion keeps the cloud busy
        load.forget_earlier_pauses()
        cloud.lab.kill(f"host{number}", f"control{number}")
        load.pauses["a new instance"] = clients_of(cloud).create_instance()
        time.sleep(15)  # now each timeout of a cluster is over
    measured(f"a power cut of machine {number}{', which had the virtual IPs' if has_address else ''}: {load}")
    report = cloud.run(site.status(), dry_run=True)
    assert (report.exit_code, report.answer.startswith("Cloud degraded: it works, but")) == (1, True)
    clients_of(cloud).assert_nothing_is_lost()

    start_machines(cloud, number)
    wait_for_redundancy(cloud)
    clients_of(cloud).delete_instances()
    wait_for_volume(cloud)
    wait_for_answer(cloud.address(SECOND), "hostname", "second")
    return load


def test_a_machine_is_isolated(cloud: Cloud) -> None:
    """Unlike a dead machine, it returns with its old state, and may still have the virtual IPs."""
    number = find_virtual_ips(cloud)
    with under_load(clients_of(cloud), find_other_guest(cloud, number)) as load:
        cloud.lab.disconnect(f"host{number}", f"control{number}")
        time.sleep(30)  # longer than any timeout of a cluster
        load.wait_for_all(120)
        clients_of(cloud).create_instance()
        cloud.lab.reconnect()
        time.sleep(30)  # the return can pause the clients too
    measured(f"the isolation of the machine with the virtual IPs, and its return: {load}")
    wait_for_redundancy(cloud)
    for _ in range(3):  # each conductor gets one, and uses a connection to the database that was idle meanwhile
        clients_of(cloud).create_instance()
    time.sleep(30)  # until Nova would miss the reports of a service that hangs
    wait_for_redundancy(cloud)
    clients_of(cloud).assert_nothing_is_lost()
