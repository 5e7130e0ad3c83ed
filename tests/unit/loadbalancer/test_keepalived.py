"""Load balancers that share a virtual IP: their settings, keepalived's configuration, and the reasons to refuse."""

import subprocess
from dataclasses import replace
from typing import Any

import pytest
from nornir.core.inventory import Defaults, Group, Groups, Host, Hosts, Inventory, ParentGroups

from nornir_stack.errors import RefusedError, UsageError
from nornir_stack.reports.survey import Survey
from nornir_stack.secret import Secret
from nornir_stack.settings import settings_of
from nornir_stack.tasks.loadbalancer.haproxy_config import render_template
from nornir_stack.tasks.loadbalancer.keepalived import (
    VirtualIpStatus,
    change_blockers,
    change_order,
    failover_blockers,
    failover_problems,
    guard,
    shared_ip_problems,
    virtual_ip_problems,
)
from nornir_stack.tasks.loadbalancer.keepalived_config import (
    HEADER,
    VrrpProbe,
    check_conflicts,
    find_pair,
    parse_probe,
    render_keepalived,
    same_vrrp_dialect,
)
from nornir_stack.tasks.loadbalancer.settings import LoadBalancer

SECRET = Secret(literal="vr-rp.02")
VIRTUAL = "10.0.0.20"
SEEN = VrrpProbe(interface="eth0", neighbours={"10.0.0.22": "aa:bb:cc:dd:ee:22"})
HELD = VirtualIpStatus(VIRTUAL, shared=True, has_address=False, keepalived=True, haproxy=True)
HAS = replace(HELD, has_address=True)


def balancer(router: int = 51, virtual: str = VIRTUAL, *, shared: bool = True, **more: object) -> dict[str, Any]:
    keepalived = {
        "virtual_router_id": router,
        "secret": SECRET,
        **{k: v for k, v in more.items() if k in {"secret", "preempt"}},
    }
    rest = {key: value for key, value in more.items() if key not in keepalived}
    mine = {"virtual_address": virtual, "listeners": {"writes": {"port": 3307}}, **rest}
    return {"loadbalancer": {**mine, "keepalived": keepalived} if shared else mine}


def inventory(*balancers: dict[str, Any], hostnames: tuple[str, ...] = ()) -> Inventory:
    groups = Groups({name: Group(name) for name in ("db", "loadbalancer")})
    hosts = Hosts({"db1": Host("db1", "10.0.0.11", groups=ParentGroups([groups["db"]]))})
    for number, data in enumerate(balancers):
        name = f"lb{number + 1}"
        hostname = hostnames[number] if hostnames else f"10.0.0.{21 + number}"
        hosts[name] = Host(name, hostname, groups=ParentGroups([groups["loadbalancer"]]), data=data)
    pool = {"first": "10.0.0.100", "last": "10.0.0.199"}
    return Inventory(hosts, groups, Defaults(data={"networks": {"data": {"cidr": "10.0.0.0/24", "pools": [pool]}}}))


def judged(*balancers: dict[str, Any], hostnames: tuple[str, ...] = ()) -> list[str]:
    known = inventory(*balancers, hostnames=hostnames)
    mine = {name: settings_of(host, LoadBalancer) for name, host in known.hosts.items() if name != "db1"}
    return [f"{found.host} {found.field}: {found.text}" for found in LoadBalancer.check(mine, known)]


def test_a_pair_is_in_order() -> None:
    """Two load balancers with equal settings are valid. A third one with another address does not matter."""
    assert judged(balancer(), balancer()) == []
    assert judged(balancer(), balancer(), balancer(shared=False, virtual="10.0.0.30")) == []


@pytest.mark.parametrize(
    ("balancers", "said"),
    [
        ((balancer(), balancer(shared=False)), "lb2 virtual_address: lb1 has 10.0.0.20 too"),
        ((balancer(), balancer(52)), "lb2 keepalived: differs from lb1"),
        ((balancer(), balancer(preempt=True)), "lb2 keepalived: differs from lb1"),
        ((balancer(), balancer(secret=Secret(literal="vrrptwo"))), "lb2 keepalived: differs from lb1"),
        ((balancer(), balancer(network="other")), "lb2 network: differs from lb1"),
        (
            (balancer(), balancer(), balancer(virtual="10.0.0.30"), balancer(virtual="10.0.0.30")),
            "lb3 keepalived.virtual_router_id: lb1 has 51 too",
        ),
        ((balancer(),), "lb1 keepalived: only lb1 has the virtual IP 10.0.0.20"),
        ((balancer(virtual="10.0.0.150"),) * 2, "lb1 virtual_address: 10.0.0.150 is in a pool of network 'data'"),
        ((balancer(virtual="fd00::20"),) * 2, "is IPv6, but load balancers can share only IPv4"),
    ],
)
def test_what_a_pair_may_not_be(balancers: tuple[dict[str, Any], ...], said: str) -> None:
    """Each problem names its host."""
    assert said in "\n".join(judged(*balancers))


