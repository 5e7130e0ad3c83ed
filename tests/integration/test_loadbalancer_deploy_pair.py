"""Two load balancers with a virtual IP: which of them has it, and what clients notice when it moves."""

from __future__ import annotations

from contextlib import contextmanager
from typing import TYPE_CHECKING, Any

import pytest

from nornir_stack.chains.chain import Chain
from nornir_stack.execution.chain_parts import Check, Stage, bind
from nornir_stack.lab.host_system import wait_for
from nornir_stack.selection.selectors import hosts, role
from nornir_stack.tasks.galera.health_endpoint import drain
from nornir_stack.tasks.galera.rolling_restart import rolling_restart
from nornir_stack.tasks.loadbalancer.backend_states import backend_problems, backend_status, set_server
from nornir_stack.tasks.loadbalancer.deploy import deploy
from nornir_stack.tasks.loadbalancer.haproxy_config import CLOUD_PROXY_PORT
from nornir_stack.tasks.loadbalancer.lan_watch import UNIT as LAN_WATCH
from nornir_stack.tasks.maintenance.patch import patch
from tests.integration import security_updates
from tests.integration.balancers import LB, SECRET, Holding, Twins
from tests.integration.cluster_lab import DB, inside, measured
from tests.integration.life import refusal, well
from tests.integration.served import wait_for_transfers

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from nornir_stack.lab import Lab
    from nornir_stack.reports.survey import Survey
    from nornir_stack.tasks.loadbalancer.backend_states import HaproxyState
    from tests.integration.bank import Bank

# VRRP sends an advertisement each second. The other balancer takes the address after three seconds without one, plus a part of
# a fourth that depends on its priority (RFC 3768, 6.1).
ADVERT, TAKES = 1.0, 3 + (256 - 200) / 256
SLACK = 5.0  # everything runs on two cores
DIES = "systemctl mask --runtime --quiet haproxy && systemctl kill -s KILL haproxy"
LIVES = "systemctl unmask --runtime --quiet haproxy && systemctl start haproxy"
RUNS = (
    "for unit in haproxy keepalived; do systemctl show -p Id,MainPID,ExecMainStartTimestampMonotonic,StateChangeTimestamp"
    " $unit; done; find /etc /usr/local /run/nornir-stack-keepalived.loaded -type f -printf '%p %m %C@\\n' | sort"
)


@pytest.fixture(scope="module")
def formed(boot: Callable[..., Lab], tmp_path_factory: pytest.TempPathFactory) -> Twins:
    """Return a cluster, and load balancers without software."""
    twins = Twins(boot(*DB, *LB, image="db"), tmp_path_factory.mktemp("twins") / "inventory")
    twins.inventory()
    well(twins.form())
    twins.whole()
    return twins


@pytest.fixture(scope="module")
def deployed(formed: Twins) -> Twins:
    """Deploy the load balancers. A dry run changes nothing, and the chain refuses while another host has the virtual IP."""
    before = {name: inside(formed.lab, name, "ls /etc") for name in LB}
    dry = formed.run(deploy(), dry_run=True)
    assert "virtual_router_id 51" in diffs(dry)
    assert SECRET not in dry.to_json()
    assert {name: inside(formed.lab, name, "ls /etc") for name in LB} == before
    inside(formed.lab, "db3", f"ip address add {formed.virtual}/32 dev host0")
    taken = formed.run(deploy())
    inside(formed.lab, "db3", f"ip address delete {formed.virtual}/32 dev host0")
    assert "another host" in errors(taken)
    assert formed.holders() == ()
    report = well(formed.run(deploy()))
    assert SECRET not in report.to_json()
    # Both start as BACKUP. The first declared balancer waits a fifth of a second less, but the other may be faster on a busy
    # machine.
    assert len(formed.holders()) == 1
    home(formed)
    return formed


