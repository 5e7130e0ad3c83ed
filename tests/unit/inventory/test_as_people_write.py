"""Inventories as people, editors and Windows write them. None is misread in silence, and none crashes."""

import copy
import io
import json
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest
import yaml
from hypothesis import given
from hypothesis import strategies as st
from jinja2 import Template
from ruamel.yaml import YAML

import nornir_stack
from nornir_stack import Secret, UsageError, settings_of
from nornir_stack.arguments import check_texts
from nornir_stack.connections.local import LocalPlugin
from nornir_stack.connections.openstack import OpenStackConnection
from nornir_stack.inventory import load
from nornir_stack.inventory.maximum_sizes import MAX_DEPTH
from nornir_stack.inventory.show import host_rows, own_data
from nornir_stack.selection.limit_patterns import parse_selection
from nornir_stack.tasks.galera.settings import Galera
from nornir_stack.tasks.openstack.config.settings import ConfigSettings
from nornir_stack.tasks.openstack.config.values import format_values
from nornir_stack.tasks.openstack.declared.nova_settings import Flavor
from nornir_stack.tasks.system.disks.swap import swap_file
from nornir_stack.tasks.system.settings import System
from nornir_stack.validation import validate

ELM = "elm: {hostname: 192.0.2.5}\n"
NETWORK = "data: {networks: {data: {cidr: 192.0.2.0/24}}}"


def read(folder, hosts=ELM, **others):
    for name, text in {"hosts": hosts, **others}.items():
        (folder / f"{name}.yaml").write_text(text)
    return load(folder)


def texts(problems):
    return "\n".join(problem.text for problem in problems)


def member(folder, settings):
    hosts = f"elm: {{hostname: 192.0.2.5, groups: [db], data: {{galera: {settings}}}}}"
    groups = "db: {data: {galera: {cluster_name: orchard, max_connections: 900}}}"
    return read(folder, hosts, groups=groups, defaults=NETWORK)


def test_no_means_no(tmp_path):
    options = (
        "{ssh: {extras: {sudo: no, connect_timeout: '5'}}, netmiko: {extras: {fast_cli: Off, use_keys: 'False', secret: 'no'}}}"
    )
    hosts = f"elm: {{hostname: 192.0.2.5, connection_options: {options}}}"
    inventory = read(tmp_path, hosts, groups="shop: {data: {take_turns: no}}").require().inventory
    options = inventory.hosts["elm"].connection_options
    assert options["ssh"].extras == {"sudo": False, "connect_timeout": 5.0}
    assert options["netmiko"].extras == {"fast_cli": False, "use_keys": False, "secret": "no"}
    assert inventory.groups["shop"].data["take_turns"] is False


def test_no_means_no_with_another_inventory_plugin():
    plugin = LocalPlugin()
    plugin.open(None, None, None, None, None, {"sudo": "no"})
    plugin.close()
    assert not plugin.connection.by_sudo


@pytest.mark.parametrize(
    ("value", "present", "written"),
    [("1.0", "3", "1.0"), ("0.0", "3", "0.0"), ("1.5", "3", "1.5"), ("2.10", "3", "2.10"), ("16.0", "16", "16")],
)
def test_a_number_stays_a_number(tmp_path, value, present, written):
    loaded = read(tmp_path, f"elm: {{data: {{config: {{files: {{/a.conf: {{DEFAULT: {{ratio: {value}}}}}}}}}}}}}")
    sections = settings_of(loaded.require().inventory.hosts["elm"], ConfigSettings).files["/a.conf"]
    assert format_values(f"[DEFAULT]\nratio = {present}\n", sections, dialect="oslo") == {"DEFAULT": {"ratio": (written,)}}


def test_a_server_option_can_be_a_fraction(tmp_path):
    host = member(tmp_path, "{server_options: {long_query_time: 0.5}}").require().inventory.hosts["elm"]
    assert settings_of(host, Galera).server_options == {"long_query_time": "0.5"}


def test_null_removes_an_inherited_value(tmp_path):
    host = member(tmp_path, "{max_connections: null}").require().inventory.hosts["elm"]
    assert settings_of(host, Galera).max_connections == 500