def test_a_balancer_without_an_address_of_its_own() -> None:
    """If the hostname is not an IP address, the setting `address` is required."""
    names = ("10.0.0.21", "lb2.example.net")
    assert "lb2 address: the hostname is not an address" in "\n".join(judged(balancer(), balancer(), hostnames=names))
    assert judged(balancer(), balancer(address="10.0.0.22"), hostnames=names) == []


def test_priorities_follow_the_declared_order() -> None:
    """Each later load balancer has a lower priority. Its peers are the others with the same virtual IP."""
    known = inventory(balancer(), balancer(), balancer(52, virtual="10.0.0.30"), balancer(52, virtual="10.0.0.30"))
    pairs = [find_pair(f"lb{number}", known) for number in (1, 2, 3, 4)]
    assert [(pair.priority, dict(pair.peers)) for pair in pairs] == [
        (250, {"lb2": "10.0.0.22"}),
        (200, {"lb1": "10.0.0.21"}),
        (250, {"lb4": "10.0.0.24"}),
        (200, {"lb3": "10.0.0.23"}),
    ]
    with pytest.raises(UsageError, match=r"lb2: loadbalancer\.keepalived: differs from lb1"):
        find_pair("lb1", inventory(balancer(), balancer(52)))


def test_what_keepalived_is_told() -> None:
    """The configuration has unicast peers, the secret and the priority, and starts as BACKUP."""
    text = render_keepalived(find_pair("lb2", inventory(balancer(), balancer())), "eth0")
    lines = [line.strip() for line in text.splitlines()]
    for line in ("state BACKUP", "nopreempt", "priority 200", "virtual_router_id 51", "unicast_src_ip 10.0.0.22", "10.0.0.21",
                 "auth_pass vr-rp.02", "10.0.0.20/32 dev eth0"):  # fmt: skip
        assert line in lines
    assert text.startswith(HEADER)
    assert "nopreempt" not in render_keepalived(
        find_pair("lb1", inventory(balancer(preempt=True), balancer(preempt=True))), "eth0"
    )


@pytest.mark.parametrize(("present", "code"), [("10.0.0.21", 0), ("10.0.0.20", 1)])
def test_no_virtual_ip_without_the_own_address(present: str, code: int) -> None:
    """A load balancer without its own address would not receive the packets of its peer. Its check fails, although HAProxy runs.

    Source: https://github.com/acassen/keepalived/issues/972
    """
    programs = f'ip() {{ [ "$6" != {present} ] || echo "2: eth0 inet $6/24"; }}; socat() {{ echo "Name: HAProxy"; }}\n'
    assert run_alive_check(programs) == code


def run_alive_check(programs: str) -> int:
    values = {"own": "10.0.0.21", "stats_socket": "/run/haproxy/admin.sock", "peers": ["10.0.0.22"], "peer_port": 8406}
    values["public"] = ""
    return subprocess.run(["sh", "-c", programs + render_template("haproxy-alive", values)], check=False).returncode


@pytest.mark.parametrize(
    ("own", "peer", "code"), [("200", "200", 0), ("503", "200", 1), ("503", "503", 0), ("503", "", 0), ("", "200", 0)]
)
def test_the_virtual_ip_goes_to_the_peer_with_backends(own: str, peer: str, code: int) -> None:
    """A load balancer gives up the address only if it has no backends, and the other one has some."""
    socat = f'case "$*" in *.21:8406*) echo "HTTP/1.1 {own}" ;; *.22:8406*) echo "HTTP/1.1 {peer}" ;; *) echo Name ;; esac'
    assert run_alive_check(f"ip() {{ echo inet; }}; socat() {{ {socat}; }}\n") == code


def test_the_virtual_ip_is_announced_regularly() -> None:
    """The owner may not notice that its peer had the address too. Clients would keep the MAC address of the peer.

    Source: https://github.com/acassen/keepalived/issues/166
    """
    assert "    garp_master_refresh 5\n" in render_keepalived(find_pair("lb1", inventory(balancer(), balancer())), "eth0")