@pytest.fixture
def twins(deployed: Twins) -> Iterator[Twins]:
    """Return two running balancers. After the test, start everything again and wait until one balancer has the virtual IP."""
    yield deployed
    deployed.lab.reconnect()
    for name in LB:
        deployed.lab.start(name)
    for name in LB:
        inside(deployed.lab, name, "systemctl unmask --runtime --quiet haproxy; systemctl start haproxy keepalived")
    wait_for(lambda: len(deployed.holders()) == 1, 30, "one holder")


@contextmanager
def moved(twins: Twins, what: str) -> Iterator[Bank]:
    """Let clients write while the virtual IP moves.

    Assert that no acknowledged transfer is lost, and that both balancers have the address for one second at most.
    """
    with Holding(twins) as holding, twins.writing() as bank:
        wait_for(lambda: all(len(client.acked) > 10 for client in bank.clients), 60, "10 transfers of each client")
        yield bank
        so_far = [len(client.acked) for client in bank.clients]
        wait_for(
            lambda: all(len(client.acked) > count + 10 for client, count in zip(bank.clients, so_far, strict=True)),
            60,
            "10 more transfers of each client",
        )
    twins.audited(bank)
    both = f"both had the address for {holding.both:.3f} s" if holding.both > 0 else "never both had the address"
    measured(f"{what}: longest gap of a client {bank.longest_gap:.2f} s; {both}; {len(holding.stretches)} holders")
    assert holding.both <= ADVERT


def home(twins: Twins) -> None:
    """Move the virtual IP to the first balancer by restarting keepalived on the other."""
    if twins.holders() != ("lb1",):
        inside(twins.lab, "lb1", "systemctl start keepalived")
        inside(twins.lab, "lb2", "systemctl stop keepalived")
        twins.until_held("lb1")
        inside(twins.lab, "lb2", "systemctl start keepalived")


def diffs(report: Any) -> str:
    return "\n".join(task.diff for stage in report.stages for host in stage.hosts for task in host.tasks)


def errors(report: Any) -> str:
    return "\n".join(task.error for stage in report.stages for host in stage.hosts for task in host.tasks)


def test_second_run_changes_nothing(twins: Twins) -> None:
    """One balancer has the virtual IP. A second run changes nothing on the hosts, and no log or process list has the secret."""
    (holds,) = twins.holders()
    before = {name: inside(twins.lab, name, RUNS) for name in LB}
    assert well(twins.run(deploy())).changed == ()
    assert {name: inside(twins.lab, name, RUNS) for name in LB} == before
    assert twins.holders() == (holds,)
    for name in LB:
        assert SECRET not in inside(twins.lab, name, "journalctl --no-pager; ps ax -o args")
        assert inside(twins.lab, name, "stat -c '%a %U' /etc/keepalived/keepalived.conf") == "600 root\n"


def test_systemd_restarts_haproxy(twins: Twins) -> None:
    """systemd restarts a killed HAProxy within seconds. One balancer has the virtual IP afterwards."""
    home(twins)
    with moved(twins, "haproxy killed, and started by systemd"):
        inside(twins.lab, "lb1", "systemctl kill -s KILL haproxy")
    wait_for(lambda: len(twins.holders()) == 1, 20, "one holder")


def test_haproxy_dies(twins: Twins) -> None:
    """If HAProxy stays down, the other balancer takes the virtual IP.

    It keeps the address when HAProxy is back (no preemption).
    """
    home(twins)
    with moved(twins, "haproxy killed for good"):
        inside(twins.lab, "lb1", DIES)
        twins.until_held("lb2")
    with moved(twins, "haproxy back"):
        inside(twins.lab, "lb1", LIVES)
        wait_for(lambda: "Entering BACKUP" in last_words(twins, "lb1"), 20, "lb1 stands by")
    assert twins.holders() == ("lb2",)


def test_haproxy_hangs(twins: Twins) -> None:
    """A stopped HAProxy (SIGSTOP) keeps its process and sockets but does not answer. The virtual IP moves."""
    home(twins)
    inside(twins.lab, "lb1", "systemctl kill -s STOP haproxy")
    try:
        with moved(twins, "haproxy hangs"):
            twins.until_held("lb2")
    finally:
        inside(twins.lab, "lb1", "systemctl kill -s CONT haproxy")


