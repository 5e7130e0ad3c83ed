"""Inventories that were written for Nornir: the user's own keys, plain passwords, config.yaml and plugins."""

from __future__ import annotations

import logging
import shutil
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest
from nornir import InitNornir
from nornir.core.inventory import Defaults, Group, Groups, Host, Hosts, Inventory, ParentGroups
from nornir.plugins.runners import SerialRunner

import nornir_stack
from nornir_stack import Chain, InventoryError, Node, Result, RunFailedError, Secret, Stage, all_hosts, settings_of
from nornir_stack.cli.main import main
from nornir_stack.cli.schedule import schedule_of
from nornir_stack.inventory import load
from nornir_stack.redaction.masking import MASK, contains_secret, redact
from nornir_stack.tasks.galera.settings import Galera
from nornir_stack.testing.ssh_server import PASSWORD, USER, serving
from tests import CASES_DIR

if TYPE_CHECKING:
    from nornir.core import Nornir
    from nornir.core.task import Task

CASES = CASES_DIR / "nornir"
TOKEN = "0123456789abcdef"
LOCAL = "app1: {password: plain-word, data: {connection: local}}\n"


class Cmdb:
    """An inventory plugin with data in the shapes of NetBox."""

    def __init__(self, token: str, extra: dict[str, Any] | None = None) -> None:
        self.token, self.extra = token, extra or {}

    def load(self) -> Inventory:
        if self.token != TOKEN:
            raise PermissionError(f"403 for the token {self.token}")
        defaults, group = Defaults(data={"connection": "local"}), Group("site__ams")
        data = {"site": {"id": 1, "name": "Amsterdam 1"}, "cluster": None, "config_context": {}, **self.extra}
        port: Any = "22"
        host = Host("app_1", "", port, password="cmdb-word", groups=ParentGroups([group]), data=data, defaults=defaults)
        return Inventory(Hosts(app_1=host), Groups(site__ams=group), defaults)


def add_data(host: Host, **data: Any) -> None:
    """Transform a host."""
    host.password = "from-the-vault"
    host.data.update(data)


def say_password(task: Task) -> Result[None]:
    """Fail with the password in the output of a command."""
    node = Node(task)
    node.read("sh", "-c", "cat >&2; exit 1", stdin=f"wrong: {task.host.password}")
    return node.result()


def greet(task: Task) -> Result[str]:
    """Run a command."""
    node = Node(task)
    return node.result(node.read("echo", "hello").text)


