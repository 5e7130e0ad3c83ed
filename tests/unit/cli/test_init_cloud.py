"""`nornir-stack init --cloud`: the inventory of a cloud on one machine."""

from __future__ import annotations

import io
import re
import subprocess
import sys
from dataclasses import replace
from ipaddress import IPv4Address, IPv4Interface, IPv4Network
from typing import TYPE_CHECKING, Any
from unittest.mock import Mock

import pytest
from ruamel.yaml import YAML

from nornir_stack import ConnectError, role, settings_of
from nornir_stack.cli.init.questions import TAKEN_NAMES
from nornir_stack.cli.main import main
from nornir_stack.importers.machine import Machine
from nornir_stack.inventory import host_rows, load, networks_of
from nornir_stack.tasks.networking.planning.settings_problems import networking_problems
from nornir_stack.tasks.networking.state.observe import LinkState, NetworkState
from nornir_stack.tasks.networking.uplink_settings import UplinkSettings, with_uplink_bridges
from nornir_stack.tasks.openstack.installation.login_summary import outside_address
from nornir_stack.tasks.vm.guest.declared_disks import reserved_memory
from tests import ROOT
from tests.unit.shown_commands import join_continued_lines

if TYPE_CHECKING:
    from pathlib import Path

SERVER = Machine(name="host1", cpus=8, memory=64, free_space=900, kvm="works", links=("eno1", "eno2"), interface="eno1")
PUBLIC = ("--public-addresses", "203.0.113.8/29")


@pytest.fixture(autouse=True)
def machine(monkeypatch: pytest.MonkeyPatch) -> Mock:
    """Return the function that reads the machine."""
    read = Mock(return_value=SERVER)
    monkeypatch.setattr("nornir_stack.cli.init.questions.read_machine", read)
    monkeypatch.setattr("sys.stdin", io.StringIO())
    return read


@pytest.mark.parametrize("name", ["cloud", "demo-cloud", "notebook-cloud"])
def test_the_examples_have_no_problems(name: str, capsys: pytest.CaptureFixture[str]) -> None:
    """`nornir-stack inventory check` accepts them without a warning."""
    assert main(["inventory", "check", "-i", str(ROOT / "inventory" / name)]) == 0
    assert "Warning" not in capsys.readouterr().out


@pytest.mark.parametrize(
    ("options", "host", "mode"),
    [
        ([], {"connection": "local"}, "nat"),
        (["--address", "192.0.2.10", "--public-addresses", "203.0.113.8/29", "--memory", "16"], {}, "route"),
    ],
)
def test_an_inventory_without_a_terminal(tmp_path: Path, options: list[str], host: dict[str, str], mode: str) -> None:
    """Options that are not given have their defaults. The inventory has no problem, and only its owner reads the secrets."""
    folder = tmp_path / "shop"
    assert main(["init", str(folder), "--cloud", *options]) == 0
    loaded = load(folder / "inventory")
    assert (loaded.problems, loaded.warnings) == ((), ())
    data = loaded.inventory.hosts["host1"].data
    assert {key: data[key] for key in host} == host
    assert data["hypervisor"]["networks"]["public"]["mode"] == mode
    assert "shop" in loaded.inventory.hosts
    assert {path.stat().st_mode & 0o77 for path in (folder / "secrets").iterdir() if path.suffix != ".pub"} == {0}


@pytest.mark.parametrize("earlier_rules", [None, "*.bak"])
@pytest.mark.parametrize("repository", [".", "shop"])
def test_git_does_not_take_the_secrets(tmp_path: Path, repository: str, earlier_rules: str | None) -> None:
    """`git add -A` takes the inventory, but no password and no key. Rules that the folder already has stay."""
    rules = tmp_path / "shop/secrets/.gitignore"
    if earlier_rules:
        rules.parent.mkdir(parents=True)
        rules.write_text(earlier_rules)
    assert main(["init", str(tmp_path / "shop"), "--cloud"]) == 0
    script = "git init -q . && git add -A && git ls-files"
    added = subprocess.run(["sh", "-c", script], cwd=tmp_path / repository, check=True, capture_output=True, text=True).stdout
    assert "inventory/hosts.yaml" in added
    assert "secrets/" not in added
    assert rules.read_text().splitlines()[0] == (earlier_rules or "")