def test_keepalived_dies(twins: Twins) -> None:
    """A killed keepalived leaves no address behind. systemd restarts it, and one balancer has the virtual IP."""
    home(twins)
    with moved(twins, "keepalived killed"):
        inside(twins.lab, "lb1", "systemctl kill -s KILL keepalived")
        wait_for(lambda: len(twins.holders()) == 1, 20, "one holder")
    for name in LB:
        wait_for(lambda name=name: inside(twins.lab, name, "systemctl is-active keepalived; true") == "active\n", 20, name)  # type: ignore[misc]


def test_host_dies(twins: Twins) -> None:
    """When a host dies, the other takes the virtual IP. The first host stays BACKUP after its reboot."""
    home(twins)
    with moved(twins, "node killed"):
        twins.lab.kill("lb1")
        twins.until_held("lb2")
    with moved(twins, "node back"):
        twins.lab.start("lb1")
        wait_for(lambda: "Entering BACKUP" in last_words(twins, "lb1"), 40, "lb1 stands by")
    assert twins.holders() == ("lb2",)


def test_the_writer_loses_its_power(twins: Twins) -> None:
    """Clients continue on the next member, although the first one never closed their connections."""
    with twins.writing() as bank:
        wait_for_transfers(bank)
        twins.lab.kill("db1")
        wait_for_transfers(bank)
    measured(f"power cut of the writer: longest gap of a client {bank.longest_gap:.1f} s")
    twins.audited(bank, ["db2", "db3"])
    twins.whole()


def test_host_is_disconnected(twins: Twins) -> None:
    """A disconnected balancer gives up the virtual IP, and the other takes it. After a reconnect only one has it."""
    home(twins)
    with moved(twins, "node cut off"):
        twins.lab.disconnect("lb1")
        twins.until_held("lb2")
    with moved(twins, "node plugged in again"):
        twins.lab.reconnect()
        wait_for(lambda: "Entering BACKUP" in last_words(twins, "lb1"), 30, "lb1 stands by")
    assert twins.holders() == ("lb2",)


def test_balancers_without_vrrp_packets(twins: Twins) -> None:
    """Balancers that receive no VRRP packets from each other both take the virtual IP. The chain reports this.

    One gives the address up as soon as packets arrive again.
    """
    home(twins)
    for name, other in (LB, LB[::-1]):
        inside(
            twins.lab,
            name,
            f"nft 'add table ip deaf; add chain ip deaf in {{ type filter hook prerouting priority 0; }};"
            f" add rule ip deaf in ip saddr {twins.address(other)} meta l4proto 112 drop'",
        )
    try:
        twins.until_held(*LB, seconds=TAKES + SLACK)
        assert "VRRP packets do not reach them" in refusals(twins.run(deploy()))
    finally:
        with Holding(twins) as holding:
            for name in LB:
                inside(twins.lab, name, "nft delete table ip deaf")
            wait_for(lambda: len(twins.holders()) == 1, ADVERT + SLACK, "one holder")
    measured(f"they hear each other again: both had the address for {holding.both:.3f} s more")


FILTER = """
flush ruleset
table inet filter {
    chain input {
        type filter hook input priority 0; policy drop;
        ct state established,related accept
        iif lo accept
        meta l4proto icmp accept
        tcp dport { 22, 3306, 3307 } accept
    }
}
"""


def test_a_packet_filter_lets_vrrp_through(twins: Twins) -> None:
    """The chain adds a firewall rule for VRRP, which survives a reload. A second run changes nothing."""
    home(twins)
    for name in LB:
        inside(twins.lab, name, f"cat >/etc/nftables.conf <<'END'\n{FILTER}END\nsystemctl enable --quiet --now nftables")
    try:
        well(twins.run(deploy()))
        for name in LB:
            rules = inside(twins.lab, name, "systemctl reload nftables && nft list chain inet filter input")
            assert "nornir-stack vrrp" in rules
        assert well(twins.run(deploy())).changed == ()
        assert len(twins.holders()) == 1
    finally:
        for name in LB:
            inside(
                twins.lab, name, "systemctl disable --quiet --now nftables; rm -r /etc/nornir-stack/nftables; nft flush ruleset"
            )