@pytest.fixture(autouse=True)
def project(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Install a package with the plugins above and a broken one, and enter an empty folder."""
    info = tmp_path / "packages" / "cmdb-1.0.dist-info"
    info.mkdir(parents=True)
    (info / "METADATA").write_text("Metadata-Version: 2.1\nName: cmdb\nVersion: 1.0\n")
    (info / "entry_points.txt").write_text(
        f"[nornir.plugins.inventory]\nCmdb = {__name__}:Cmdb\n[nornir.plugins.transform_function]\n"
        f"add_data = {__name__}:add_data\nbroken = nowhere:function\n"
    )
    monkeypatch.syspath_prepend(str(info.parent))
    monkeypatch.setattr("nornir.core.plugins.register.PluginRegister.available", {})
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    folder = tmp_path / "project"
    folder.mkdir()
    monkeypatch.chdir(folder)
    return folder


def write(**files: str) -> None:
    for name, text in files.items():
        Path(f"{name}.yaml").write_text(text)


def plain_nornir(**options: Any) -> Nornir:
    return InitNornir(logging={"enabled": False}, **options)


@pytest.mark.parametrize(
    ("case", "path"), [("tutorial", "inventory"), ("tutorial", "config.yaml"), ("course", "."), ("course", "config.yaml")]
)
def test_the_inventory_is_the_same_as_in_nornir(case: str, path: str) -> None:
    """Also the types are the same, such as that of a number as a key."""
    shutil.copytree(CASES / case, ".", dirs_exist_ok=True)
    assert nornir_stack.open(path).inventory.dict() == plain_nornir(config_file="config.yaml").inventory.dict()
    assert load(path).near_misses == ()
    assert main(["inventory", "check", "-i", path]) == 0


def test_plain_passwords_are_warned_about_and_hidden() -> None:
    """That includes the options of other packages' connections."""
    warnings = [warning.text.partition(":")[0] for warning in load(CASES / "course").warnings if "plain text" in warning.text]
    assert warnings == [
        "password",
        "site_details.wifi_password",
        "connection_options.netmiko.extras.secret",
        "connection_options.napalm.extras.optional_args.secret",
        "connection_options.scrapli.extras.auth_secondary",
        "password",
    ]
    assert set(redact("wrong-on-purpose enable-word napalm-word scrapli-word class-password").split()) == {MASK}


def test_passwords_in_own_keys_are_hidden_and_make_no_file_private(tmp_path: Path) -> None:
    """Of a URL or a key, only the secret part is hidden."""
    key = "debug true\\n-----BEGIN PRIVATE KEY-----\\nMC4CAQAwBQYDK2VwBCIEIA\\n-----END PRIVATE KEY-----"
    data = f'{{shop: [{{db_pw: Tr0ub4dor}}], url: "amqp://shop:c%40rrot-Z9@queue/", pem: "{key}"}}'
    (tmp_path / "hosts.yaml").write_text(f"web1: {{data: {data}}}\n")
    load(tmp_path).require()
    assert set(redact("Tr0ub4dor c%40rrot-Z9 c@rrot-Z9 MC4CAQAwBQYDK2VwBCIEIA").split()) == {MASK}
    assert redact("shop queue debug true") == "shop queue debug true"
    assert not contains_secret("password = Tr0ub4dor")


@pytest.mark.parametrize(("entry", "word"), [("{data: {shop_password: admin}}", "admin"), ("{password: lab}", "lab")])
def test_a_word_is_hidden_only_where_a_password_is_expected(entry: str, word: str, tmp_path: Path) -> None:
    (tmp_path / "hosts.yaml").write_text(f"web1: {entry}\n")
    load(tmp_path).require()
    for text in ("login --password={} failed", "{{'db_pw': '{}'}}", "enable secret {}"):
        assert redact(text.format(word)) == text.format(MASK)
    ordinary = f"The user {word} has the key {word}, and the password {word}2."
    assert redact(ordinary) == ordinary
    assert not contains_secret(f"password = {word}")


def test_a_password_in_clouds_yaml_is_warned_about(tmp_path: Path) -> None:
    (tmp_path / "hosts.yaml").write_text("web1: {}\n")
    (tmp_path / "clouds.yaml").write_text("clouds:\n  shop:\n    # password: an example\n    auth: {password: open-word}\n")
    warnings = [warning for warning in load(tmp_path).warnings if "plain text" in warning.text]
    assert [(Path(warning.file).name, warning.line) for warning in warnings] == [("clouds.yaml", 4)]


def test_a_plain_password_in_settings_is_a_secret() -> None:
    """Nornir's SimpleInventory does not have `!secret`."""
    galera = {"cluster_name": "shop", "users": [{"name": "app", "password": "plain-word"}]}
    settings = settings_of(Host("db1", "10.0.0.1", data={"galera": galera}), Galera)
    assert settings.users[0].password == Secret(literal="plain-word")
    assert redact("plain-word") == MASK


def test_a_run_warns_about_a_near_miss(capsys: pytest.CaptureFixture[str]) -> None:
    """A scheduled job stays silent."""
    write(hosts="app1: {data: {connection: local, skpi: disk swap, rack: 4}}")
    assert main(["run", f"{__name__}:greet", "-i", "."]) == 0
    warnings = [line for line in capsys.readouterr().err.splitlines() if "warning" in line]
    assert warnings == [
        "nornir-stack: warning: hosts.yaml:1: app1: skpi: the library does not read this key. Did you mean 'skip'?"
    ]
    assert main(["run", f"{__name__}:greet", "--quiet", "-i", "."]) == 0
    assert capsys.readouterr().err == ""


# config.yaml


def test_a_failed_run_by_config(project: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """The command prints its report in spite of `raise_on_error`. No file and no output has the password."""
    write(hosts=LOCAL, config="core: {raise_on_error: true}\nlogging: {enabled: true}\n")
    assert main(["run", f"{__name__}:say_password", "-i", "config.yaml"]) == 1
    printed = capsys.readouterr()
    assert f"wrong: {MASK}" in printed.out
    assert "plain-word" not in printed.out + printed.err
    assert sorted(path.name for path in project.iterdir()) == ["config.yaml", "hosts.yaml"]
    assert [path for path in (project.parent / "state").rglob("*.json*") if "plain-word" in path.read_text()] == []


def test_each_config_has_its_own_history(capsys: pytest.CaptureFixture[str]) -> None:
    """`report --list` shows only the runs of this inventory."""
    write(hosts=LOCAL, config="core: {}", other="core: {}")
    assert main(["run", f"{__name__}:greet", "-i", "config.yaml"]) == 0
    for name, is_listed in (("config.yaml", True), ("other.yaml", False)):
        capsys.readouterr()
        main(["report", "--list", "-i", name])
        assert ("greet" in capsys.readouterr().out) is is_listed


def test_the_settings_of_a_config() -> None:
    """`--forks` wins over `num_workers`."""
    tutorial = load(CASES / "tutorial" / "config.yaml")
    for nr, workers in ((tutorial.nornir(), 100), (tutorial.nornir(workers=3), 3)):
        assert vars(nr.runner)["num_workers"] == nr.config.runner.options["num_workers"] == workers
    course = nornir_stack.open(CASES / "course" / "config.yaml")
    assert (course.config.core.raise_on_error, course.config.user_defined) == (True, {"vlans": {10: "office"}})
    write(hosts=LOCAL, config="runner: {plugin: serial}")
    assert isinstance(nornir_stack.open("config.yaml").runner, SerialRunner)
    assert vars(load("config.yaml").nornir(workers=2).runner)["num_workers"] == 2


def test_a_plugin_with_a_secret_and_a_transform_function(monkeypatch: pytest.MonkeyPatch) -> None:
    """A broken plugin that the file does not name has no effect."""
    monkeypatch.setenv("TOKEN", TOKEN)
    write(
        config="inventory: {plugin: Cmdb, options: {token: !secret env:TOKEN},"
        " transform_function: add_data, transform_function_options: {rack: 4}}"
    )
    loaded = load("config.yaml")
    host = loaded.require().inventory.hosts["app_1"]
    assert (host["site"]["id"], host["rack"], host.port, loaded.warnings) == (1, 4, 22, ())
    assert redact("cmdb-word from-the-vault") == f"{MASK} {MASK}"
    assert main(["run", f"{__name__}:greet", "--limit", "site__ams", "-i", "config.yaml"]) == 0


@pytest.mark.parametrize(
    ("config", "error"),
    [
        (
            f"inventory: {{plugin: Cmdb, options: {{token: {TOKEN}, extra: {{system: {{ntp_server: a}}}}}}}}",
            "config.yaml: app_1: system.ntp_server: unknown key. Did you mean 'ntp_servers'?",
        ),
        (
            "inventory: {transform_function: add_data, transform_function_options: {connection: telnet}}",
            "hosts.yaml:1: app1: connection: expected 'ssh'",
        ),
        (
            "inventory:\n  plugin: Cmdb\n  options: {token: old-token}",
            f"config.yaml:2: the inventory plugin 'Cmdb' failed: PermissionError: 403 for the token {MASK}",
        ),
        ("inventory: {plugin: NetBox}", "config.yaml: the plugin 'NetBox' is not installed. Install its package."),
        (
            "inventory: {transform_function: broken}",
            "config.yaml:1: the transform function 'broken' failed: ModuleNotFoundError",
        ),
        ("inventory: {options: {host_file: devices.yaml}}", ".: the folder has no devices.yaml"),
        ("inventory: {plugin: StackInventory, options: {path: config.yaml}}", "config.yaml: the folder has no hosts.yaml"),
        ("core: {num_workers: 5}", "config.yaml: Nornir does not accept this configuration: TypeError"),
        ("runner: {options: {num_workers: 0}}", "config.yaml:1: num_workers: expected 1 or more, found 0"),
        ("runner: {plugin: serial, options: {retries: 2}}", "config.yaml:1: cannot create the runner 'serial': TypeError"),
        ("runner: [", "config.yaml:1: YAML:"),
    ],
)
def test_errors_come_before_the_first_connection(config: str, error: str) -> None:
    """The checks also see the data of a plugin and of a transform function."""
    write(hosts=LOCAL, config=config)
    with pytest.raises(InventoryError) as caught:
        nornir_stack.open("config.yaml")
    (problem,) = caught.value.problems
    assert problem.startswith(error)


def test_relative_paths() -> None:
    """They start at the current folder, as in Nornir, or else at the config.yaml. The command does not guess between two sites."""
    Path("prod").mkdir()
    write(hosts="test1: {}", defaults="username: tester", **{"prod/config": "core: {}"})
    assert list(load("prod/config.yaml").inventory.hosts) == ["test1"]
    write(**{"prod/hosts": "prod1: {}"})
    assert "'hosts.yaml' can mean" in load("prod/config.yaml").problems[0].text
    Path("hosts.yaml").unlink()
    assert load("prod/config.yaml").inventory.hosts["prod1"].username is None


def test_commands_around_a_config(project: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """The schema needs a folder. The schedule does not, and is named after the folder of the file."""
    write(hosts=LOCAL, config="inventory: {plugin: StackInventory, options: {path: .}}")
    assert main(["inventory", "schema", "-i", "config.yaml"]) == 2
    assert "'config.yaml' is not a folder" in capsys.readouterr().err
    assert main(["schedule", "show", "-i", "config.yaml"]) == 0
    assert schedule_of(project / "config.yaml").name == "project"


# InitNornir


def test_a_chain_with_plain_nornir(tmp_path: Path) -> None:
    """The login uses a plain password, and the ssh_config that Nornir's configuration names."""
    with serving(tmp_path) as server:
        Path("ssh_config").write_text(f"Port {server.port}\nUserKnownHostsFile {server.known_hosts}\n")
        write(hosts=f"app1: {{hostname: 127.0.0.1, username: {USER}, password: {PASSWORD}}}")
        with plain_nornir(ssh={"config_file": "ssh_config"}) as nr:
            assert nr.run(greet)["app1"].result == "hello"
            assert redact(PASSWORD) == MASK
            assert Chain("greet", Stage("greet", [greet], all_hosts)).run(nr).value(greet, "app1") == "hello"


def test_raise_on_error_holds_for_chains() -> None:
    """The error hides the password of a host that no connection was opened to."""

    def fail(task: Task) -> Result[None]:
        raise ValueError(task.host.password)

    write(hosts="api: {password: plain-word, data: {connection: openstack}}")
    with pytest.raises(RunFailedError) as caught:
        Chain("fail", Stage("fail", [fail], all_hosts)).run(plain_nornir(core={"raise_on_error": True}))
    assert f"ValueError: {MASK}" in str(caught.value)


def test_the_log_of_nornir_hides_arguments(caplog: pytest.LogCaptureFixture) -> None:
    """Nornir logs the arguments of each task."""
    write(hosts=LOCAL)
    with caplog.at_level(logging.INFO, "nornir"):
        nornir_stack.open(".").run(lambda _task, word: word, word="plain-word")
    assert f"'word': '{MASK}'" in caplog.text
