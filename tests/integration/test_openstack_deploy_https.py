"""A cloud that gets HTTPS later, and loses it again. It has Keystone, Swift and the dashboard."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

from nornir_stack.tasks.openstack.deploy import deploy
from nornir_stack.tasks.openstack.deployment.https import SITE
from nornir_stack.tasks.openstack.services.common_options import AUTHORITY
from tests.integration.cloud_lab import address, cloud, endpoints, enter, well, write_clouds
from tests.integration.cloud_site import SETTINGS

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from nornir.core import Nornir

    from nornir_stack.lab import Lab

pytestmark = [
    pytest.mark.cloud,
    pytest.mark.filterwarnings("ignore::PendingDeprecationWarning"),
]
PAGE = "curl -s -o /dev/null -w '%{http_code}' --cacert $1 $2/horizon/auth/login/"


def site(lab: Lab, folder: Path, *, https: bool) -> Nornir:
    own: dict[str, Any] = {**SETTINGS, "telemetry": False, "balancer_driver": None, "https": https}
    return cloud(lab, folder, {"controller": ["c1"], "storage": ["c1"]}, {"defaults": {"openstack": own}})


def refused(nr: Nornir) -> str:
    """Return why `openstack.deploy` refuses to work with this entry of clouds.yaml."""
    return deploy().run(nr).stage("register services").host("cloud1").error


def test_https_comes_and_goes(boot: Callable[..., Lab], tmp_path: Path) -> None:
    """With the setting `https`, the public endpoints of a running cloud move to HTTPS. Without it they return.

    Each second run changes nothing. The chain refuses before it moves an endpoint if this machine does not trust the certificate, or
    logs in by the HTTPS that ends. Clients trust the CA even after its files were lost.
    """
    lab = boot("c1", image="cloud")
    at, files = address(lab, "c1"), AUTHORITY.rpartition("/")[0]
    nr = site(lab, tmp_path, https=False)
    well(deploy().run(nr))
    plain = endpoints(nr)
    assert enter(lab, "c1", PAGE, "/dev/null", f"http://{at}") == "200"

    assert SITE in deploy().run(site(lab, tmp_path, https=True), dry_run=True).to_json()
    assert lab.enter("c1", "test", "-e", SITE).returncode == 1
    nr = site(lab, tmp_path, https=True)
    clouds = tmp_path / "clouds.yaml"
    clouds.write_text(clouds.read_text().replace("interface: internal", "interface: public"))
    assert "does not trust the certificate" in refused(nr)
    nr = site(lab, tmp_path, https=True)  # now with the CA
    assert endpoints(nr) == plain
    well(deploy().run(nr))
    secure = endpoints(nr)
    assert {key: url for key, (_, url) in secure.items() if key[1] == "public"} == {
        ("keystone", "public"): f"https://{at}/identity/v3",
        ("swift", "public"): f"https://{at}:8443/v1/AUTH_%(project_id)s",
    }
    assert {key: id_ for key, (id_, _) in secure.items()} == {key: id_ for key, (id_, _) in plain.items()}
    assert enter(lab, "c1", PAGE, AUTHORITY, f"https://{at}") == "200"
    assert well(deploy().run(nr)).changed == ()

    enter(lab, "c1", f"cp {AUTHORITY} /root/ca.pem; rm -r {files}")
    well(deploy().run(nr))
    assert enter(lab, "c1", PAGE, "/root/ca.pem", f"https://{at}") == "200"

    assert "which ends with this run" in refused(site(lab, tmp_path, https=False))
    nr = site(lab, tmp_path, https=False)
    write_clouds(lab, tmp_path, https=False)
    assert endpoints(nr) == secure
    well(deploy().run(nr))
    assert endpoints(nr) == plain
    assert enter(lab, "c1", PAGE, "/dev/null", f"http://{at}") == "200"
    assert lab.enter("c1", "nc", "-z", at, "443").returncode == 1
    assert well(deploy().run(nr)).changed == ()