def test_null_removes_an_inherited_entry(tmp_path):
    hosts = "elm: {hostname: 192.0.2.5, data: {system: {sysctl: {vm.swappiness: null}}}}"
    loaded = read(tmp_path, hosts, defaults="data: {system: {sysctl: {vm.swappiness: 1, fs.nr_open: 9}}}").require()
    assert settings_of(loaded.inventory.hosts["elm"], System).sysctl == {"fs.nr_open": 9}


@pytest.mark.parametrize(
    ("settings", "message"),
    [
        ("{cluster_name: null}", "cluster_name: missing"),
        ("{server_options: {sync_binlog: null}}", "found nothing"),
        ("{max_conections: null}", "unknown key"),
        ("{buffer_pool_size: 4096}", "4096M"),
        ("{buffer_pool_size: 1,5G}", "a comma ends the value"),
        ("{max_connections: '10'}", "Remove the quotes"),
        ("{max_connections:10}", "write a space"),
        ('{backup_password: "!secret env:APP"}', "before the quotes"),
        ("{cluster_name: orchard\u00a0}", "no-break space"),
        ("{cluster_name\u200b: orchard}", "zero width space"),
        ("{cluster_name: \u201corchard\u201d}", "typographic quotes"),
    ],
)
def test_the_message_names_the_cause(tmp_path, settings, message):
    assert message in texts(member(tmp_path, settings).problems)


@pytest.mark.parametrize(
    "line",
    [
        *(f"password: {text}" for text in ("!Plum7", "!!Plum7", "!a!Plum7", "*Plum7", "&Plum7", "#Plum7", "[Plum7", "@Plum7")),
        "connection_options: {ssh: {password: ab,Plum7}}",
        "connection_options: {ssh: {password:Plum7}}",
        "connection_options: password:Plum7",
        "data: {url: 'mysql://app:Plum7@db' x}",
        "data: {connection: 'ssh://app:Plum7@db'}",
    ],
)
def test_no_message_repeats_a_password(tmp_path, line):
    loaded = read(tmp_path, f"elm:\n  hostname: 192.0.2.5\n  {line}\n")
    messages = texts([*loaded.problems, *loaded.near_misses])
    assert messages
    assert "Plum7" not in messages


@pytest.mark.parametrize(
    ("lines", "message"),
    [("  hostname:\u00a0elm\n  port: 22", "no-break space"), ("\tport: 22", "a tab"), ("  username: 'ann # new'", "a comment")],
)
def test_a_line_that_looks_right_is_explained(tmp_path, lines, message):
    (problem,) = read(tmp_path, f"elm:\n{lines}\n").problems
    assert (problem.line, message in problem.text) == (2, True)


def test_a_doubtful_secret_keeps_its_bytes(tmp_path):
    (tmp_path / "word").write_text("sesame \n")
    hosts = f"elm: {{hostname: 192.0.2.5, password: open\u00a0, data: {{word: !secret 'file:{tmp_path}/word'}}}}"
    loaded = read(tmp_path, hosts).require()
    assert "a space at one end" in texts(loaded.warnings)
    assert "no-break space" in texts(loaded.warnings)
    assert loaded.inventory.hosts["elm"].password == "open\u00a0"
    assert Secret(f"file:{tmp_path}/word").reveal() == "sesame "


@pytest.mark.parametrize("text", ["---\n", "---\n# later\n...\n", "\ufeff---\r\n", "null"])
def test_a_file_can_be_empty(tmp_path, text):
    assert not read(tmp_path, groups=text, defaults=text).problems


def test_a_login_as_nornir_takes_it(tmp_path):
    host = read(tmp_path, "elm: {hostname: 192.0.2.5, port: '2222', username: 1001}").require().inventory.hosts["elm"]
    assert (host.port, host.username) == (2222, "1001")


@pytest.mark.parametrize("encoding", ["utf-16", "utf-16-le", "cp1252"])
def test_another_encoding_is_named(tmp_path, encoding):
    (tmp_path / "hosts.yaml").write_text(ELM + "# Zürich" * (encoding == "cp1252"), encoding)
    assert "Save it as UTF-8" in texts(load(tmp_path).problems)