@pytest.mark.parametrize(
    ("options", "direct"), [([], {"host1"}), (["--public-addresses", "203.0.113.8/29"], {"host1", "instance1"})]
)
def test_a_cloud_on_another_machine(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, options: list[str], direct: set[str]
) -> None:
    """The VMs are reached through that machine. So are instances, unless they have public addresses."""
    monkeypatch.setattr("nornir_stack.connections.jump_hosts._own_address", lambda _: None)
    assert main(["init", str(tmp_path / "shop"), "--cloud", "--address", "198.51.100.7", *options]) == 0
    rows = {row.host: row.connection for row in host_rows(load(tmp_path / "shop/inventory"))}
    assert {name for name, how in rows.items() if how.startswith("ssh") and "through host1" not in how} == direct


def test_a_machine_without_a_login_for_root(tmp_path: Path, machine: Mock) -> None:
    """Debian's installer creates a user with sudo. The VMs still get root."""
    assert main(["init", str(tmp_path / "shop"), "--cloud", "--address", "ops@198.51.100.7"]) == 0
    machine.assert_called_once_with("198.51.100.7", "ops")
    hosts = load(tmp_path / "shop/inventory").require().inventory.hosts
    assert (hosts["host1"].username, hosts["host1"].hostname, hosts["control1"].username) == ("ops", "198.51.100.7", "root")


def test_names_that_the_cloud_needs(tmp_path: Path, machine: Mock, capsys: pytest.CaptureFixture[str]) -> None:
    """The cloud and the machine get another name if theirs is that of a VM. The machine may have that of a group."""
    assert main(["init", str(tmp_path / "cloud"), "--cloud"]) == 0
    inventory = load(tmp_path / "cloud/inventory").inventory
    assert {*inventory.groups, *inventory.hosts, "backups", "control2", "control3", "everyone"} == TAKEN_NAMES | {
        "my-cloud",
        "host1",
    }
    machine.return_value = replace(SERVER, name="control1")
    assert main(["init", str(tmp_path / "shop"), "--cloud"]) == 0
    assert "hostnamectl set-hostname host1" in capsys.readouterr().out


@pytest.mark.parametrize("name", sorted(TAKEN_NAMES - {"control1", "control2", "control3", "instance1", "backups", "everyone"}))
def test_a_machine_with_the_name_of_a_group_keeps_it(tmp_path: Path, machine: Mock, name: str) -> None:
    """The group still has its own hosts."""
    machine.return_value = replace(SERVER, name=name)
    assert main(["init", str(tmp_path / "shop"), "--cloud"]) == 0
    loaded = load(tmp_path / "shop/inventory")
    assert (loaded.problems, loaded.warnings) == ((), ())
    assert (list(role("vm").resolve(loaded.inventory)), list(role("compute").resolve(loaded.inventory))) == (
        ["control1"],
        [name],
    )


@pytest.mark.parametrize("name", ["2027", "облако", "DB", "Control1", "everyone", "a..b", "x" * 70])
def test_a_folder_that_gives_no_name(tmp_path, machine, name):
    assert main(["init", str(tmp_path / name), "--cloud"]) == 0
    assert "my-cloud" in load(tmp_path / name / "inventory").require().inventory.hosts


@pytest.mark.parametrize(("size", "written"), [("200", "200G"), ("200 GiB", "200G"), ("1.5T", "1536G")])
def test_the_disk_is_a_size(tmp_path, machine, size, written):
    assert main(["init", str(tmp_path / "shop"), "--cloud", "--disk", size]) == 0
    assert f"file_size: {written}" in "".join(file.read_text() for file in (tmp_path / "shop/inventory").glob("*.yaml"))


