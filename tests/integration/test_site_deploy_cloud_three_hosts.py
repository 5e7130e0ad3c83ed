"""`inventory/minimal-cloud` on three hosts with Debian 13, by the command line, and real clients of this cloud.

Nova and Cinder use their fake drivers. test_site_deploy_cloud_ovn.py has real instances.
"""

from __future__ import annotations

import json
import os
import shutil
import socket
import subprocess
from typing import TYPE_CHECKING

import pytest

from nornir_stack.cli.main import main
from nornir_stack.execution.history import list_runs, read_report
from nornir_stack.tasks.openstack.services.common_options import AUTHORITY
from tests import ROOT
from tests.integration.cloud_lab import ADMIN, address, enter, mask_controller_services, well
from tests.integration.cloud_site import MASTER
from tests.integration.conda_forge import install_from_conda_forge

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from pathlib import Path

    from nornir_stack.lab import Lab
    from nornir_stack.results import Report

pytestmark = [
    pytest.mark.cloud,
    pytest.mark.filterwarnings("ignore::PendingDeprecationWarning"),
]
NAME = "cloud.example.net"
# The environment of a user, with the public endpoints. Arguments: the CA, the password, and a command.
CLIENT = f"""
export OS_AUTH_URL=https://{NAME}/identity/v3 OS_CACERT=$1 OS_USERNAME=admin OS_PASSWORD=$2 OS_PROJECT_NAME=admin
export OS_USER_DOMAIN_NAME=Default OS_PROJECT_DOMAIN_NAME=Default OS_IDENTITY_API_VERSION=3
shift 2
"$@"
"""
TERRAFORM = """
terraform {
  required_providers {
    openstack = { source = "local/lab/openstack" }
  }
}
data "openstack_images_image_v2" "debian" { name = "debian" }
resource "openstack_networking_network_v2" "shop" { name = "shop" }
resource "openstack_networking_subnet_v2" "shop" {
  network_id = openstack_networking_network_v2.shop.id
  cidr       = "10.9.0.0/24"
}
resource "openstack_compute_instance_v2" "shop" {
  name        = "shop"
  image_id    = data.openstack_images_image_v2.debian.id
  flavor_name = "small"
  network { uuid = openstack_networking_subnet_v2.shop.network_id }
}
"""


@pytest.fixture(scope="module")
def lab(boot: Callable[..., Lab]) -> Lab:
    lab = boot("host1", "host2", "host3", image="cloud", nics={"host1": {"eno2": "outside"}})
    mask_controller_services(lab, "host2", "host3")
    return lab


@pytest.fixture(scope="module")
def inventory(lab: Lab, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Path]:
    """Copy the example with the addresses and files of the lab. This process resolves the cloud's name."""
    folder, controller = tmp_path_factory.mktemp("example"), address(lab, "host1")
    login = {"known_hosts": str(lab.spec.state / "known_hosts"), "client_keys": [str(lab.spec.state / "id_ed25519")]}
    changes = {
        "192.168.10.": f"{controller.rpartition('.')[0]}.",
        "~/.config/minimal-cloud": str(folder),
        "inventory/minimal-cloud": str(folder),
        "/srv/images/debian-13-genericcloud-amd64.qcow2": f"{folder}/image\n          format: raw",
        "username: root": f"username: root\nconnection_options: {{ssh: {{extras: {login}}}}}",
        "workers: 2": "workers: 1\n    compute_driver: fake",
        "volume_group: cinder-volumes": "volume_group: cinder-volumes, backend: fake",
    }
    for file in (ROOT / "inventory/minimal-cloud").iterdir():
        text = file.read_text()
        for old, new in changes.items():
            text = text.replace(old, new)
        (folder / file.name).write_text(text)
    for name, content in {"master": MASTER, "admin": ADMIN, "image": "a disk"}.items():
        (folder / name).write_text(content)
    resolve = socket.getaddrinfo
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(
            socket, "getaddrinfo", lambda host, *rest, **more: resolve(controller if host == NAME else host, *rest, **more)
        )
        yield folder


def deploy(inventory: Path) -> Report:
    main(["run", "site.deploy_cloud", "-i", str(inventory)])
    return well(read_report(list_runs()[-1]))


@pytest.fixture(scope="module")
def up(inventory: Path) -> Report:
    return deploy(inventory)


def openstack(lab: Lab, *words: str) -> list[dict[str, str]]:
    """Run Debian's `openstack`, and return the rows of its list."""
    return list(json.loads(enter(lab, "host1", CLIENT, AUTHORITY, ADMIN, "openstack", *words, "--format", "json")))


def test_the_example_becomes_a_cloud(up: Report, inventory: Path) -> None:
    """One command creates all that the example declares. A second run changes nothing."""
    assert any("create instance test" in line for line in up.changed)
    assert deploy(inventory).changed == ()


@pytest.mark.usefixtures("up")
def test_the_openstack_command(lab: Lab) -> None:
    """It reaches the cloud by HTTPS under its name, and lists the three compute nodes and the instance with its floating IP."""
    nodes = openstack(lab, "compute", "service", "list", "--service", "nova-compute")
    assert {node["Host"]: node["State"] for node in nodes} == {"host1": "up", "host2": "up", "host3": "up"}
    (server,) = openstack(lab, "server", "list", "--all-projects")
    assert (server["Name"], server["Status"]) == ("test", "ACTIVE")
    assert "203.0.113." in str(server["Networks"])


@pytest.mark.usefixtures("up")
def test_opentofu(lab: Lab, tmp_path: Path) -> None:
    """OpenTofu creates a network and an instance, finds nothing to change afterwards, and destroys both."""
    environment = install_from_conda_forge(tmp_path, "opentofu", "terraform-provider-openstack")
    tofu = environment / "bin/tofu"
    provider = next(environment.glob("plugins/**/terraform-provider-openstack_v*"))
    plugins = tmp_path / "terraform.d/plugins/local/lab/openstack/1.0.0/linux_amd64"
    plugins.mkdir(parents=True)
    shutil.copy(provider, plugins)
    (tmp_path / "main.tf").write_text(TERRAFORM)
    (tmp_path / "ca.pem").write_text(enter(lab, "host1", f"cat {AUTHORITY}"))
    (tmp_path / "hosts").write_text(f"{address(lab, 'host1')} {NAME}\n")
    for words in ("init", "apply -auto-approve", "plan -detailed-exitcode", "destroy -auto-approve"):
        done = subprocess.run(
            [
                "unshare",
                "--mount",
                "sh",
                "-c",
                f"mount --bind hosts /etc/hosts{CLIENT}",
                "sh",
                "ca.pem",
                ADMIN,
                tofu,
                *words.split(),
            ],
            cwd=tmp_path,
            env={"PATH": os.environ["PATH"], "HOME": str(tmp_path)},
            check=False,
            capture_output=True,
            text=True,
            timeout=600,
        )
        assert done.returncode == 0, done.stdout + done.stderr
    assert [server["Name"] for server in openstack(lab, "server", "list", "--all-projects")] == ["test"]