def test_who_is_understood() -> None:
    """Load balancers with different router IDs or secrets ignore each other. Other settings may differ."""

    def told(**more: Any) -> str:
        return render_keepalived(find_pair("lb1", inventory(balancer(**more), balancer(**more))), "eth0")

    assert same_vrrp_dialect(told(), told(preempt=True))
    assert same_vrrp_dialect(told(), told().replace("fall 2", "fall 3"))
    assert not same_vrrp_dialect(told(), told(router=52))
    assert not same_vrrp_dialect(told(), told(secret=Secret(literal="vrrpelse")))
    assert not same_vrrp_dialect(told(), told())
    assert not same_vrrp_dialect(None, told())


@pytest.mark.parametrize("secret", ["longer-than8", "has sp ", 'qu"ote', "new\nline", "hash#1"])
def test_a_secret_that_would_be_cut_or_misread(secret: str) -> None:
    """VRRP uses only 8 characters, and some are special in keepalived's file. The error does not show the secret."""
    one = balancer(secret=Secret(literal=secret))
    with pytest.raises(UsageError, match="4 to 8 letters") as error:
        render_keepalived(find_pair("lb1", inventory(one, one)), "eth0")
    assert secret not in str(error.value)


def test_the_look_is_read() -> None:
    """Each line of the probe is read. A host without an answer has no line."""
    assert parse_probe("") == VrrpProbe()
    text = "interface eth0\nloaded abc\npresent\nneighbour 10.0.0.22 aa:bb:cc:dd:ee:22\nrouter 33 10.0.0.1\n"
    assert parse_probe(text) == VrrpProbe("eth0", True, "abc", {"10.0.0.22": "aa:bb:cc:dd:ee:22"}, {51: "10.0.0.1"})


@pytest.mark.parametrize(
    ("seen", "why"),
    [
        (replace(SEEN, interface=""), "no interface has the address 10.0.0.21"),
        (replace(SEEN, neighbours={**SEEN.neighbours, VIRTUAL: "aa:bb:cc:dd:ee:99"}), r"another host \(aa:bb:cc:dd:ee:99\)"),
        (replace(SEEN, neighbours={VIRTUAL: "aa:bb:cc:dd:ee:22"}), "another host"),
        (replace(SEEN, routers={51: "10.0.0.1"}), "10.0.0.1 uses the virtual router ID 51"),
    ],
)
def test_when_the_address_is_not_taken(seen: VrrpProbe, why: str) -> None:
    """The virtual IP is refused if another host has it or uses its router ID, or if this host lacks its own address."""
    with pytest.raises(RefusedError, match=why):
        check_conflicts(find_pair("lb1", inventory(balancer(), balancer())), seen)


@pytest.mark.parametrize(
    "seen",
    [
        SEEN,
        replace(SEEN, neighbours={}),
        replace(SEEN, neighbours={**SEEN.neighbours, VIRTUAL: "aa:bb:cc:dd:ee:22"}),
        replace(SEEN, has_address=True, neighbours={VIRTUAL: "aa:bb:cc:dd:ee:99"}),
        replace(SEEN, routers={52: "10.0.0.1"}),
    ],
)
def test_when_it_may_be_taken(seen: VrrpProbe) -> None:
    """The virtual IP is accepted if it is free, or if this host or a peer has it."""
    check_conflicts(find_pair("lb1", inventory(balancer(), balancer())), seen)


@pytest.mark.parametrize(
    ("seen", "said"),
    [
        ({"lb1": HAS, "lb2": HELD}, ""),
        ({"lb1": HELD, "lb2": HELD}, "no load balancer has the virtual IP 10.0.0.20"),
        ({"lb1": HAS, "lb2": HAS}, "lb1 and lb2 both have the virtual IP 10.0.0.20"),
        ({"lb1": HAS, "lb2": replace(HELD, keepalived=False)}, "lb2: keepalived does not run"),
        ({"lb1": replace(HAS, shared=False, keepalived=False)}, ""),
        ({"lb1": HAS, "lb2": replace(HAS, address="10.0.0.30")}, ""),
    ],
)
def test_exactly_one_holds_it(seen: dict[str, VirtualIpStatus], said: str) -> None:
    """Exactly one load balancer must have each virtual IP, and keepalived must run on all that share it."""
    found = virtual_ip_problems(Survey(seen))
    assert len(found) == bool(said)
    assert said in "".join(found)
    assert virtual_ip_problems(Survey({"lb1": HAS}, {"lb2": "unreachable"})) == ["No answer from lb2: unreachable"]