def refusals(report: Any) -> str:
    assert report.exit_code == 1
    return " ".join(problem for stage in report.stages for problem in stage.problems)


def test_change_reaches_one_balancer_at_a_time(twins: Twins) -> None:
    """A changed listener reaches the standby balancer first. The other reloads HAProxy and keeps the virtual IP."""
    home(twins)
    twins.listener = "reads: {port: 3306, balance: leastconn}"
    twins.inventory()
    with Holding(twins) as holding, moved(twins, "both reloaded"):
        report = well(twins.run(deploy()))
    order = [stage.name for stage in report.stages if stage.name.startswith("lb")]
    assert order == ["lb2", "lb1"]
    assert "leastconn" in inside(twins.lab, "lb2", "cat /etc/haproxy/haproxy.cfg")
    assert [stretch.name for stretch in holding.stretches] == ["lb1"]
    assert well(twins.run(deploy())).changed == ()
    twins.listener = "reads: {port: 3306}"
    twins.inventory()
    well(twins.run(deploy()))


def test_new_virtual_router_id(twins: Twins) -> None:
    """With a new virtual_router_id the standby balancer leaves VRRP until the other has the new ID too.

    One balancer has the address afterwards.

    A second run changes nothing.
    """
    home(twins)
    twins.router = 52
    twins.inventory()
    with moved(twins, "another virtual_router_id"):
        well(twins.run(deploy()))
    assert len(twins.holders()) == 1
    assert well(twins.run(deploy())).changed == ()
    twins.router = 51
    twins.inventory()
    well(twins.run(deploy()))


def test_failure_on_standby_stops_the_chain(twins: Twins) -> None:
    """If the standby balancer's new HAProxy does not start, the chain does not change the balancer with the virtual IP."""
    home(twins)
    before = inside(twins.lab, "lb1", "sha256sum /etc/haproxy/haproxy.cfg")
    twins.listener = "reads: {port: 3306, balance: leastconn}"
    twins.inventory()
    inside(twins.lab, "lb2", "systemctl stop haproxy; systemctl mask --runtime --quiet haproxy")
    try:
        assert twins.run(deploy()).exit_code == 1
        assert inside(twins.lab, "lb1", "sha256sum /etc/haproxy/haproxy.cfg") == before
    finally:
        inside(twins.lab, "lb2", LIVES)
        twins.listener = "reads: {port: 3306}"
        twins.inventory()
    well(twins.run(deploy()))


NO_PINGS = (
    "nft 'add table ip lan; add chain ip lan out { type filter hook output priority 0; };"
    " add rule ip lan out icmp type echo-request drop'"
)


def test_a_balancer_loses_the_lan(twins: Twins) -> None:
    """Both virtual IPs leave a balancer whose pings get no answer. Its watch survives a second run, and ends with the public address."""
    twins.public = public = str(twins.lab.spec.network[21])
    twins.inventory()
    proxy = (
        f"socat TCP-LISTEN:{CLOUD_PROXY_PORT},bind=127.0.0.1,fork,reuseaddr /dev/null"  # a cloud has its second HAProxy there
    )

    def public_holders() -> list[str]:
        return [name for name in LB if inside(twins.lab, name, f"ip -o address show to {public}")]

    def watches() -> list[str]:
        return [inside(twins.lab, name, f"systemctl show -p ActiveState,InvocationID {LAN_WATCH}") for name in LB]

    try:
        for name in LB:
            inside(twins.lab, name, f"systemd-run --quiet --collect --unit=proxy {proxy}")
        well(twins.run(deploy()))
        home(twins)
        wait_for(lambda: public_holders() == ["lb1"], 20, "the public address on lb1")
        before = watches()
        assert all("ActiveState=active" in watch for watch in before)
        assert well(twins.run(deploy())).changed == ()
        assert watches() == before

        inside(twins.lab, "lb1", NO_PINGS)
        twins.until_held("lb2", seconds=60)
        wait_for(lambda: public_holders() == ["lb2"], 10, "the public address on lb2")
        inside(twins.lab, "lb1", "nft delete table ip lan")
        wait_for(lambda: "Entering BACKUP" in last_words(twins, "lb1"), 60, "lb1 stands by")
        assert twins.holders() == ("lb2",)
    finally:
        inside(twins.lab, "lb1", "nft delete table ip lan 2>/dev/null; true")
        twins.public = ""
        twins.inventory()
    well(twins.run(deploy()))
    assert all("ActiveState=inactive" in watch for watch in watches())
    assert public_holders() == []
    for name in LB:
        inside(twins.lab, name, "systemctl stop proxy")


