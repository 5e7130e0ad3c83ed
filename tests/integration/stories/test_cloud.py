"""A cloud with the settings of `init --cloud` on one host. Nova and Cinder use their fake drivers, because the host is a container."""

from __future__ import annotations

import ssl
import urllib.request
from typing import TYPE_CHECKING, Any

import pytest

import nornir_stack
from nornir_stack.tasks.site import deploy_cloud
from tests.integration.cloud_lab import address, asked, cloud, endpoints, last_writer_wins, well
from tests.integration.cloud_site import CINDER, PROJECTS, PUBLIC, SETTINGS
from tests.integration.test_site_deploy_cloud_empty_host import ROLES
from tests.unit.cli.clouds import init_cloud

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from nornir_stack.lab import Lab

pytestmark = [pytest.mark.cloud, pytest.mark.filterwarnings("ignore::PendingDeprecationWarning")]


def settings_of_init(folder: Path) -> dict[str, Any]:
    """Return what `init --cloud` writes under `openstack`, with the passwords of the tests and without real instances."""
    init_cloud(folder, "--memory", "16")
    written = nornir_stack.open(folder / "inventory").inventory.defaults.data["openstack"]
    return {**written, **{key: SETTINGS[key] for key in ("secret", "admin_password", "compute_driver")}}


def test_deploy_twice(boot: Callable[..., Lab], tmp_path: Path) -> None:
    """A client that trusts the CA gets the dashboard, and two instances with floating IPs. A second run changes nothing."""
    lab = boot("c1", image="cloud", nics={"c1": {"ex1": "outside"}})
    (tmp_path / "disk").write_text("a disk")
    instance = {"project": "test", "image": "tiny", "flavor": "tiny", "floating_ip_network": "public"}
    data = {
        "openstack": settings_of_init(tmp_path / "init"),
        "cinder": CINDER,
        "neutron": {"provider_networks": {"public": PUBLIC}, "projects": {"test": PROJECTS["test"]}},
        "nova": {
            "images": {"tiny": {"file": f"{tmp_path}/disk", "format": "raw"}},
            "flavors": {"tiny": {"vcpus": 1, "ram": 64, "disk": 1}},
            "instances": {"a": instance, "b": instance},
        },
    }
    well(deploy_cloud().run(cloud(lab, tmp_path, ROLES, {"defaults": data})))

    nr = cloud(lab, tmp_path, ROLES, {"defaults": data})  # now with the public endpoints
    public = [url for (_, interface), (_, url) in endpoints(nr).items() if interface == "public"]
    assert {url.partition(":")[0] for url in public} == {"https"}
    assert asked(nr, lambda api: [server.status for server in api.compute.servers(all_projects=True)]) == ["ACTIVE"] * 2
    assert asked(nr, lambda api: len(list(api.network.ips()))) == 2
    assert "ovn-controller" in asked(nr, lambda api: [agent.binary for agent in api.network.agents() if agent.is_alive])
    assert last_writer_wins(lab, "c1")
    trust = ssl.create_default_context(cafile=tmp_path / "ca.pem")
    with urllib.request.urlopen(f"https://{address(lab, 'c1')}/", context=trust, timeout=120) as page:
        assert b'name="password"' in page.read()
    assert well(deploy_cloud().run(nr)).changed == ()
