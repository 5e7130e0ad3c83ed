"""Inventories that load, and the problems of those that do not."""

import json
import subprocess
import sys
from dataclasses import asdict, dataclass
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, ClassVar

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st
from nornir import InitNornir
from nornir.core.inventory import Inventory
from nornir.core.task import Result, Task
from ruamel.yaml import YAML

import nornir_stack
from nornir_stack.cli.main import main
from nornir_stack.errors import InventoryError
from nornir_stack.inventory import host_rows, load, networks_of, yaml_source
from nornir_stack.inventory.roles import EVERYONE
from nornir_stack.secret import Secret
from nornir_stack.tasks.openstack.config.settings import ConfigSettings
from tests import CASES_DIR, ROOT

FOLDER = CASES_DIR / "inventory"
EXAMPLE = ROOT / "inventory"
FILES = ("hosts", "groups", "defaults")


@dataclass(frozen=True, kw_only=True)
class Backup:
    key: ClassVar[str] = "backup"
    keep: int = 7


def case(name: str) -> dict[str, Any]:
    loaded: dict[str, Any] = YAML(typ="safe").load(FOLDER / f"{name}.yaml")
    return loaded


def write(folder: Path, files: dict[str, Any]) -> Path:
    for name in FILES:
        text = files.get(name, case("base")[name])
        if text is not None:
            (folder / f"{name}.yaml").write_text(text)
    return folder


@pytest.mark.parametrize("name", sorted(path.stem for path in FOLDER.glob("*.yaml")))
def test_case(name: str, tmp_path: Path) -> None:
    """Each case's inventory has exactly the problems and warnings that the case lists, each with file and line.

    Source: https://github.com/srl-labs/containerlab/issues/1855
    Source: https://github.com/geerlingguy/ansible-role-jenkins/issues/153
    Source: https://github.com/nornir-automation/nornir/issues/278
    """
    wanted = case(name)
    fleet = load(write(tmp_path, wanted))
    seen = {
        kind: [str(one).replace(f"{tmp_path}/", "").replace(str(tmp_path), "FOLDER") for one in found]
        for kind, found in (("problems", fleet.problems), ("warnings", fleet.warnings))
    }
    assert seen == {"problems": wanted.get("problems", []), "warnings": wanted.get("warnings", [])}