def test_a_name_with_dots_is_the_dns_name(tmp_path: Path) -> None:
    assert main(["init", str(tmp_path / "shop"), "--cloud", "--name", "Cloud.example.net", "--address", "198.51.100.7"]) == 0
    assert "public: {name: cloud.example.net," in (tmp_path / "shop/inventory/hosts.yaml").read_text()


@pytest.mark.parametrize(
    ("error", "questions"),
    [(None, ["Name", "GiB", "Place"]), (ConnectError("No route"), ["Name", "NIC", "Host", "Memory", "GiB", "Place"])],
)
def test_questions_in_a_terminal(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, machine: Mock, error: Exception | None, questions: list[str]
) -> None:
    """An option answers its question, and so does the machine. An empty answer is the default."""
    machine.side_effect = error
    asked: list[str] = []

    def answer(question: str) -> str:
        asked.append(question)
        return ""

    monkeypatch.setattr(sys.stdin, "isatty", lambda: True)
    monkeypatch.setattr("builtins.input", answer)
    assert main(["init", str(tmp_path / "shop"), "--cloud", *PUBLIC, "--address", "192.0.2.10"]) == 0
    assert [question.partition(" ")[0] for question in asked] == questions


@pytest.mark.parametrize(("options", "marks"), [([], 4), (["--interface", "eno1", "--host-name", "a1", "--memory", "16"], 1)])
def test_guesses_are_marked(tmp_path: Path, machine: Mock, options: list[str], marks: int) -> None:
    """The machine does not answer. Its networks cannot be given as an option."""
    machine.side_effect = ConnectError("No route to host")
    assert main(["init", str(tmp_path / "shop"), "--cloud", "--address", "192.168.10.5", *PUBLIC, *options]) == 0
    text = "".join(file.read_text() for file in (tmp_path / "shop/inventory").glob("*.yaml"))
    assert (text.lower().count("guessed"), "192.168.10.0/24" in text) == (marks, False)


@pytest.mark.parametrize(("cpus", "expected"), [(2, 2), (4, None), (64, None)])
def test_the_vm_fits_a_small_machine(tmp_path: Path, machine: Mock, cpus: int, expected: int | None) -> None:
    machine.return_value = replace(SERVER, cpus=cpus)
    assert main(["init", str(tmp_path / "shop"), "--cloud"]) == 0
    assert load(tmp_path / "shop/inventory").require().inventory.hosts["control1"].data["vm"].get("cpus") == expected


@pytest.mark.parametrize("used", [["192.168.10.0/24"], ["192.168.0.0/16", "10.0.0.0/8"], ["172.16.0.0/12", "10.1.0.7/32"]])
def test_the_networks_do_not_collide(tmp_path: Path, machine: Mock, used: list[str]) -> None:
    machine.return_value = replace(SERVER, networks=tuple(map(IPv4Network, used)))
    assert main(["init", str(tmp_path / "shop"), "--cloud"]) == 0
    loaded = load(tmp_path / "shop/inventory")
    assert (loaded.problems, loaded.warnings) == ((), ())
    addresses = re.findall(
        r"\b(?:10|172|192)(?:\.\d+){3}", "".join(file.read_text() for file in tmp_path.glob("shop/inventory/*.yaml"))
    )
    assert [address for address in addresses for network in used if IPv4Address(address) in IPv4Network(network)] == []


