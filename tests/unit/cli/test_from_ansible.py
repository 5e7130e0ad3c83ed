"""`nornir-stack init --from-ansible`. Ansible itself reads the files of these tests."""

import os
import sys
from pathlib import Path
from typing import Any

import pytest

from nornir_stack.cli.main import main
from nornir_stack.importers.ansible import convert, read_ansible
from nornir_stack.inventory import load

pytestmark = pytest.mark.heavy

INI = """\
lonely ansible_connection=winrm
[db]
db_[1:2] ansible_user=ops port=3306
[app]
app1:2222 ansible_host=10.0.0.21 ansible_ssh_private_key_file=~/.ssh/app api_token=abcdefgh
here ansible_connection=local
[site:children]
db
app
[app:vars]
ntp=10.0.0.1
[all:vars]
ntp=10.0.0.9
"""
YAML = """\
all:
  vars: {ntp: 10.0.0.9}
  hosts:
    lonely: {ansible_connection: winrm}
  children:
    site:
      children:
        db:
          hosts:
            db_[1:2]: {ansible_user: ops, port: 3306}
        app:
          vars: {ntp: 10.0.0.1}
          hosts:
            app1: {ansible_host: 10.0.0.21, ansible_port: 2222, ansible_ssh_private_key_file: ~/.ssh/app, api_token: abcdefgh}
            here: {ansible_connection: local}
"""
KEY = {"ssh": {"extras": {"client_keys": ["~/.ssh/app"]}}}


@pytest.fixture(autouse=True)
def _ansible(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PATH", f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}")


def test_both_names_of_a_variable_have_the_order_of_ansible():
    """The order is that of `vars` in the documentation of Ansible's ssh plugin."""
    variables = {"ansible_ssh_host": "b", "ansible_host": "a", "ansible_ssh_port": "2", "ansible_port": "1"}
    data = convert({"_meta": {"hostvars": {"elm": variables}}, "ungrouped": {"hosts": ["elm"]}}, "a test")
    assert (data.hosts["elm"]["hostname"], data.defaults["port"]) == ("b", 2)


def test_a_correct_inventory_has_no_warning(tmp_path):
    (tmp_path / "hosts.ini").write_text("elm")
    assert read_ansible(str(tmp_path / "hosts.ini")).notes == ()


def test_nothing_is_dropped_in_silence(tmp_path, capsys):
    (tmp_path / "hosts.yaml").write_text("web: {hosts: {elm: {ansible_port: 22x}}, var: {ansible_user: ops}}")
    assert main(["init", str(tmp_path / "new"), "--from-ansible", str(tmp_path / "hosts.yaml")]) == 2
    out, err = capsys.readouterr()
    assert "unexpected key (var)" in out
    assert "port: expected a whole number, found '22x'" in err


def entry(host: Any) -> dict[str, Any]:
    options = {name: {"extras": option.extras} for name, option in host.connection_options.items()}
    values = {"port": host.port, "username": host.username, "options": options, **host.data}
    return {"hostname": host.hostname, "groups": [group.name for group in host.groups]} | {k: v for k, v in values.items() if v}


@pytest.mark.parametrize(("name", "text"), [("hosts.ini", INI), ("hosts.yaml", YAML)])
def test_hosts_have_the_values_that_ansible_uses(
    name: str, text: str, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    """Ranges are hosts, variables of a group are those of its hosts, and neither roles nor secrets come by accident."""
    (tmp_path / name).write_text(text)
    assert main(["init", str(tmp_path / "new"), "--from-ansible", str(tmp_path / name)]) == 0
    loaded = load(tmp_path / "new" / "inventory").require()
    assert {host: entry(content) for host, content in loaded.inventory.hosts.items()} == {
        "lonely": {
            "hostname": "lonely",
            "groups": [],
            "skip": "Ansible connects to it by winrm",
            "vars": {"ntp": "10.0.0.9"},
        },
        **{
            f"db-{n}": {
                "hostname": f"db_{n}",
                "groups": ["ansible-db"],
                "username": "ops",
                "vars": {"port": 3306, "ntp": "10.0.0.9"},
            }
            for n in (1, 2)
        },
        "app1": {"hostname": "10.0.0.21", "groups": ["app"], "port": 2222, "options": KEY, "vars": {"ntp": "10.0.0.1"}},
        "here": {"hostname": "here", "groups": ["app"], "connection": "local", "vars": {"ntp": "10.0.0.1"}},
    }
    assert [group.name for group in loaded.inventory.groups["app"].groups] == ["site"]
    assert "Not converted: api_token." in capsys.readouterr().out


def test_a_host_with_a_template_is_skipped(tmp_path: Path) -> None:
    """Only Ansible knows the value of a template. The host is in the inventory, and no run reads it until somebody writes the value."""
    (tmp_path / "hosts.ini").write_text("[_rack]\ndb1 ansible_port='{{ base + 1 }}'\n")
    assert main(["init", str(tmp_path / "new"), "--from-ansible", str(tmp_path / "hosts.ini")]) == 0
    host = load(tmp_path / "new" / "inventory").require().inventory.hosts["db1"]
    assert entry(host) == {
        "hostname": "db1",
        "groups": ["ansible-_rack"],
        "skip": "ansible_port is a template in Ansible. Write its value here",
    }


def test_errors_of_ansible_are_shown(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """A file that Ansible cannot read is not an empty inventory. Nothing is written."""
    (tmp_path / "hosts.ini").write_text("[db\ndb1 db2\n")
    assert main(["init", str(tmp_path / "new"), "--from-ansible", str(tmp_path / "hosts.ini")]) == 2
    assert "Unable to parse" in capsys.readouterr().err
    assert not (tmp_path / "new").exists()


def test_a_missing_ansible_is_named(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    """The message has the command that installs it."""
    monkeypatch.setenv("PATH", "/nonexistent")
    assert main(["init", str(tmp_path / "new"), "--from-ansible", "hosts.ini"]) == 2
    assert "apt install ansible-core" in capsys.readouterr().err
