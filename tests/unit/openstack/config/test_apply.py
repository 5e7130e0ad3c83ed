"""Editing configuration files restarts the right services, and writes values that they read back."""

from __future__ import annotations

import os
import subprocess
from typing import TYPE_CHECKING

import pytest
from oslo_config import cfg

from nornir_stack.connections.plugins import register_connections
from nornir_stack.errors import UsageError
from nornir_stack.redaction.masking import redact
from nornir_stack.remote_files.ini import edit_ini
from nornir_stack.secret import Secret
from nornir_stack.tasks.openstack.config.apply import READ_TIMES, apply_files, ineffective_values, list_later_files, parse_times
from nornir_stack.tasks.openstack.config.values import escape_secret, format_values
from nornir_stack.tasks.openstack.services.registry import RunningUnit, all_units, dialect_of, units_reading, units_to_restart
from tests.unit.fleets import fleet

if TYPE_CHECKING:
    from pathlib import Path

    from nornir_stack.tasks.openstack.config.settings import Sections

SHOWN = """\
file 1700000500 /etc/nova/nova.conf
real /srv/nova.conf
file 0 /etc/nova/other file
real /etc/nova/other file
reads nova-api.service /srv/nova.conf
reads nova-api.service /etc/nova/nova.conf.d/last one.conf
boot 1700000000
Id=nova-api.service
ActiveState=active
ExecMainStartTimestampMonotonic=400000000

Id=nova-compute.service
ActiveState=inactive
ExecMainStartTimestampMonotonic=0
"""
NOVA = "/etc/nova/nova.conf"
NEUTRON = "/etc/neutron/neutron.conf"
L3 = "/etc/neutron/l3_agent.ini"


KOLLA = RunningUnit("kolla-nova_compute-container.service", 1)


def runs(**started: int) -> dict[str, RunningUnit]:
    names = {unit.replace("_", "-") + ".service": when for unit, when in started.items()}
    return {name: RunningUnit(name, when) for name, when in names.items()}


def test_parse_times() -> None:
    """The script's output has the times of files and the running units with their start."""
    times, running = parse_times(SHOWN)
    assert times == {NOVA: 1700000500, "/etc/nova/other file": 0}
    files = (NOVA, "/etc/nova/nova.conf.d/last one.conf")
    assert running == {"nova-api.service": RunningUnit("nova-api.service", 1700000400, files)}
    assert parse_times("file 5 /x\nboot 3\n") == ({"/x": 5}, {})


@pytest.mark.parametrize(
    ("written", "running", "due"),
    [
        ({L3: None}, runs(neutron_l3_agent=10, neutron_dhcp_agent=10), ["neutron-l3-agent"]),
        ({L3: None, NEUTRON: None}, runs(neutron_l3_agent=10, neutron_api=9), ["neutron-api", "neutron-l3-agent"]),
        ({NEUTRON: 50}, runs(neutron_l3_agent=10, neutron_api=90), ["neutron-l3-agent"]),
        ({NEUTRON: 50}, runs(neutron_l3_agent=49), []),
        ({NEUTRON: None}, {}, []),
        ({"/etc/keystone/keystone.conf": None}, runs(apache2=1, keystone=1), ["keystone"]),
        ({"/etc/keystone/keystone.conf": None}, runs(apache2=1), ["apache2"]),
        ({"/etc/unknown.conf": None}, runs(apache2=1), []),
        ({"/etc/kolla/nova-compute/nova.conf": None}, {KOLLA.unit: KOLLA}, ["kolla-nova_compute-container"]),
    ],
)
def test_units_to_restart(written: dict[str, int | None], running: dict[str, RunningUnit], due: list[str]) -> None:
    """A unit restarts once, and only if it started before one of its files changed."""
    assert units_to_restart(written, running, "debian") == tuple(f"{unit}.service" for unit in due)


def test_a_unit_restarts_for_every_file_that_it_reads() -> None:
    """A running unit names its files itself, so a file that no rule mentions restarts it too."""
    own = "/etc/neutron/conf.d/common/own.conf"
    running = {"neutron-l3-agent.service": RunningUnit("neutron-l3-agent.service", 10, (NEUTRON, own))}
    assert units_to_restart({own: None}, running, "redhat") == ("neutron-l3-agent.service",)
    assert units_to_restart({own: 9}, running, "redhat") == ()


