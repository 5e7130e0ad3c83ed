"""`nornir-stack init --from-openstack`. tests/integration/test_openstack_deploy.py has a running cloud."""

from __future__ import annotations

from typing import TYPE_CHECKING

from nornir_stack.importers.openstack import convert
from nornir_stack.inventory import load
from nornir_stack.tasks.openstack.nova.nodes.list_cloud_hosts import CloudHost

if TYPE_CHECKING:
    from pathlib import Path


def test_hosts_have_the_roles_of_their_services(tmp_path: Path) -> None:
    """The cloud's API is a host of its own. A host without a known address is reached by its name."""
    found = {"c1": CloudHost("", ("controller",)), "n1": CloudHost("10.0.0.11", ("compute", "network"))}
    for name, text in convert(found, {"m1.small": {"vcpus": 1, "ram": 2048, "disk": 20}}, "home").files().items():
        (tmp_path / name).write_text(text)
    loaded = load(tmp_path)
    assert (loaded.problems, loaded.warnings) == ((), ())
    hosts = {name: (host.hostname, [group.name for group in host.groups]) for name, host in loaded.inventory.hosts.items()}
    assert hosts == {
        "home-api": (None, ["cloud"]),
        "c1": ("c1", ["controller"]),
        "n1": ("10.0.0.11", ["compute", "network"]),
    }
