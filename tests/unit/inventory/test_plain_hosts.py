"""An inventory of plain hosts: `init --hosts`, the selection of hosts, and jump hosts."""

import pytest

from nornir_stack import InventoryError, UsageError, load
from nornir_stack.cli.main import main
from nornir_stack.connections.jump_hosts import jump_hosts_of
from nornir_stack.connections.libvirt import jump_config
from nornir_stack.execution.dask.messages import _reduce_trimmed
from nornir_stack.selection.limit_patterns import parse_selection

HOSTS = """\
gate: {hostname: 192.0.2.1, data: {jump_host: gate}}
web1: {hostname: 192.0.2.2, groups: [shop], data: {rack: a, tags: [new, fast], app: {port: 81}}}
web2: {hostname: 192.0.2.3, groups: [shop], port: 2222, data: {rack: b, canary: true}}
mail: {hostname: 192.0.2.4, data: {rack: a, jump_host: web1}}
"""


def write_inventory(folder, hosts=HOSTS):
    (folder / "hosts.yaml").write_text(hosts)
    (folder / "groups.yaml").write_text("shop: {data: {app: {port: 80, tier: front}}}")
    (folder / "defaults.yaml").write_text("data: {jump_host: gate}")
    return load(folder).require().inventory


@pytest.mark.parametrize(
    ("typed", "meant"),
    [
        ("web*", "web1 web2"),
        ("sh?p,mail", "web1 web2 mail"),
        ("shop&rack=a", "web1"),
        ("rack=[ab],-shop&rack=a", "web2 mail"),
        ("-web*", "gate mail"),
        ("tags=fast", "web1"),
        ("canary=yes", "web2"),
        ("app.port=80", "web2"),
        ("app.tier=front", "web1 web2"),
        ("port=2222,hostname=*.1", "gate web2"),
    ],
)
def test_selections(tmp_path, typed, meant):
    """Values are inherited, and mappings merge key by key."""
    inventory = write_inventory(tmp_path)
    assert parse_selection(typed, inventory).resolve(inventory) == tuple(meant.split())


@pytest.mark.parametrize("typed", ["-wbe*", "-rack=c", "rcak=a", "shop&", "shop&wbe1", "rack.x=a", "=", "-"])
def test_a_term_without_a_host_is_an_error(tmp_path, typed):
    """A misspelled exclusion would otherwise select all hosts."""
    with pytest.raises(UsageError):
        parse_selection(typed, write_inventory(tmp_path))


def test_jump_hosts_are_inherited_and_chained(tmp_path):
    """libvirt and the workers of Dask take the same way."""
    inventory = write_inventory(tmp_path)
    ways = {name: [jump.name for jump in jump_hosts_of(host, host.hostname)] for name, host in inventory.hosts.items()}
    assert ways == {"gate": [], "web1": ["gate"], "web2": ["gate"], "mail": ["web1"]}
    jumps = [line.split()[1] for line in jump_config(inventory.hosts["mail"]).splitlines() if "ProxyJump" in line]
    assert jumps == ["192.0.2.2", "192.0.2.1"]
    assert set(_reduce_trimmed(inventory.defaults)[2][0]["hosts"]) == {"gate", "web1"}


@pytest.mark.parametrize(
    ("gate", "error"),
    [("jump_host: mial", "Did you mean 'mail'"), ("jump_host: mail", "through itself"), ("connection: netmiko", "no shell")],
)
def test_a_wrong_jump_host_is_an_error_of_the_inventory(tmp_path, gate, error):
    """No connection is tried."""
    with pytest.raises(InventoryError, match=error):
        write_inventory(tmp_path, HOSTS.replace("jump_host: gate", gate))


def test_init_writes_plain_hosts(tmp_path):
    """They have no role."""
    assert main(["init", str(tmp_path), "--hosts", "a.example.net, shop=admin@192.0.2.7:2222,[2001:db8::1],192.0.2.8"]) == 0
    hosts = load(tmp_path / "inventory").require().inventory.hosts
    assert {name: (host.hostname, host.username, host.port) for name, host in hosts.items()} == {
        "a.example.net": ("a.example.net", None, None),
        "shop": ("192.0.2.7", "admin", 2222),
        "2001-db8-1": ("2001:db8::1", None, None),
        "192.0.2.8": ("192.0.2.8", None, None),
    }


@pytest.mark.parametrize("hosts", ["", "a,,b", "a:0", "a b", "2001:db8::1", "a,root@a", "a,A", "everyone", "192.0.2.010"])
def test_init_writes_nothing_for_a_wrong_list(tmp_path, hosts):
    """The command can simply be repeated."""
    assert main(["init", str(tmp_path / "new"), "--hosts", hosts]) == 2
    assert not (tmp_path / "new").exists()
