"""What `vm.uplink_rules` and `vm.deploy_uplinks` send to hypervisors, and what they refuse."""

from __future__ import annotations

import json
import re
import subprocess
from dataclasses import dataclass
from importlib import import_module
from ipaddress import ip_network
from typing import TYPE_CHECKING, Any
from unittest.mock import Mock

import pytest

from nornir_stack import Check, Node, RefusedError, hosts
from nornir_stack.tasks.networking.deny_tables import _COMPARE, reload_drop_in
from nornir_stack.tasks.vm.deploy_uplinks import (
    RULES,
    UNIT,
    UNIT_FILE,
    deploy_uplinks,
    release_bridges,
    unit_file,
    uplink_rules,
)
from nornir_stack.tasks.vm.uplinks.firewall_rules import NO_ROUTER
from nornir_stack.tasks.vm.uplinks.proxy_arp import MARK
from tests.unit.fleets import fleet
from tests.unit.scripted import _CLOCK, Reply, reasons
from tests.unit.vm.hypervisors import HV1
from tests.unit.vm.rollbacks import accept_network_change, saved_files, sent_script, start_script, written_text

if TYPE_CHECKING:
    from pathlib import Path

    from nornir_stack.commands import Command
    from tests.unit.scripted import Script, ScriptedHost, Site

_RANGE = "111.0.0.0/28"
_FORWARD = "/proc/sys/net/ipv4/ip_forward"


@dataclass
class Kernel:
    """The network of a host. After a network change it has the rules, forwarding, and proxy ARP on eth0, but not `missing`."""

    host: ScriptedHost
    links: tuple[str, ...] = ("eth0", "eth1", "virbr2")
    route_device: str = "virbr2"
    dynamic: bool = False
    proxy_arp: tuple[str, ...] = ()
    missing: str = ""
    docker: str = ""
    guests: tuple[str, ...] = ()

    def __post_init__(self) -> None:
        self.host.answer("read the network", self._describe)
        self.host.answer("compare the rules", lambda _: "rules\x1e" + ("rules" if self._has("rules") else ""))
        self.host.answer("look for Docker", self.docker)
        accept_network_change(self.host)

    def _has(self, part: str) -> bool:
        return bool(start_script(self.host)) and part != self.missing

    def _describe(self, _: Command) -> str:
        address = {"local": "203.0.113.10", "prefixlen": 24, "dynamic": self.dynamic}
        proxy_arp = ("eth0",) if self._has("proxy_arp") else self.proxy_arp
        settings = [f"/proc/sys/net/ipv4/conf/{name}/proxy_arp 1" for name in proxy_arp]
        limit = [{"priority": priority, "fwmark": MARK, "iif": "eth0"} for priority in (8, 9)]
        empty = "routes6 rules6 kernel tx_checksum_offload_disabled units files management_address configured_links dns"
        sections = dict.fromkeys(empty.split(), "") | {
            "links": json.dumps([{"ifname": name} for name in self.links]),
            "addresses": json.dumps([{"ifname": "eth0", "addr_info": [address]}]),
            "routes": json.dumps(
                [{"dst": _RANGE, "dev": self.route_device}, *({"dst": guest, "dev": "eth1"} for guest in self.guests)]
            ),
            "rules": json.dumps(limit if self._has("limit") else []),
            "sysctl": "\n".join([f"{_FORWARD} {int(self._has('forwarding'))}", *settings]),
        }
        return "".join(f"\x1e{name}\n{text}" for name, text in sections.items())