@pytest.mark.parametrize(
    ("facts", "options", "warning"),
    [
        ({}, [], ""),
        ({"free_space": 80}, [], ""),
        ({"free_space": 80}, ["--disk", "70"], "need 100 GiB, but 80 GiB are free"),
        ({"memory": 24}, ["--memory", "64"], "The sizes are for 64 GiB of memory, but host1 has 24 GiB"),
        ({"free_space": 3}, [], "need 60 GiB, but 3 GiB are free"),
        ({"free_space": 130, "size": 500}, [], ""),
        ({"free_space": 130, "size": 500}, ["--disk", "100"], "need 170 GiB, but 130 GiB are free"),
        ({"kvm": "missing"}, [], "/dev/kvm is missing"),
        ({"kvm": "broken"}, [], "a kernel does not boot"),
        ({"kvm": "untried"}, [], ""),
        ({"dhcp_links": ("eno1",)}, [], ""),
        ({"dhcp_links": ("eno1",)}, PUBLIC, ""),
        ({}, ["--host-name", "a1"], "set-hostname a1"),
    ],
)
def test_what_would_stop_the_deployment_is_said_first(
    tmp_path: Path,
    machine: Mock,
    capsys: pytest.CaptureFixture[str],
    *,
    facts: dict[str, Any],
    options: list[str],
    warning: str,
) -> None:
    machine.return_value = replace(SERVER, **facts)
    assert main(["init", str(tmp_path / "shop"), "--cloud", "--backups", "vault:/srv", *options]) == 0
    output = capsys.readouterr().out
    assert (output.count("Warning"), warning in output) == (1 if warning else 0, True)


@pytest.mark.parametrize(("free", "size"), [(900, "100G"), (200, "50G"), (130, "20G")])
def test_the_full_disk_of_the_control_vm_fits_next_to_ceph(tmp_path: Path, machine: Mock, free: int, size: str) -> None:
    """Ceph's file gets up to 100 GiB, and its monitor needs 50."""
    machine.return_value = replace(SERVER, free_space=free, size=500)
    assert main(["init", str(tmp_path / "shop"), "--cloud"]) == 0
    assert f" disk: {size} " in (tmp_path / "shop/inventory/hosts.yaml").read_text()


HOME_MACHINE = """hostname attic; ip link add lan0 type veth peer name lan1; ip link set lan0 up; ip link set lan1 up
ip address add 192.168.10.50/24 dev lan0 valid_lft 600 preferred_lft 600; ip route add default via 192.168.10.1
ip route add 10.0.0.0/8 via 192.168.10.2
"$0" init "$1" --cloud --memory 16 --public-addresses 192.168.10.64/28 </dev/null
"""


@pytest.mark.heavy
def test_a_real_machine_is_read(tmp_path: Path) -> None:
    """A namespace is the machine. Its LAN and its VPN have the usual networks of the cloud."""
    command = ["unshare", "--net", "--uts", "sh", "-ec", HOME_MACHINE, f"{sys.prefix}/bin/nornir-stack", str(tmp_path / "shop")]
    assert "uplink:   lan0 by DHCP" in subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True).stdout
    inventory = load(tmp_path / "shop/inventory").inventory
    assert inventory.hosts["attic"].data["uplinks"]["networks"]["public"]["interface"] == "lan0"
    cidrs = [inventory.defaults.data["networks"][name]["cidr"] for name in ("control", "data", "main")]
    assert cidrs == ["172.16.128.0/24", "172.16.99.0/24", "172.16.129.0/24"]


