"""packstack 26 from PyPI reads our answer files as they are written. It installs nothing."""

import json
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest

from nornir_stack.lab.images import cached_build
from nornir_stack.tasks.openstack.packstack.answers import format_answer_file, get_answers
from nornir_stack.tasks.openstack.packstack.parameters import format_value, parameters
from tests.unit.openstack.packstack.test_answers import GROUP, OWN, PUBLIC, SECOND, inventory

VERSION = "26.0.0"
PACKAGES = (f"packstack=={VERSION}", "setuptools<80")
SERVICES = ["glance", "nova", "neutron", "horizon", "client", "heat", "aodh", "trove", "magnum", "manila", "ironic", "swift"]
# No packet leaves this namespace. packstack needs a default route to find the address of its host.
ISOLATED = """
set -e
ip link set lo up
ip link add v0 type veth peer v1
ip link set v0 up
ip link set v1 up
ip address add 192.0.2.2/24 dev v0
ip route add default via 192.0.2.1
ip route add local 172.16.0.0/12 dev lo
mount -t tmpfs tmpfs /var/tmp
mkdir ~/.ssh
exec "$@"
"""


@pytest.fixture(scope="module")
def python() -> Path:
    with cached_build("packstack", sys.version, *PACKAGES) as (folder, new):
        if new is not None:
            subprocess.run([sys.executable, "-m", "venv", new], check=True)
            subprocess.run([new / "bin/python", "-m", "pip", "install", "--quiet", *PACKAGES], check=True)
    return folder / "bin/python"


def parse(python: Path, home: Path, text: str) -> subprocess.CompletedProcess[str]:
    (home / "answers.txt").write_text(text)
    parser = (python, "-I", Path(__file__).with_name("packstack_parser.py"), home / "answers.txt")
    command = ("env", f"HOME={home}", "unshare", "--net", "--mount", "sh", "-c", ISOLATED, "sh", *parser)
    return subprocess.run(command, capture_output=True, text=True, check=False, timeout=120)


def read(python: Path, home: Path, text: str) -> dict[str, dict[str, str]]:
    done = parse(python, home, text)
    assert done.returncode == 0, done.stderr
    return dict(json.loads(done.stdout.splitlines()[-1]))


@pytest.mark.parametrize(
    "declared",
    [
        {},
        {"roles": {"network": ["ctl"], "storage": ["ctl"], "compute": ["ctl"]}},
        {
            "storage": GROUP,
            "swift": {"devices": ["d1"]},
            "neutron": {"provider_networks": {"public": PUBLIC, "second": SECOND}},
        },
        {"packstack": {"services": SERVICES, "tunnel_nic": "eth1"}, "openstack": {**OWN, "telemetry": True}},
    ],
    ids=["notebook", "one host", "storage and VLANs", "all services"],
)
def test_each_answer_is_read_as_written(python: Path, tmp_path: Path, declared: dict[str, Any]) -> None:
    """No answer is refused, dropped or changed."""
    answers = get_answers(inventory(**declared))
    parsed = read(python, tmp_path, format_answer_file(answers))["answers"]
    assert {name: parsed.get(name) for name in answers} == {name: format_value(value) for name, value in answers.items()}


def test_a_wrong_answer_is_refused(python: Path, tmp_path: Path) -> None:
    """So the validators run in the test above."""
    done = parse(python, tmp_path, format_answer_file({**get_answers(inventory()), "CONFIG_NEUTRON_L2_AGENT": "linuxbridge"}))
    assert "linuxbridge" in done.stderr
    assert done.returncode == 1


def test_our_list_has_the_parameters_and_their_defaults(python: Path, tmp_path: Path) -> None:
    """The answer file leaves out what equals a default. The default of the SSH key depends on the home folder."""
    defaults = read(python, tmp_path, format_answer_file(get_answers(inventory())))["defaults"]
    ours = parameters(VERSION)
    assert defaults.keys() == ours.keys()
    different = [name for name, known in ours.items() if known.default not in {None, defaults[name]}]
    assert different == ["CONFIG_SSH_KEY"]