@pytest.mark.parametrize("name", ["default.yaml", "Defaults.yaml", "group.yml", "groups.yaml.txt", "groups", "hosts.yml"])
def test_a_file_with_nearly_the_right_name_is_reported(tmp_path, name):
    (tmp_path / name).touch()
    assert [Path(problem.file).name for problem in read(tmp_path).near_misses] == [name]


@pytest.mark.parametrize("name", ["hosts.yaml~", "hosts.yaml.bak", "hosts2.yaml", "clouds.yaml", "known_hosts", "config.yaml"])
def test_other_files_are_not_reported(tmp_path, name):
    (tmp_path / name).touch()
    assert not read(tmp_path).warnings


@pytest.mark.parametrize(
    ("group", "data", "message"),
    [
        ("DB", "{}", "Did you mean 'db'?"),
        ("load_balancer", "{}", "Did you mean 'loadbalancer'?"),
        ("databases", "{galera: {cluster_name: orchard}}", "no host of the group has the role 'db'"),
    ],
)
def test_a_group_that_gives_no_role_is_reported(tmp_path, group, data, message):
    loaded = read(tmp_path, f"elm: {{hostname: 192.0.2.5, groups: [{group}]}}", groups=f"{group}: {{data: {data}}}")
    assert message in texts(loaded.require().near_misses)


def test_settings_of_a_role_without_hosts_are_checked(tmp_path):
    loaded = read(tmp_path, defaults="data: {galera: {bufer_pool_size: 1G}}", groups="db: {data: {galera: {gcache_size: x}}}")
    keys = [problem.text.partition(":")[0] for problem in loaded.require().warnings]
    assert keys == ["galera.gcache_size", "galera.bufer_pool_size"]


def _aliases(wrap):
    return "r0: &r0 [a]\n" + "".join(f"r{level}: &r{level} {wrap(f'*r{level - 1}')}\n" for level in range(1, 100))


@pytest.mark.parametrize(
    ("groups", "message"),
    [
        ("a: " + "[" * 200_000, "levels deep"),
        ("%YAML 1.1\n---\na: " + "{a: " * 400, "levels deep"),
        ("a:\n" + "- " * 400, "levels deep"),
        (_aliases(lambda alias: f"[{alias}]"), "levels deep"),
        (_aliases(lambda alias: f"[{', '.join([alias] * 8)}]"), "aliases"),
        ("g0: {}\n" + "".join(f"g{n + 1}: {{groups: [g{n}]}}\n" for n in range(MAX_DEPTH)), "groups can be nested"),
        ("g0: {}\ng1: {}\n" + "".join(f"g{n + 2}: {{groups: [g{n}, g{n + 1}]}}\n" for n in range(50)), "groups can be nested"),
    ],
    ids=["lists", "directive", "block", "deep aliases", "wide aliases", "deep groups", "wide groups"],
)
def test_limits(tmp_path, groups, message):
    assert message in texts(read(tmp_path, groups=groups).problems)


def test_a_file_without_an_end_is_refused(tmp_path):
    (tmp_path / "hosts.yaml").symlink_to("/dev/zero")
    assert "larger than 32M" in texts(load(tmp_path).problems)


def test_many_hosts_can_share_an_anchor(tmp_path):
    shared = json.dumps({f"key{number}": number for number in range(100)})
    hosts = "".join(f"h{number}: {{data: *all}}\n" for number in range(600))
    assert not read(tmp_path, f"first: {{data: &all {shared}}}\n{hosts}").problems


PIECES = [*"{}[],:#&*!|>'\"\t\u00a0", "\n", "\n  ", "- ", "? ", ": ", "<<: ", "!!int ", "!!bool ", "!secret ", "null", "1.10"]
KEYS = ["elm: ", "data: ", "groups: ", "password: ", "port: ", "system: ", "connection_options: ", "ssh: ", "extras: "]


@given(st.lists(st.sampled_from([*PIECES, *KEYS]), max_size=14).map("".join))
def test_any_text_gives_an_inventory_or_problems(text):
    with TemporaryDirectory() as folder:
        read(Path(folder), f"elm:\n  {text}", defaults=text)