@pytest.mark.parametrize(
    ("options", "text"),
    [
        (["--cloud", "--backups", "192.0.2.010:/backups"], "is not an address or a host name"),
        (["--cloud", "--memory", "8"], "needs 12 GiB, found 8"),
        (["--cloud", "--disk", "much"], "--disk: expected a number of GiB, found 'much'"),
        (["--cloud", "--public-addresses", "203.0.113.5", "--uplink", "routed"], "Choose nat."),
        (["--cloud", *PUBLIC, "--uplink", "bridged"], "Choose proxy_arp or routed or nat."),
        (["--cloud", "--uplink", "nat"], "only valid with --public-addresses"),
        (["--cloud", "--public-addresses", "203.0.113.9/29"], "has host bits set"),
        (["--cloud", "--name", "compute"], "--name: 'compute' is a number, or the name of a part"),
        (["--cloud", "--name", "2024"], "--name: '2024' is a number"),
        (["--cloud", "--name", "host1"], "the machine is called host1 too"),
        (["--cloud", "--host-name", "a: b"], "is not a host name"),
        (["--cloud", "--address", "2001:db8::1"], "expected the IPv4 address of the machine"),
        (["--cloud", "--address", "203.0.113.10", "--public-addresses", "203.0.113.10"], "has each of these"),
        (["--cloud", "--address", "203.0.113.10", "--public-addresses", "203.0.113.0/24"], "up to 126 addresses"),
        (["--cloud", *PUBLIC, "--interface", "eth0"], "host1 has no eth0, only eno1, eno2"),
        (["--cloud", *PUBLIC, "--interface", "a b"], "is not the name of a NIC"),
        (["--cloud", "--interface", "eno1"], "--interface is only valid with --public-addresses"),
        (["--cloud", "--memory", "16384"], "looks like MiB"),
        (["--memory", "64"], "--memory is only valid with --cloud"),
    ],
)
def test_wrong_answers(tmp_path: Path, capsys: pytest.CaptureFixture[str], options: list[str], text: str) -> None:
    """Nothing is written."""
    assert main(["init", str(tmp_path / "shop"), *options]) == 2
    assert text in capsys.readouterr().err
    assert not (tmp_path / "shop").exists()


@pytest.mark.parametrize("memory", [12, 16, 32, 64, 128])
def test_the_table_of_sizes(tmp_path: Path, memory: int) -> None:
    """The documentation has the sizes that the command writes, and the memory that Nova then offers to instances."""
    assert main(["init", str(tmp_path / "shop"), "--cloud", "--memory", str(memory)]) == 0
    inventory = load(tmp_path / "shop/inventory").inventory
    vm = inventory.hosts["control1"].data["vm"]["memory"]
    free = memory - (reserved_memory(inventory.hosts["host1"], inventory) >> 30)
    row = f"| {memory}G | {vm} | {free}G | {inventory.defaults.data['openstack']['workers']} |"
    assert row in (ROOT / "docs/how-to/own-cloud.md").read_text()


def on_network(address: str, gateway: str, **facts: Any) -> Machine:
    held = IPv4Interface(address)
    machine = replace(SERVER, addresses={"eno1": [held]}, gateway=IPv4Address(gateway), networks=(held.network,))
    return replace(machine, **{"wired_links": ("eno1",), **facts})


HOME, RENTED = ("192.168.1.50/24", "192.168.1.1"), ("198.51.100.7/26", "198.51.100.1")


@pytest.mark.parametrize(
    ("facts", "public", "mode"),
    [
        (on_network(*HOME), "192.168.1.64/28", "bridged"),
        (on_network(*HOME, dhcp_links=("eno1",)), "192.168.1.64/28", "bridged"),
        (on_network(*HOME), "192.168.1.64/28 --uplink proxy_arp", "proxy_arp"),
        (on_network(*HOME, wired_links=()), "192.168.1.64/28", "proxy_arp"),
        (on_network(*HOME, is_virtual=True), "192.168.1.64/28", "proxy_arp"),
        (on_network(*HOME, wired_links=(), dhcp_links=("eno1",)), "192.168.1.64/28", "proxy_arp"),
        (on_network(*HOME), "192.168.1.48/28", "nat"),
        (on_network(*HOME), "192.168.1.0/28", "nat"),
        (on_network(*RENTED), "198.51.100.16/29", "proxy_arp"),
        (on_network(*RENTED), "198.51.100.16/29 --uplink bridged", "bridged"),
        (on_network(*RENTED), "203.0.113.8/29", "proxy_arp"),
        (on_network(*RENTED, dhcp_links=("eno1",)), "203.0.113.8/29", "proxy_arp"),
        (on_network("198.51.100.7/32", "192.0.2.1"), "203.0.113.8/29", "proxy_arp"),
        (on_network(*RENTED), "203.0.113.5", "nat"),
        (on_network(*RENTED), "203.0.113.5,203.0.113.77", "nat"),
        (on_network(*RENTED), "203.0.113.8/30", "nat"),
    ],
)
def test_the_uplink_suits_the_machine(tmp_path: Path, machine: Mock, facts: Machine, public: str, mode: str) -> None:
    machine.return_value = facts
    address = str(facts.addresses["eno1"][0].ip)
    assert main(["init", str(tmp_path / "shop"), "--cloud", "--address", address, "--public-addresses", *public.split()]) == 0
    loaded = load(tmp_path / "shop/inventory")
    assert (loaded.problems, loaded.warnings) == ((), ())
    host = loaded.inventory.hosts["host1"]
    assert settings_of(host, UplinkSettings).networks["public"].mode == mode
    assert ("networking" in host.data) == (mode == "bridged" and bool(facts.dhcp_links))