def test_whose_turn_it_is() -> None:
    """Stopped load balancers change first. The one that has the shared virtual IP changes last."""
    down = replace(HELD, haproxy=False)
    assert change_order(Survey({"lb1": HAS, "lb2": HELD})) == ["lb2", "lb1"]
    assert change_order(Survey({"lb1": HELD, "lb2": down, "lb3": HAS})) == ["lb2", "lb1", "lb3"]
    assert change_order(Survey({"lb1": down, "lb2": down})) == ["lb1", "lb2"]
    assert change_order(Survey({"lb1": replace(HAS, shared=False), "lb2": HELD})) == ["lb1", "lb2"]
    assert change_order(Survey({"lb1": HAS}, {"lb2": "unreachable"})) == ["lb2", "lb1"]


def test_nobody_is_changed_once_another_has_stopped() -> None:
    """No load balancer changes if another one has stopped since the beginning. In a first deployment none was running."""
    down = replace(HELD, haproxy=False)
    before = Survey({"lb1": HAS, "lb2": HELD})
    assert change_blockers(before, "lb1", before) == []
    assert "lb2 does not run HAProxy any longer" in change_blockers(Survey({"lb1": HAS, "lb2": down}), "lb1", before)[0]
    assert "lb2 does not answer" in change_blockers(Survey({"lb1": HAS}, {"lb2": "cut"}), "lb1", before)[0]
    assert change_blockers(Survey({"lb1": HAS, "lb2": down}), "lb2", before) == []
    assert change_blockers(Survey({"lb1": HAS, "lb2": down}), "lb1", Survey({"lb1": HAS, "lb2": down})) == []


def test_who_may_give_the_address_away() -> None:
    """A load balancer releases the virtual IP only if a peer can take it.

    Load balancers with other virtual IPs do not count.
    """
    one, two = replace(HAS, peers=("lb2",)), replace(HELD, peers=("lb1",))
    other = replace(HELD, address="10.0.0.99", keepalived=False)
    assert failover_blockers(Survey({"lb1": one, "lb2": two, "x": other}), "lb1") == []
    assert "lb2 does not run both" in failover_blockers(Survey({"lb1": one, "lb2": replace(two, keepalived=False)}), "lb1")[0]
    assert "lb2 does not answer" in failover_blockers(Survey({"lb1": one}, {"lb2": "cut"}), "lb1")[0]
    assert failover_blockers(Survey({"lb1": replace(one, shared=False)}), "lb1") == []
    gone = replace(one, has_address=False, keepalived=False)
    assert failover_problems(Survey({"lb1": gone, "lb2": replace(two, has_address=True)}), "lb1") == []
    assert "on no load balancer" in failover_problems(Survey({"lb1": gone, "lb2": two}), "lb1")[0]
    assert "on lb1 and lb2" in failover_problems(Survey({"lb1": one, "lb2": replace(two, has_address=True)}), "lb1")[0]
    assert shared_ip_problems(Survey({"lb1": one, "lb2": two, "x": other}), "lb1") == []
    assert shared_ip_problems(Survey({"lb1": gone, "lb2": two}), "lb1") == [
        "lb1: keepalived does not run",
        "no load balancer has the virtual IP 10.0.0.20",
    ]


def test_a_folder_that_makes_the_scripts_unsafe() -> None:
    """On old Debian installations the group staff may write to /usr/local. keepalived then runs without its check of HAProxy.

    Source: https://github.com/acassen/keepalived/issues/842
    """
    probe = parse_probe("interface eth0\nwritable /usr/local\nwritable /usr/local/sbin\n")
    with pytest.raises(RefusedError, match="chown root:root /usr/local /usr/local/sbin"):
        check_conflicts(find_pair("lb1", inventory(balancer(), balancer())), probe)


@pytest.mark.parametrize("has_keepalived", [False, True])
def test_an_owner_waits_for_its_peers_only_if_they_could_take_over(has_keepalived: bool) -> None:
    """While a cloud grows, the inventory has the peers before they exist."""
    owner = replace(HELD, has_address=True, keepalived=has_keepalived, peers=("lb2",))
    assert bool(guard(["lb1"]).judge(Survey({"lb1": owner}))) == has_keepalived