def test_both_parsers_agree(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """libyaml and the parser in Python find the same data, lines and problems, also in a file for another version of YAML."""
    texts = [str(case(path.stem).get(name, "")) for path in sorted(FOLDER.glob("*.yaml")) for name in FILES]
    texts.append("%YAML 1.1\n---\na: {data: {vars: {on: yes, mode: 0644}}}\n")
    paths = [tmp_path / f"{number}.yaml" for number in range(len(texts))]
    for path, text in zip(paths, texts, strict=True):
        path.write_text(text)
    found = [yaml_source.read_source(path) for path in paths]
    monkeypatch.setattr(yaml_source, "_compose", YAML(typ="safe", pure=True).compose)
    assert found == [yaml_source.read_source(path) for path in paths]


# the inventory in Nornir


def test_plugin_by_init_nornir(tmp_path: Path) -> None:
    """InitNornir finds the plugin by its name. Hosts keep the declared order and inherit groups, data and options."""
    files = {
        "hosts": "b: {hostname: 10.77.0.2, groups: [site]}\na: {hostname: 10.77.0.1, port: 2222}\n",
        "groups": "site: {groups: [land], username: ops, data: {vars: {rack: 7}}}\nland: {data: {skip: moved}}\n",
        "defaults": "username: root\npassword: !secret env:LOGIN\nconnection_options: {ssh: {extras: {sudo: true}}}\n",
    }
    options = {"plugin": "StackInventory", "options": {"path": str(write(tmp_path, files))}}
    inventory = InitNornir(inventory=options, logging={"enabled": False}).inventory
    a, b = inventory.hosts["a"], inventory.hosts["b"]
    assert list(inventory.hosts) == ["b", "a"]
    assert (b.username, a.username, a.port) == ("ops", "root", 2222)
    assert b.password == Secret("env:LOGIN")
    assert b.has_parent_group("land")
    assert (b.get("skip"), b["vars"], a.get("skip")) == ("moved", {"rack": 7}, None)
    assert a.get_connection_parameters("ssh").extras == {"sudo": True}


def test_plugin_refuses(tmp_path: Path) -> None:
    """An inventory with problems raises an error that contains all of them."""
    with pytest.raises(InventoryError) as caught:
        load(write(tmp_path, case("duplicate-key"))).nornir()
    assert [line.rpartition("/")[2] for line in caught.value.problems] == case("duplicate-key")["problems"]


def test_open_runs_tasks_and_writes_no_log(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The inventory runs plain Nornir tasks on all hosts and creates no nornir.log."""

    def name(task: Task) -> Result:
        return Result(task.host, result=task.host.name)

    folder = write(tmp_path, case("base"))
    monkeypatch.chdir(tmp_path)
    ran = load(folder).nornir().run(task=name)
    assert {host: result.result for host, result in ran.items()} == {name: name for name in ("db1", "db2", "db3", "lb1")}
    assert sorted(path.name for path in tmp_path.iterdir()) == sorted(f"{name}.yaml" for name in FILES)


def test_open_imports_no_connection_plugin() -> None:
    """The import of netmiko's plugin takes half a second. InitNornir still works afterwards."""
    script = (
        "import sys; from nornir_stack.inventory import load; nr = load(sys.argv[1]).nornir();"
        "print([m for m in ('netmiko', 'asyncssh', 'pymysql') if m in sys.modules]);"
        "from nornir import InitNornir; options = {'plugin': 'StackInventory', 'options': {'path': sys.argv[1]}};"
        "print(len(InitNornir(inventory=options, logging={'enabled': False}).inventory.hosts))"
    )
    done = subprocess.run([sys.executable, "-c", script, str(EXAMPLE)], capture_output=True, text=True, check=True)
    assert done.stdout.splitlines() == ["[]", "5"]


def test_secrets_are_not_resolved_by_loading(tmp_path: Path) -> None:
    """An inventory loads before the variable or file of a secret exists."""
    hosts = case("base")["hosts"].replace("groups: [loadbalancer]", "groups: [loadbalancer], password: !secret file:/nowhere")
    assert load(write(tmp_path, {"hosts": hosts})).problems == ()


def test_networks_of_defaults() -> None:
    """A task finds the declared networks in the defaults of its host."""
    host = load(EXAMPLE).inventory.hosts["db1"]
    assert str(networks_of(host.defaults)["data"].cidr) == "10.77.20.0/24"
    assert host.defaults.data["lab"] == {"name": "demo", "network": "data"}


# roles


def test_roles_of_a_program(tmp_path: Path) -> None:
    """A program can pass its own settings classes. They are checked like the settings of installed packages."""
    files = {"hosts": case("base")["hosts"] + "nas1: {hostname: 10.77.0.40, groups: [storage], data: {backup: {kep: 1}}}\n"}
    files["groups"] = case("base")["groups"] + "storage: {}\n"
    folder = write(tmp_path, files)
    assert [one.text for one in load(folder).problems] == []
    known = load(folder, roles={"storage": Backup})
    assert [one.text for one in known.problems] == ["backup.kep: unknown key. Did you mean 'keep'?"]


def test_settings_of_all_hosts(tmp_path: Path) -> None:
    """All hosts have the settings of the role `everyone`."""
    fleet = load(write(tmp_path, case("base")), roles={EVERYONE: [Backup]})
    assert [row.settings["backup"] for row in host_rows(fleet)] == [{"keep": 7}] * 4


def test_package_that_cannot_be_imported(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The problem names the role and the module. The hosts still load."""
    info = tmp_path / "broken-1.0.dist-info"
    info.mkdir()
    (info / "METADATA").write_text("Metadata-Version: 2.1\nName: broken\nVersion: 1.0\n")
    (info / "entry_points.txt").write_text("[nornir_stack.roles]\ncloud = nowhere.settings:Cloud\n")
    monkeypatch.syspath_prepend(str(tmp_path))
    folder = tmp_path / "fleet"
    folder.mkdir()
    fleet = load(write(folder, case("base")))
    assert [str(one) for one in fleet.problems] == [
        f"{folder}: cannot import the settings of role 'cloud' (nowhere.settings:Cloud): No module named 'nowhere'"
    ]
    assert len(fleet.inventory.hosts) == 4


def test_keys_of_a_role_that_no_host_has_are_known(tmp_path: Path) -> None:
    """The settings of such a role are imported only for these messages."""
    (tmp_path / "hosts.yaml").write_text("a: {hostname: 10.0.0.1, data: {vm: {}}}\nb: {hostname: 10.0.0.2, ceph: {}}\n")
    fleet = load(tmp_path)
    assert [problem.text for problem in fleet.problems] == ["'ceph' belongs under 'data:'"]
    assert [warning.text for warning in fleet.warnings] == ["vm: has no effect: the host does not have the role 'vm'"]


def test_data_at_the_top_of_a_file(tmp_path: Path) -> None:
    """The advice to put the key under 'data:' would be a riddle here."""
    (tmp_path / "hosts.yaml").write_text("a: {hostname: 10.0.0.1}\n")
    (tmp_path / "groups.yaml").write_text("data: {galera: {}}\n")
    (problem,) = load(tmp_path).problems
    assert "Indent the block below one" in problem.text


@pytest.mark.parametrize(("name", "count"), [("store", 0), ("store1", 1)])
def test_the_backup_host_of_the_schedule_must_exist(tmp_path: Path, name: str, count: int) -> None:
    (tmp_path / "hosts.yaml").write_text("store: {hostname: 10.0.0.1}\n")
    (tmp_path / "defaults.yaml").write_text(f"data: {{schedule: {{backup_host: {name}}}}}\n")
    text = "schedule.backup_host: scheduled backups will fail, because 'store1' is not a host. Did you mean 'store'?"
    assert [warning.text for warning in load(tmp_path).require().warnings] == [text] * count


def test_own_role_that_cannot_be_imported(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The error appears although the settings are imported only when a host needs them."""
    monkeypatch.setitem(sys.modules, "nornir_stack.tasks.web.settings", None)
    (tmp_path / "hosts.yaml").write_text("a: {hostname: 10.0.0.1, groups: [web]}\n")
    (tmp_path / "groups.yaml").write_text("web: {}\n")
    [problem] = load(tmp_path).problems
    assert problem.text.startswith("cannot import the settings of role 'web'")


# the output of `inventory show`


def test_show_redacts_secrets(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    """The rows can be written as JSON. They contain the reference of a secret, but not its value."""
    monkeypatch.setenv("ROOT_PASSWORD", "correct horse battery")
    secret = "      root_password: !secret env:ROOT_PASSWORD\n"
    groups = case("base")["groups"].replace("cluster_name: shop\n", f"cluster_name: shop\n{secret}")
    rows = host_rows(load(write(tmp_path, {"groups": groups})))
    text = json.dumps([asdict(row) for row in rows])
    assert rows[0].settings["galera"]["root_password"] == "******** (env:ROOT_PASSWORD)"
    assert "correct horse" not in text
    assert (rows[0].host, rows[0].roles, rows[0].address) == ("db1", ("db",), "10.77.0.11")


def test_show_has_the_users_own_keys_without_their_secrets(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """It also masks a secret that is not marked as one."""
    files = {
        "hosts": "a: {hostname: 10.77.0.1, groups: [shop], data: {motd: hello, token: !secret env:TOKEN}}\n",
        "groups": "shop: {data: {motd: hidden, app: {port: 80, passwords: [hidden], urls: ['db://app:hidden@b']}}}\n",
    }
    assert main(["inventory", "show", "a", "-i", str(write(tmp_path, files))]) == 0
    shown = YAML(typ="safe").load(capsys.readouterr().out)
    assert shown["a"]["own data"] == {
        "motd": "hello",
        "token": "******** (env:TOKEN)",
        "app": {"port": 80, "passwords": "********", "urls": ["db://app:********@b"]},
    }


def test_show_has_the_connection(tmp_path: Path) -> None:
    """A row has the kind of connection, the user, and the port if it is not 22."""
    files = {
        "hosts": "a: {hostname: 10.77.0.1, port: 2222}\nhere: {data: {connection: local}}\nb: {groups: [site]}\n",
        "groups": "site: {hostname: b.example.net, connection_options: {ssh: {username: ops}}}\n",
    }
    rows = host_rows(load(write(tmp_path, files)))
    assert [row.connection for row in rows] == ["ssh root@10.77.0.1:2222", "local", "ssh ops@b.example.net"]


# fuzz tests

WORDS = """
    db db1 galera loadbalancer groups data networks hostname cidr vars lab network << listeners users password
    connection_options ssh maintenance system names port tls address
"""
words = st.sampled_from(WORDS.split())
scalars = st.none() | st.booleans() | st.integers() | st.floats() | st.text(max_size=5) | st.sampled_from(["10.77.0.1", "1G"])
trees = st.recursive(
    scalars, lambda inner: st.lists(inner, max_size=3) | st.dictionaries(words, inner, max_size=5), max_leaves=25
)
entries = st.dictionaries(words, st.dictionaries(words, trees, max_size=5) | trees, max_size=4)


@settings(deadline=None, suppress_health_check=[HealthCheck.too_slow])
@given(entries, entries, entries)
def test_no_data_break_the_loader(hosts: Any, groups: Any, defaults: Any) -> None:
    """Any data gives an inventory, or problems with their file."""
    with TemporaryDirectory() as folder:
        for name, value in zip(FILES, (hosts, groups, defaults), strict=True):
            (Path(folder) / f"{name}.yaml").write_text(json.dumps(value))
        fleet = load(folder)
        assert isinstance(fleet.inventory, Inventory)
        assert all(str(one).startswith(folder) for one in (*fleet.problems, *fleet.warnings))
        assert all("\n" not in str(one) for one in (*fleet.problems, *fleet.warnings))
        if not fleet.problems:
            host_rows(fleet)


@settings(deadline=None)
@given(st.binary(max_size=60) | st.text(alphabet="{}[]:,-&*!|>#'\"%@ab \n\t<?", max_size=60).map(str.encode))
def test_no_bytes_break_the_loader(content: bytes) -> None:
    """Any content can be loaded. Each problem is one line with the file."""
    with TemporaryDirectory() as folder:
        (Path(folder) / "hosts.yaml").write_bytes(content)
        problems = [str(one) for one in load(folder).problems]
        assert all(one.startswith(folder) and "\n" not in one for one in problems)


def test_open_of_the_package() -> None:
    """`nornir_stack.open(folder)` is one call, for example in a notebook."""
    assert list(nornir_stack.open(EXAMPLE).inventory.hosts) == ["db1", "db2", "db3", "lb1", "web1"]


def test_a_number_keeps_its_leading_zero(tmp_path: Path) -> None:
    """A mode such as 0660 reaches a configuration file as written.

    Source: https://github.com/ankane/setup-mariadb/issues/12
    """
    hosts = "a: {hostname: a, data: {config: {files: {/etc/a.conf: {unix: {mode: 0660, workers: 0}}}}}}"
    (tmp_path / "hosts.yaml").write_text(hosts)
    host = nornir_stack.open(tmp_path).inventory.hosts["a"]
    assert nornir_stack.settings_of(host, ConfigSettings).files["/etc/a.conf"]["unix"] == {"mode": "0660", "workers": 0}


def test_a_file_is_not_left_out_silently(tmp_path: Path) -> None:
    """Without its defaults, a run would use other settings. So `defaults.yml` and a link without a target are errors.

    Source: https://github.com/nornir-automation/nornir/pull/214
    """
    (tmp_path / "hosts.yaml").write_text("a: {hostname: a}")
    (tmp_path / "defaults.yml").write_text("username: ops")
    assert list(map(str, load(tmp_path).problems)) == [
        f"{tmp_path}/defaults.yml: this file is not read. Rename it to defaults.yaml."
    ]
    (tmp_path / "defaults.yaml").symlink_to("gone")
    (problem,) = load(tmp_path).problems
    assert str(problem).startswith(f"{tmp_path}/defaults.yaml: cannot read the file:")