def test_a_member_is_drained_on_both(twins: Twins) -> None:
    """`set_server` drains a member on both balancers. The member's own drain flag does the same through its health endpoint."""
    balancers, member = role("loadbalancer"), hosts("db2")
    for state, drained in (("drain", True), ("ready", False)):
        well(twins.run(Chain("it", Stage("set", [bind(set_server, server="db2", state=state)], balancers))))
        assert twins.drained("db2") == dict.fromkeys(LB, drained)
    for flag, judge in ((True, all_say_drained), (False, backend_problems)):
        until_judged = Check(backend_status, judge, balancers, timeout=30)
        well(twins.run(Chain("it", Stage("flag", [bind(drain, drained=flag)], member, after=until_judged))))


def test_a_rolling_restart_behind_two_balancers(twins: Twins) -> None:
    """A rolling restart drains the member on both balancers, and undrains it on both.

    It refuses while a balancer is unhealthy.
    """
    home(twins)
    with moved(twins, "rolling restart behind two balancers"):
        well(twins.run(rolling_restart(members=["db2"])))
    assert twins.drained("db2") == dict.fromkeys(LB, False)
    inside(twins.lab, "lb2", "systemctl stop haproxy")
    assert "lb2" in refusal(twins.run(rolling_restart(members=["db2"])))


def test_both_are_patched(twins: Twins) -> None:
    """The chain patches the standby balancer first. The other gives up the virtual IP before its upgrade, and clients continue.

    A second run changes nothing.
    """
    home(twins)
    twins.everywhere("systemctl reset-failed")
    for name in LB:
        inside(twins.lab, name, "systemctl reset-failed")
        security_updates.make(twins.lab, name)
    try:
        with moved(twins, "both patched"):
            report = well(twins.run(patch(nodes=LB, reboot=False)))
        order = [stage.name.split("/")[-2] for stage in report.stages if stage.name.endswith("/upgrade")]
        assert order == ["lb2", "lb1"]
        assert twins.holders() == ("lb2",)
        assert well(twins.run(patch(nodes=LB, reboot=False))).changed == ()
    finally:
        for name in LB:
            security_updates.take(twins.lab, name)


def all_say_drained(seen: Survey[HaproxyState]) -> list[str]:
    return [
        host
        for host, now in seen.items()
        if "drained" not in {one.check_result[-7:] for one in now.backends if one.name == "db2"}
    ]


def test_preemption_by_choice(twins: Twins) -> None:
    """With `preempt: true` the first declared balancer takes the virtual IP back as soon as it can."""
    home(twins)
    twins.preempt = True
    twins.inventory()
    well(twins.run(deploy()))
    inside(twins.lab, "lb1", DIES)
    twins.until_held("lb2")
    with moved(twins, "taken back"):
        inside(twins.lab, "lb1", LIVES)
        twins.until_held("lb1")
    twins.preempt = False
    twins.inventory()
    well(twins.run(deploy()))


def last_words(twins: Twins, name: str) -> str:
    """Return the last state change that keepalived logged on a host."""
    said = "journalctl --no-pager -o cat -b -u keepalived | grep -o 'Entering [A-Z]* STATE' | tail -n 1"
    return inside(twins.lab, name, f"{said}; true")