@pytest.mark.parametrize("text", ["123456", "0x1F", "1_000", "12e3", "true", "2027-01-08"])
def test_logins_and_groups_stay_as_written(tmp_path, text):
    hosts = f"elm: {{hostname: 192.0.2.5, username: {text}, password: {text}, groups: [{text}]}}"
    host = read(tmp_path, hosts, groups=f"{text}: {{}}").require().inventory.hosts["elm"]
    assert (host.username, host.password, host.groups[0].name) == (text, text, text)


@pytest.mark.parametrize(
    ("text", "value", "is_doubtful"),
    [
        ("10.000", "10.000", False),
        ("2027-01-08", "2027-01-08", False),
        ("1_000", 1000, False),
        ("0x8086", 32902, True),
        ("12e3", 12000, True),
    ],
)
def test_an_option_that_looks_like_a_number(tmp_path, text, value, is_doubtful):
    loaded = read(tmp_path, f"elm: {{hostname: elm, data: {{config: {{files: {{/a: {{b: {{c: {text}}}}}}}}}}}}}").require()
    assert settings_of(loaded.inventory.hosts["elm"], ConfigSettings).files["/a"]["b"]["c"] == value
    assert ("put text in quotes" in texts(loaded.near_misses)) == is_doubtful


def test_settings_take_switches_and_durations(tmp_path):
    loaded = member(tmp_path, "{tls: NO, join_timeout: 30m, address: null}").require()
    settings = settings_of(loaded.inventory.hosts["elm"], Galera)
    assert (settings.tls, settings.join_timeout, str(settings.address)) == (False, 1800, "192.0.2.5")


@pytest.mark.parametrize(
    ("entry", "message"),
    [
        ("hostname: 0x7f.1", "expected an IP address"),
        ("port: 022", "write 22"),
        ("connection_options: {ssh: {extras: {connect_timeout: true}}}", "is not a duration"),
        ("data: {skip: n}", "would be a reason to skip"),
        ("password: \u201c!secret env:APP\u201d", "would itself become the password"),
        ("data: {system: {ntp_servers: [192.0.2.010]}}", "write 192.0.2.10"),
        ("data: {networking: {routes: [{to: 10.1.0.0, via: 192.0.2.1}]}}", "has no prefix length"),
        ("data: {networking: {routes: [{to: default, via: 1}]}}", "expected an IP address, found '1'"),
        ("data: {networking: {links: {eth0: {addresses: [5]}}}}", "expected an address such as"),
    ],
)
def test_a_doubtful_value_is_refused(tmp_path, entry, message):
    assert message in texts(read(tmp_path, f"elm: {{{entry}}}").problems)


@pytest.mark.parametrize(
    ("entry", "message"),
    [
        ("username: dep\u00adloy", "invisible soft hyphen"),
        ("username: null", "the host inherits"),
        ("groups: [hypervisors]", "Did you mean 'hypervisor'?"),
        ("groups: [routers], platform: null", None),
        ("data: {skip: \U0001f469\u200d\U0001f527 repairs it}", None),
    ],
)
def test_a_likely_mistake_is_a_warning(tmp_path, entry, message):
    groups = "{hypervisors: {}, routers: {}}"
    loaded = read(tmp_path, f"elm: {{hostname: elm, {entry}}}", groups=groups, defaults="username: root").require()
    assert message in texts(loaded.warnings) if message else not loaded.warnings


def test_yes_switches_a_server_option_on(tmp_path):
    """MariaDB 10.11: "option 'slow_query_log': boolean value 'yes' wasn't recognized. Set to OFF"."""
    host = (
        member(tmp_path, "{server_options: {slow_query_log: yes, updatable-views-with-limit: YES}}")
        .require()
        .inventory.hosts["elm"]
    )
    assert settings_of(host, Galera).server_options == {"slow_query_log": "ON", "updatable-views-with-limit": "YES"}


def test_a_flavor_takes_sizes():
    assert validate(Flavor, {"vcpus": 1, "ram": "4G", "disk": "1T"})[0] == Flavor(vcpus=1, ram=4096, disk=1024)
    assert "a multiple of 1G" in texts(validate(Flavor, {"vcpus": 1, "ram": 512, "disk": "512M"})[1])