COMPUTE_CONF = "/etc/nova/nova-compute.conf"
COMPUTE = RunningUnit("nova-compute.service", 10, (NOVA, COMPUTE_CONF))
KVM = "[DEFAULT]\ndebug = False\nhint = x\n[libvirt]\nvirt_type=kvm\n"


@pytest.mark.parametrize(
    ("files", "options"),
    [
        ({NOVA: {"libvirt": {"virt_type": "qemu"}}}, ["[libvirt] virt_type"]),
        ({NOVA: {"libvirt": {"virt_type": None}}}, ["[libvirt] virt_type"]),
        ({NOVA: {"libvirt": {"virt_type": "kvm", "cpu_mode": "none"}}}, []),
        ({NOVA: {"DEFAULT": {"debug": False, "hint": ("a", "b")}}}, []),
        ({NOVA: {"libvirt": {"virt_type": "qemu"}}, COMPUTE_CONF: {"libvirt": {"virt_type": "kvm"}}}, []),
        ({COMPUTE_CONF: {"libvirt": {"virt_type": "qemu"}}}, []),
    ],
)
def test_a_value_that_a_later_file_overrides(files: dict[str, Sections], options: list[str]) -> None:
    """Debian's nova-compute reads nova-compute.conf after nova.conf, and the last value counts.

    A boolean in another form is the same value. Several values of an option add up. A value that the inventory declares for the
    later file is not a problem.
    """
    problems = ineffective_values(files, [COMPUTE], {COMPUTE_CONF: KVM, NOVA: ""})
    assert [problem.partition(" takes ")[2].partition(" from ")[0] for problem in problems] == options
    assert list_later_files({NOVA: {}}, [COMPUTE]) == (COMPUTE_CONF,)


ONE_FILE, TWO_FILES = ("--config-file={0}/b.conf",), ("--config-file", "{0}/b.conf", "--config-file={0}/a.conf")


@pytest.mark.parametrize(
    "words",
    [
        ONE_FILE,
        TWO_FILES,
        (*TWO_FILES, "--config-dir={0}/d"),
        ("--config-dir", "{0}/d", *ONE_FILE),
        ("--log-file=x", *TWO_FILES, "--config-dir", "{0}/d", "--config-dir={0}/e", "--debug"),
    ],
)
def test_the_last_file_of_a_unit_is_that_of_oslo_config(words: tuple[str, ...], tmp_path: Path) -> None:
    """The script finds the files on the command line of the process. oslo.config takes the value of the last one."""
    for name in ("a.conf", "b.conf", "d/2.conf", "d/10.conf", "d/no.txt", "e/1.conf"):
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).write_text(f"[DEFAULT]\nwho = {tmp_path / name}\n")
    arguments = [word.format(tmp_path) for word in words]
    conf = cfg.ConfigOpts()
    conf.register_opts([cfg.StrOpt("who")])
    conf.register_cli_opts([cfg.StrOpt("log-file"), cfg.BoolOpt("debug")])
    conf(arguments, project="made-up")
    with subprocess.Popen(["sh", "-c", "read -r _", "sh", *arguments], stdin=subprocess.PIPE) as process:
        shown = f"printf 'Id=made-up.service\\nMainPID={process.pid}\\nActiveState=active\\n'"
        (tmp_path / "systemctl").write_text(f"#!/bin/sh\n{shown}\n")
        (tmp_path / "systemctl").chmod(0o755)
        script = ["sh", "-c", READ_TIMES, "sh", "1", str(tmp_path / "a.conf"), "made-up.service"]
        path = f"{tmp_path}:{os.environ['PATH']}"
        output = subprocess.run(script, env={"PATH": path}, capture_output=True, text=True, check=True).stdout
        process.communicate(b"\n")
    assert parse_times(output)[1]["made-up.service"].files[-1] == conf.who


def test_units_of_debian_and_red_hat() -> None:
    """Debian and Red Hat have different units for the same file."""
    assert units_reading([L3, "/etc/glance/glance-api.conf"], "redhat") == (
        "neutron-l3-agent.service",
        "openstack-glance-api.service",
    )
    assert all_units("debian")[0] == "keystone.service"
    assert all_units("redhat")[0] == "openstack-keystone.service"