@pytest.fixture
def site(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> Site:
    """Return two hypervisors that answer ARP requests for a public network, a network node and two routers."""
    monkeypatch.setattr("nornir_stack.rollback.apply.time", _CLOCK)
    uplinks = {"uplinks": {"networks": {"external": {"mode": "proxy_arp", "interface": "eth0", "bridge": "virbr2"}}}}
    router = {"router": {"dialect": "linux"}}
    data: dict[str, dict[str, Any]] = {"hv1": uplinks, "hv2": uplinks, "gate": router, "gate2": router}
    nr = fleet({"hypervisor": ["hv1", "hv2"], "network": ["net1"], "router": ["gate", "gate2"]}, data)
    nr.inventory.defaults.data["networks"] = {"external": {"cidr": _RANGE, "kind": "public", "gateway": "111.0.0.1"}}
    for host in nr.inventory.hosts.values():
        host.defaults = nr.inventory.defaults
    return scripted(nr)


def test_rules_are_loaded_with_a_rollback_of_all_that_changes(site: Site) -> None:
    """An earlier run enabled proxy ARP on eth1. The rollback enables it again, and disables what is new."""
    host = site["hv1"]
    host.files[UNIT_FILE] = unit_file(["eth1"])
    Kernel(host, proxy_arp=("eth1",))
    assert reasons(site.run(uplink_rules, on=HV1)) == ""
    assert len([change for change in site.changes if not re.search("docker|daemon-reload$", change)]) == 1
    links = [f"/etc/systemd/system/{target}.wants/{UNIT}" for target in ("multi-user.target", "nftables.service")]
    assert saved_files(host) == [RULES, UNIT_FILE, *links, reload_drop_in(RULES)[0]]
    steps = sent_script(host, "steps.sh")
    assert steps.index("eth1/proxy_arp 0") < steps.index(f"systemctl restart {UNIT}")
    assert steps.index("eth1/proxy_arp 0") < steps.index("ip rule delete priority 9 iif eth1")
    restore = sent_script(host, "restore.sh")
    for text in ("systemctl daemon-reload", "eth0/proxy_arp 0", "eth1/proxy_arp 1", _FORWARD):
        assert text in restore


@pytest.mark.parametrize("is_shared", [False, True])
def test_guests_on_different_machines_find_each_other(site: Site, is_shared: bool) -> None:
    """Their ARP comes through the uplink. If there is no other machine, such a sender has stolen its address."""
    bridged = {
        "uplinks": {"networks": {"external": {"mode": "bridged", "interface": "eth0", "bridge": "virbr2", "isolated": False}}}
    }
    site.nr.inventory.hosts["hv1"].data = bridged
    site.nr.inventory.hosts["hv2"].data = bridged if is_shared else {}
    Kernel(site["hv1"])
    site.run(uplink_rules, on=HV1)
    rules = str(site["hv1"].commands("compare the rules")[0].stdin)
    assert f'oifname "eth0" ip saddr != {{ {_RANGE} }} drop' in rules
    assert (f'iifname "eth0" arp saddr ip {{ {_RANGE} }} drop' in rules) != is_shared


def test_a_bridged_uplink_isolates_by_default(site: Site) -> None:
    """The inventories of release 0.1.0 say nothing about it. Without the addresses of instances, the task refuses."""
    uplink = {"mode": "bridged", "interface": "eth0", "bridge": "virbr2"}
    site.nr.inventory.hosts["hv1"].data = {"uplinks": {"networks": {"external": uplink}}}
    Kernel(site["hv1"])
    for task in (release_bridges, uplink_rules):  # the first runs before the NIC joins the bridge
        assert "Declare them as 'floating'" in site.refusal(task, on=HV1)
    first, last = list(ip_network(_RANGE).hosts())[-2:]
    site.nr.inventory.defaults.data["networks"]["external"]["floating"] = [{"first": str(first), "last": str(last)}]
    assert reasons(site.run(uplink_rules, on=HV1)) == ""
    rules = str(site["hv1"].commands("compare the rules")[0].stdin)
    assert f"ip saddr {{ {first}-{last} }} ip daddr {_RANGE} drop" in rules


def test_proxy_arp_works_with_dhcp(site: Site) -> None:
    Kernel(site["hv1"], dynamic=True)
    assert reasons(site.run(uplink_rules, on=HV1)) == ""


def test_the_guards_stop_only_a_change(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    """A deployment must pass the hosts that are as declared, to repair the cluster behind them."""
    problems = ["db2 is down."]
    check = Check(lambda task: Node(task).result(), lambda _: problems, HV1)
    monkeypatch.setattr("nornir_stack.execution.stage_checks.guard_checks", lambda *_, **__: [check])
    host = site["hv1"]
    Kernel(host)
    assert "db2 is down" in site.refusal(deploy_uplinks(), limit="hv1")
    problems.clear()
    assert reasons(site.run(deploy_uplinks(), limit="hv1")) == ""
    host.files[RULES] = str(host.commands("compare the rules")[0].stdin)
    host.files[UNIT_FILE] = unit_file(["eth0"], forward=True)
    host.files |= dict([reload_drop_in(RULES)])
    problems.append("db2 is down.")
    assert reasons(site.run(deploy_uplinks(), limit="hv1")) == ""


def test_host_as_declared_stays(site: Site) -> None:
    """A restart of the unit interrupts the public networks."""
    host = site["hv1"]
    Kernel(host)
    site.run(uplink_rules, on=HV1)
    host.files[RULES] = str(host.commands("compare the rules")[0].stdin)
    host.files[UNIT_FILE] = unit_file(["eth0"], forward=True)
    host.files |= dict([reload_drop_in(RULES)])
    site.changes.clear()
    assert reasons(site.run(uplink_rules, on=HV1)) == ""
    assert site.changes == []


@pytest.mark.parametrize("docker", ["", "/usr/bin/dockerd"])
def test_only_a_host_with_docker_gets_exceptions(site: Site, docker: str) -> None:
    """Elsewhere they would pass the operator's own policy for forwarded packets."""
    host = site["hv1"]
    Kernel(host, docker=docker)
    assert reasons(site.run(uplink_rules, on=HV1)) == ""
    assert ("iptables -A FORWARD -i eth0 -o virbr2" in written_text(host)) == bool(docker)


@pytest.mark.heavy
def test_a_later_docker_adds_the_exceptions_itself(site: Site) -> None:
    """Real iptables runs the commands of two starts, in a new network namespace."""
    Kernel(site["hv1"])
    assert reasons(site.run(uplink_rules, on=HV1)) == ""
    drop_in = site["hv1"].files["/etc/systemd/system/docker.service.d/nornir-stack.conf"]
    start = re.findall(r"^ExecStartPre=-(.*)$", drop_in, re.MULTILINE)
    script = "\n".join([*start, *start, "iptables -S FORWARD"])
    argv = ["unshare", "--map-root-user", "--net", "sh", "-ec", script]
    rules = subprocess.run(argv, env={"PATH": "/usr/sbin:/usr/bin"}, capture_output=True, text=True, check=True).stdout
    paths = re.findall(r"-i (\S+) -o (\S+) .* -j ACCEPT", rules)
    assert paths == [("eth0", "virbr2"), ("virbr2", "eth0"), ("virbr2", "virbr2")]


def test_a_host_that_was_no_router_does_not_become_one(site: Site) -> None:
    """The second run finds forwarding enabled, but by the first."""
    host = site["hv1"]
    Kernel(host)
    for _ in range(2):
        site.run(uplink_rules, on=HV1)
        host.files[RULES] = str(host.commands("compare the rules")[-1].stdin)
        assert NO_ROUTER in host.files[RULES]
    del host.files[RULES]
    site.run(uplink_rules, on=HV1)
    assert NO_ROUTER not in str(host.commands("compare the rules")[-1].stdin)


@pytest.mark.parametrize(
    ("guest", "proxy_arp", "is_refused"),
    [
        ("192.0.2.77", ("eth0",), True),
        ("192.0.2.77", (), False),
        ("172.17.0.0/16", ("eth0",), False),
        ("203.0.113.77", ("eth0",), False),
    ],
)
def test_proxy_arp_for_guests_of_others_is_not_ended(
    site: Site, guest: str, proxy_arp: tuple[str, ...], *, is_refused: bool
) -> None:
    """Answers for a private network are a mistake that the rules end. Those for the network of the interface stay."""
    Kernel(site["hv1"], guests=(guest,), proxy_arp=proxy_arp)
    assert ("already answers ARP requests" in reasons(site.run(uplink_rules, on=HV1))) == is_refused
    assert bool(site.changes) != is_refused


def test_proxy_arp_that_is_still_declared_is_not_disabled(site: Site) -> None:
    """Only the rules change."""
    host = site["hv1"]
    host.files[UNIT_FILE] = unit_file(["eth0"], forward=True)
    Kernel(host, proxy_arp=("eth0",))
    assert reasons(site.run(uplink_rules, on=HV1)) == ""
    assert "proxy_arp" not in sent_script(host, "steps.sh")


def test_translated_addresses_follow_the_inventory(site: Site) -> None:
    """The host gives up a former address, and the rollback claims it again. A second run repairs only a lost route."""
    host = site["hv1"]
    uplink = {"mode": "nat", "interface": "eth0", "bridge": "virbr2", "addresses": {"192.0.2.5": "111.0.0.2"}}
    site.nr.inventory.hosts["hv1"].data["uplinks"] = {"networks": {"external": uplink}}
    host.files[UNIT_FILE] = unit_file([], addresses=["192.0.2.9"])
    Kernel(host)
    host.answer("route show table local", "local 192.0.2.9 scope host")
    assert reasons(site.run(uplink_rules, on=HV1)) == ""
    assert "192.0.2.9" in sent_script(host, "steps.sh")
    restore = sent_script(host, "restore.sh")
    assert ("replace local 192.0.2.9" in restore, "192.0.2.5" in restore) == (True, True)

    host.files[RULES] = str(host.commands("compare the rules")[0].stdin)
    host.files[UNIT_FILE] = unit_file([], forward=True, addresses=["192.0.2.5"])
    host.files |= dict([reload_drop_in(RULES)])
    for routes, changes in (("local 192.0.2.5 scope host", 0), ("", 1)):
        site.changes.clear()
        host.answer("route show table local", routes)
        site.run(uplink_rules, on=HV1)
        assert len(site.changes) == changes


def test_only_missing_folders_are_created(site: Site) -> None:
    host = site["hv1"]
    host.folders.add("/etc/nornir-stack")
    Kernel(host)
    site.run(uplink_rules, on=HV1)
    assert "mkdir -p /etc/systemd/system/nftables.service.d\n" in sent_script(host, "steps.sh")


@pytest.mark.parametrize(
    ("missing", "reason"),
    [
        ("rules", "The loaded rules are not those"),
        ("forwarding", "Forwarding is disabled"),
        ("proxy_arp", "Proxy ARP is disabled"),
        ("limit", "The policy rules that limit proxy ARP"),
    ],
)
def test_incomplete_change_is_rolled_back_before_the_next_hypervisor(site: Site, missing: str, reason: str) -> None:
    """This holds even in a stage that has both hypervisors in one batch."""
    Kernel(site["hv1"], missing=missing)
    Kernel(site["hv2"])
    assert f"was rolled back. {reason}" in reasons(site.run(uplink_rules, on=hosts("hv1", "hv2")))
    assert start_script(site["hv2"]) == ""


@pytest.mark.parametrize(
    ("state", "reason"),
    [
        ({"links": ("virbr2",)}, "the interface eth0 does not exist"),
        ({"route_device": "eth1"}, "leads to eth1, not to virbr2"),
    ],
)
def test_rules_that_would_block_the_host_are_refused(site: Site, state: dict[str, Any], reason: str) -> None:
    """They do not fit its network."""
    Kernel(site["hv1"], **state)
    assert reason in site.refusal(uplink_rules, on=HV1)


@pytest.mark.parametrize(
    ("answer", "reason"),
    [(Reply(exit_code=3, err="syntax error"), "nft refuses the rules: syntax error"), (Reply("missing"), "is not installed")],
)
def test_proxy_arp_is_not_enabled_without_rules(site: Site, answer: Reply, reason: str) -> None:
    """The host would answer for the addresses of others."""
    Kernel(site["hv1"])
    site["hv1"].answer("compare the rules", answer)
    assert reason in site.refusal(uplink_rules, on=HV1)


def test_private_network_gets_no_uplink(site: Site) -> None:
    """It could be reached from outside."""
    Kernel(site["hv1"])
    site.nr.inventory.defaults.data["networks"]["external"]["kind"] = "private"
    assert "network 'external' is private" in site.refusal(uplink_rules, on=HV1)


def test_script_tries_the_rules_only_in_a_new_network_namespace(tmp_path: Path) -> None:
    """On the host itself, the comparison only lists rules. Here `unshare` does not run its command."""
    for name in ("nft", "unshare"):
        (tmp_path / name).write_text(f'#!/bin/sh\necho {name} "$1" >>{tmp_path}/calls\n')
        (tmp_path / name).chmod(0o755)
    subprocess.run(["/bin/sh", "-c", _COMPARE, "sh", "table"], input=b"", env={"PATH": str(tmp_path)}, check=True)
    assert (tmp_path / "calls").read_text().splitlines() == ["unshare --net", *["nft -s"] * 5]


@pytest.mark.parametrize(("broken", "changed"), [("net1", []), ("hv1", []), ("hv2", ["hv1"]), ("gate", ["hv1", "hv2"])])
def test_deployment_ends_at_the_first_host_that_fails(site: Site, broken: str, changed: list[str]) -> None:
    """Network nodes come first, then each hypervisor, then the routers that send traffic to them."""
    for name in site.nr.inventory.hosts:
        Kernel(site[name])
    site[broken].answer("read the network", Reply(exit_code=1, err="broken"))
    assert "broken" in reasons(site.run(deploy_uplinks()))
    assert list(dict.fromkeys(change.partition(":")[0] for change in site.changes)) == changed


def test_a_router_that_fails_keeps_the_next_unchanged(site: Site) -> None:
    """The same route could cut off both."""
    for name in site.nr.inventory.hosts:
        Kernel(site[name])
    site["gate"].answer("read the network", Reply(exit_code=1, err="broken"))
    assert "broken" in reasons(site.run(deploy_uplinks()))
    assert site["gate2"].sent == []


def test_routers_without_a_shell_change_one_after_the_other(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    """Their task does not take turns by itself."""
    for name in site.nr.inventory.hosts:
        Kernel(site[name])
    for name in ("gate", "gate2"):
        site.nr.inventory.hosts[name].data["router"] = {"dialect": "cisco"}
    open_router = Mock(side_effect=RefusedError("The router refuses."))
    monkeypatch.setattr(import_module("nornir_stack.tasks.networking.static_routes"), "RouterCli", open_router)
    assert "The router refuses." in reasons(site.run(deploy_uplinks()))
    assert open_router.call_count == 1


def test_hypervisor_gets_its_links_before_its_rules(site: Site) -> None:
    """The rules need its routes. Here a declared NIC does not exist."""
    for name in site.nr.inventory.hosts:
        Kernel(site[name])
    site.nr.inventory.hosts["hv1"].data["networking"] = {"links": {"eth9": {"mtu": 9000}}}
    assert "eth9" in site.refusal(deploy_uplinks())
