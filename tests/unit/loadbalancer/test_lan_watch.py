"""The virtual IPs leave a load balancer that has lost the LAN."""

import subprocess
from pathlib import Path

import pytest
from nornir.core.inventory import Host, Inventory

from nornir_stack.tasks.loadbalancer import lan_watch
from nornir_stack.tasks.loadbalancer.haproxy_config import render_config, render_template
from nornir_stack.tasks.loadbalancer.keepalived import keepalived, virtual_ip_status
from nornir_stack.tasks.loadbalancer.keepalived_config import LAN_LOST, find_pair, render_keepalived
from nornir_stack.tasks.loadbalancer.settings import LOADBALANCER
from nornir_stack.tasks.loadbalancer.single_virtual_ip import virtual_address
from tests import CASES_DIR
from tests.unit.fleets import fleet
from tests.unit.loadbalancer.model import create_site, declare, vrrp
from tests.unit.scripted import Script, reasons

PUBLIC = {"address": "192.0.2.20", "name": "cloud.example.org", "interface": "eth3", "gateway": "192.0.2.1"}
SOCKET = "/run/admin.sock"
KEY = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIOMqqnkVzrm0SdG6UOoqKLsabgH5C9okWi0dh2l9GKJl ops"


def three_machines(lan: str = "192.0.2.0/24") -> Inventory:
    """Return three control VMs with their machines."""
    controllers = ["control1", "control2", "control3"]
    inventory = fleet({"vm": controllers, "loadbalancer": controllers, "db": ["db1"]}).inventory
    inventory.defaults.data["networks"] = {"public": {"cidr": lan, "kind": "public"}}
    inventory.hosts["db1"].hostname = "10.0.0.1"
    inventory.hosts["db1"].data["galera"] = {"cluster_name": "main"}
    for number, name in enumerate(controllers, 1):
        inventory.hosts[f"host{number}"] = Host(f"host{number}", f"192.0.2.10{number}")
        inventory.hosts[name].hostname = f"10.0.0.1{number}"
        inventory.hosts[name].data["vm"] = {"hypervisor": f"host{number}", "networks": {"data": None}, "authorized_keys": [KEY]}
        inventory.hosts[name].data["loadbalancer"] = {
            "virtual_address": "10.0.0.20",
            "name": "services.example.org",
            "public": PUBLIC,
            "keepalived": vrrp(),
            "listeners": {"writes": {"port": 3306}},
            "stats_socket": SOCKET,
        }
    return inventory


@pytest.mark.parametrize(("lan", "machines"), [("192.0.2.0/24", ["192.0.2.101", "192.0.2.103"]), ("192.0.2.0/27", [])])
def test_only_answers_from_the_lan_count(lan: str, machines: list[str]) -> None:
    """The own machine answers without a cable, and so may a machine with an address of another network."""
    inventory = three_machines(lan)
    assert lan_watch.list_lan_targets(find_pair("control2", inventory), inventory) == ["192.0.2.1", *machines]


@pytest.mark.parametrize("change", [{"public": None}, {"keepalived": None}])
def test_the_service_runs_only_with_a_shared_public_address(scripted: Script, change: dict[str, None]) -> None:
    site, (first, _) = create_site(scripted, "lb1", "lb2", keepalived=vrrp(), name="services.example.org", public=PUBLIC)
    assert reasons(site.run(keepalived, on=LOADBALANCER)) == ""
    assert first.systemd.is_running(lan_watch.UNIT)
    assert "for target in 192.0.2.1;" in first.host.files[lan_watch.SCRIPT]
    assert "iputils-ping" in "".join(site.changes)
    declare(site, **change)
    if "keepalived" in change:
        site.nr.inventory.hosts["lb2"].data["loadbalancer"]["virtual_address"] = "10.0.0.30"
    site.changes.clear()
    assert reasons(site.run(virtual_address if "keepalived" in change else keepalived, on=LOADBALANCER)) == ""
    assert f"lb1: systemctl disable --now {lan_watch.UNIT}" in site.changes
    assert not [path for path in first.host.files if "lan-watch" in path]


def test_the_status_names_a_lost_lan(scripted: Script) -> None:
    site, (balancer,) = create_site(scripted, "lb1")
    balancer.host.answer("read the state of the virtual IP", "lan-lost\nhaproxy\n")
    assert site.run(virtual_ip_status, on=LOADBALANCER).value(virtual_ip_status, "lb1").has_lost_lan


def write_controller(folder: Path, name: str, inventory: Inventory) -> None:
    pair = find_pair(name, inventory)
    alive = {"own": pair.own, "stats_socket": SOCKET, "peers": list(pair.peers.values()), "peer_port": 8406}
    haproxy = render_config(inventory.hosts[name], inventory, "frontend other\n    bind 127.0.0.1:81\n")
    watch = lan_watch.render_watch(pair, lan_watch.list_lan_targets(pair, inventory), interface="eth3", stats_socket=SOCKET)
    files = {
        "haproxy-alive": render_template("haproxy-alive", {**alive, "public": True, "lan_lost": LAN_LOST}),
        "haproxy-release-sessions": "#!/bin/sh\n",
        "lan-watch": watch,
        "lan-watch-hook": f'#!/bin/sh\necho "$1" >{folder}/told\n',
        "haproxy.cfg": haproxy.replace("server check ", "server ").replace(
            " check inter", " inter"
        ),  # the backends are not the subject
        "keepalived.conf": render_keepalived(pair, "eth1", "eth3"),
    }
    folder.mkdir()
    for file, text in files.items():
        (folder / file).write_text(text)
        (folder / file).chmod(0o755 if text.startswith("#!") else 0o644)


@pytest.mark.heavy
def test_real_programs_follow_the_cables(tmp_path: Path) -> None:
    """keepalived and HAProxy run in network namespaces. The script has the steps."""
    inventory = three_machines()
    for name in LOADBALANCER.resolve(inventory):
        write_controller(tmp_path / name, name, inventory)
    script = CASES_DIR / "loadbalancer/lost-lan.sh"
    command = ["unshare", "--net", "--mount-proc", "--pid", "--kill-child", "sh", "-e", str(script)]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, timeout=400, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