def test_old_releases_add_their_units() -> None:
    """Kilo has more programs that read nova.conf. Units that do not run on a host are ignored."""
    units = units_reading([NOVA], "redhat")
    assert "openstack-nova-api.service" in units
    assert "openstack-nova-consoleauth.service" in units


@pytest.mark.parametrize(
    ("path", "dialect"),
    [
        ("/etc/swift/proxy-server.conf", "paste"),
        ("/etc/swift/swift.conf", "paste"),
        ("/etc/neutron/api-paste.ini", "paste"),
        ("/etc/glance/glance-api-paste.ini", "paste"),
        (NOVA, "oslo"),
        ("/etc/neutron/plugin.ini", "oslo"),
        ("/etc/my/own.conf", "oslo"),
        ("/etc/kolla/swift-proxy-server/proxy-server.conf", "paste"),
    ],
)
def test_the_parser_of_a_file(path: str, dialect: str) -> None:
    """Swift and PasteDeploy use ConfigParser. All other services use oslo.config."""
    assert dialect_of(path) == dialect


def test_other_forms_of_a_boolean_are_equal() -> None:
    """`True` equals `true`, but a number does not equal a boolean."""
    now = "[DEFAULT]\ndebug = True\nworkers = 1\n"
    assert format_values(now, {"DEFAULT": {"debug": True, "workers": 1, "x": False}}, dialect="oslo") == {
        "DEFAULT": {"debug": ("True",), "workers": ("1",), "x": ("false",)}
    }
    assert format_values(now, {"DEFAULT": {"debug": False, "workers": None, "y": ("a", "b")}}, dialect="oslo") == {
        "DEFAULT": {"debug": ("false",), "workers": (), "y": ("a", "b")}
    }


@pytest.mark.parametrize("secret", ["pa$$word", "${x}", "$my_ip", "%(x)s", '"quoted"', "aa\\bb", "ends$", " blank "])
def test_a_secret_is_read_back_literally(secret: str, tmp_path: Path) -> None:
    """oslo.config reads each secret unchanged, and the escaped form is redacted too."""
    path = tmp_path / "x.conf"
    wanted = format_values("", {"x": {"password": Secret(literal=secret)}}, dialect="oslo")
    path.write_text(edit_ini("", wanted))
    conf = cfg.ConfigOpts()
    conf.register_opts([cfg.StrOpt("password")], group="x")
    conf(["--config-file", str(path)])
    assert conf.x.password == secret
    assert wanted["x"]["password"][0] not in redact(path.read_text())


def test_a_secret_that_cannot_be_written() -> None:
    r"""oslo.config always reads `\$` as `$`, so such a secret is refused."""
    with pytest.raises(UsageError, match="Choose another"):
        escape_secret("a\\$b", "oslo")
    assert escape_secret("100%", "paste") == "100%"


def test_a_refused_file_prevents_all_changes(tmp_path: Path) -> None:
    """If one file is missing or a value is invalid, no file changes. Two paths may lead to one file."""
    first, link, second = (tmp_path / name for name in ("first.conf", "link.conf", "second.conf"))
    first.write_text("[DEFAULT]\n")
    link.symlink_to(first)
    register_connections()
    with fleet({"network": ["ctl1"]}, {"ctl1": {"connection": "local"}}) as nr:

        def said(last: object) -> str:
            files = {str(first): {"DEFAULT": {"a": 1}}, str(link): {"DEFAULT": {"b": 2}}, str(second): {"DEFAULT": {"c": last}}}
            return str(nr.run(task=apply_files, files=files, raise_on_error=False, on_failed=True)["ctl1"][0].exception)

        assert f"{second} does not exist" in said(3)
        second.write_text("")
        assert "Choose another" in said(Secret(literal="a\\$b"))
        assert first.read_text() == "[DEFAULT]\n"
        assert said(3) == "None"
    assert (first.read_text(), second.read_text()) == ("[DEFAULT]\na = 1\nb = 2\n", "[DEFAULT]\nc = 3\n")