def test_an_anchor_can_be_defined_again(tmp_path):
    """The last one counts. Python's warnings are errors in these tests."""
    loaded = read(tmp_path, "elm: {hostname: elm, data: {rack: &a one, room: &a two, site: *a}}").require()
    assert own_data(loaded.inventory.hosts["elm"], loaded) == {"rack": "one", "room": "two", "site": "two"}


def test_a_size_in_python_needs_its_unit():
    with pytest.raises(UsageError, match="Write 4096M or 4096G"):
        check_texts(swap_file, {"size": "4096"})


@pytest.mark.parametrize(
    ("text", "message"), [("clouds:\n\tlab: {}", "not valid YAML"), ("clouds: {lab: {region_name: }}", "has no value")]
)
def test_a_mistake_in_the_clouds_file_is_named(tmp_path, text, message):
    (tmp_path / "clouds.yaml").write_text(text)
    with pytest.raises(UsageError, match=message):
        OpenStackConnection("lab", str(tmp_path / "clouds.yaml"))


@pytest.mark.parametrize(
    ("text", "number"), [("1.10", 1.1), ("0640", 640), ("01234", 1234), ("1234e56", 1234e56), ("0x8086", 0x8086), ("+49", 49)]
)
def test_an_own_number_prints_as_written(tmp_path, text, number):
    """It still computes, as it does in Nornir."""
    loaded = read(tmp_path, f"elm: {{hostname: elm, data: {{v: {text}}}}}").require()
    host = loaded.inventory.hosts["elm"]
    assert host["v"] * 2 == number * 2
    assert Template("{{ v }}").render(v=copy.deepcopy(host["v"])) == f"{host['v']}" == text
    assert own_data(host, loaded) == {"v": text}
    assert parse_selection(f"v={text}", loaded.inventory).resolve(loaded.inventory) == ("elm",)
    for kind in ("safe", "rt"):
        YAML(typ=kind).dump(host.data, saved := io.StringIO())
        assert f"v: {text}" in saved.getvalue()


def test_a_plain_own_number_stays_plain(tmp_path):
    data = read(tmp_path, "elm: {hostname: elm, data: {a: 1.5, b: 10_000, c: true}}").require().inventory.hosts["elm"].data
    assert [type(value) for value in data.values()] == [float, int, bool]


@pytest.mark.parametrize(
    ("entry", "keys"),
    [
        ("data: {sudo: no, port: 2222, username: kim}", ["port", "sudo", "username"]),
        ("data: {connection_options: {ssh: {port: 2222}}}", ["connection_options"]),
        ("data: {port: 8080}", []),
        ("username: kim, port: 22, data: {username: app, port: 2222}", []),
        ("connection_options: {ssh: {extras: {sudo: true}}}, data: {sudo: no}", []),
    ],
)
def test_a_login_under_data_is_warned_about(tmp_path, entry, keys):
    loaded = read(tmp_path, f"elm: {{hostname: elm, {entry}}}").require()
    assert [warning.text.partition(":")[0] for warning in loaded.near_misses] == keys


def test_a_slip_in_the_name_of_ssh_is_an_error(tmp_path):
    loaded = read(tmp_path, "elm: {hostname: elm, connection_options: {shh: {port: 2222}}}")
    assert "unknown plugin. Did you mean 'ssh'?" in texts(loaded.problems)


@pytest.mark.parametrize("selection", ["!elm", "all:!elm"])
def test_the_exclusion_of_ansible_gets_our_spelling(tmp_path, selection):
    with pytest.raises(UsageError, match="Write --limit=-elm"):
        parse_selection(selection, read(tmp_path).inventory)


def test_a_host_without_an_address_is_shown_so(tmp_path):
    assert host_rows(read(tmp_path, "elm: {hostname: null}"))[0].connection == "ssh, no address"


@pytest.mark.parametrize("dump", [yaml.dump, yaml.safe_dump])
def test_a_script_writes_own_numbers_with_pyyaml(tmp_path, dump):
    (tmp_path / "hosts.yaml").write_text("web1: {hostname: elm, data: {shop: {version: 1.10, mode: 0640}}}")
    assert dump(nornir_stack.open(tmp_path).inventory.hosts["web1"]["shop"]) == "mode: 0640\nversion: 1.10\n"