def test_a_bridged_cloud_takes_only_its_part_of_the_lan(tmp_path: Path, machine: Mock) -> None:
    """The rules of the uplink let these addresses pass, also the public virtual IP. The whole LAN is refused."""
    machine.return_value = on_network(*HOME)
    assert main(["init", str(tmp_path / "shop"), "--cloud", "--public-addresses", "192.168.1.0/24"]) == 2
    assert main(["init", str(tmp_path / "shop"), "--cloud", "--public-addresses", "192.168.1.64/28"]) == 0
    inventory = load(tmp_path / "shop/inventory").inventory
    network = networks_of(inventory.defaults)["public"]
    uplink = settings_of(inventory.hosts["host1"], UplinkSettings).networks["public"]
    assert (str(network.cidr), str(network.gateway)) == ("192.168.1.0/24", "192.168.1.1")
    assert uplink.public_ranges(network) == ("192.168.1.66-192.168.1.78", "192.168.1.65")
    now = NetworkState(links={"eno1": LinkState("eno1", addresses=(IPv4Interface(HOME[0]),))})
    settings = with_uplink_bridges(inventory.hosts["host1"], now, {})
    assert settings.links["br-public"].addresses == now.links["eno1"].addresses
    assert list(networking_problems("host1", settings, networks_of(inventory.defaults))) == []


@pytest.mark.parametrize("answers", [True, False])
def test_a_block_with_the_address_of_the_machine(tmp_path: Path, machine: Mock, *, answers: bool) -> None:
    """The machine and its gateway keep their addresses. The next ones lead to the dashboard and to instance1."""
    machine.side_effect = [on_network("203.0.113.10/29", "203.0.113.9") if answers else ConnectError("No route")]
    assert main(["init", str(tmp_path / "shop"), "--cloud", "--address", "203.0.113.10", *PUBLIC]) == 0
    loaded = load(tmp_path / "shop/inventory")
    hosts = loaded.inventory.hosts
    inside = [hosts["control1"].data["loadbalancer"]["public"]["address"], hosts["instance1"].data["instance"]["floating_ip"]]
    assert [outside_address(loaded.inventory, address) for address in inside] == ["203.0.113.11", "203.0.113.12"]
    assert "through host1" in {row.host: row.connection for row in host_rows(loaded)}["instance1"]


def test_the_commands_for_a_rented_server(tmp_path: Path, machine: Mock, monkeypatch: pytest.MonkeyPatch) -> None:
    """Each `init` of the section works, and the last writes the uplink that it shows."""
    machine.return_value = on_network(*RENTED)
    guide = join_continued_lines((ROOT / "docs/how-to/own-cloud.md").read_text())
    page = guide.partition("## A rented server")[2].partition("\n## ")[0]
    for number, line in enumerate(re.findall(r"^nornir-stack (init .*)", page, re.MULTILINE)):
        (tmp_path / str(number)).mkdir()
        monkeypatch.chdir(tmp_path / str(number))
        assert main(line.split()) == 0
    (shown,) = re.findall(r"^```yaml\n(.*?)^```$", page, re.MULTILINE | re.DOTALL)
    assert YAML(typ="safe").load(shown)["uplinks"] == load("my-cloud/inventory").inventory.hosts["host1"].data["uplinks"]
