"""Clouds without virtual IPs, which release 0.1.0 deploys with its own code. Each has an instance, a volume, an object and a user."""

from __future__ import annotations

import json
import re
import shutil
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING, Any

import yaml

import nornir_stack
from nornir_stack.connections.openstack import OpenStackConnection
from tests import ROOT
from tests.integration import saved_labs
from tests.integration.cloud_lab import ADMIN, address, enter
from tests.integration.cloud_site import ALICE, CINDER, MASTER
from tests.integration.released import Release
from tests.integration.tenant_cloud import wait_for_answer

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from nornir_stack import Chain, Report
    from nornir_stack.lab import Lab

NAME = "cloud.example.net"
TEXT = b"stored by release 0.1.0"


@dataclass(frozen=True)
class Site:
    """A lab and the folder of its inventory. A plain cloud has HTTP and Open vSwitch, and its databases in Galera on db1."""

    lab: Lab
    folder: Path
    is_plain: bool

    def address(self, number: int) -> str:
        return str(self.lab.spec.network[number])

    def run(self, chain: Chain, *, dry_run: bool = False) -> Report:
        with nornir_stack.open(self.folder) as nr:
            report = chain.run(nr, dry_run=dry_run)
        nornir_stack.print_report(report)
        return report

    def write(self, name: str, data: dict[str, Any]) -> None:
        (self.folder / f"{name}.yaml").write_text(re.sub(r'"!secret (.*?)"', r"!secret \1 ", json.dumps(data, indent=1)))

    def add(self, name: str, lines: str) -> None:
        """Add lines to a file of the inventory, as the operator would."""
        loader = type("Loader", (yaml.SafeLoader,), {})
        loader.add_constructor("!secret", lambda _, node: f"!secret {node.value}")
        present = yaml.load((self.folder / f"{name}.yaml").read_text(), loader)  # noqa: S506
        self.write(name, _merged(present, yaml.safe_load(lines)))

    def as_alice[T](self, request: Callable[[Any], T], public: tuple[str, str] | None = None) -> T:
        """Use the old cloud, or the public endpoints of the converted one at this name and address."""
        cloud: dict[str, Any] = {"interface": "internal"}
        url, names = f"http://{address(self.lab, 'c1')}:5000/v3", {NAME: address(self.lab, "c1")}
        if public:
            cloud = {"cacert": str(self.folder / "access/ca.pem")}
            url, names = f"https://{public[0]}/identity/v3", dict([public])
        self.write("alice", {"clouds": {"alice": {**cloud, "auth": _login(url, "alice", "main")}}})
        return OpenStackConnection("alice", str(self.folder / "alice.yaml"), ALICE, names=names).change(request)


def _merged(old: Any, new: Any) -> Any:
    if not (isinstance(old, dict) and isinstance(new, dict)):
        return new
    merged = old | {key: _merged(old.get(key), value) for key, value in new.items()}
    return {key: value for key, value in merged.items() if value is not None}


def _login(url: str, user: str, project: str) -> dict[str, str]:
    domains = {"user_domain_name": "Default", "project_domain_name": "Default"}
    return {"auth_url": url, "username": user, "project_name": project, **domains}


def start_old_cloud(boot: Callable[..., Lab], folder: Path, *, is_plain: bool) -> Site:
    """Return the old cloud, from a saved lab if there is one."""
    images = {"c1": "cloud", "n1": "cloud", **({"db1": "db", "lb1": "base"} if is_plain else {})}
    lab = boot(*images, image=images, nics={"n1": {"ex1": "lab"}}, saved="old-galera" if is_plain else "old")
    site = Site(lab, folder, is_plain)
    write_inventory(site)
    saved_labs.wait_for_boot(lab)
    if not saved_labs.is_saved(lab):
        _deploy(site)
        saved_labs.save(lab)
    _copy_image(site)
    wait_for_answer(site.address(100), "echo hello", "hello")
    return site


def _deploy(site: Site) -> None:
    for script in ("demo_container.sh", "demo_image.sh"):
        enter(site.lab, "n1", (ROOT / "scripts" / script).read_text())
    if site.is_plain:
        enter(site.lab, "c1", "systemctl mask mariadb")
    _copy_image(site)
    release = Release(site.folder / "release")
    deploy = partial(release.run, site.folder, "site.deploy_cloud", hosts_line=f"{address(site.lab, 'c1')} {NAME}")
    try:
        deploy()
    except AssertionError as error:
        if "ovnnb_db.sock" not in str(error) and "ovnsb_db.sock" not in str(error):
            raise
        deploy()  # the release does not always wait until OVN has restarted

    def fill(cloud: Any) -> None:
        cloud.create_volume(1, name="kept", timeout=300)
        cloud.object_store.create_container("kept")
        cloud.object_store.upload_object("kept", "text", data=TEXT)

    site.as_alice(fill)


def _copy_image(site: Site) -> None:
    for name in ("vmlinuz", "initrd", "disk"):
        shutil.copy(site.lab.container("n1").root / "root/image" / name, site.folder)


def write_inventory(site: Site) -> None:
    """Write the inventory that release 0.1.0 gets."""
    folder, lab = site.folder, site.lab
    for name, password in {"master": MASTER, "admin": ADMIN, "alice": ALICE}.items():
        (folder / name).write_text(password)
        (folder / name).chmod(0o600)
    admin = f"!secret file:{folder}/admin"
    settings = {"secret": f"!secret file:{folder}/master", "admin_password": admin, "workers": 1, "compute_driver": "qemu"}
    network = {"cidr": str(lab.spec.network), "gateway": site.address(1)}
    data: dict[str, Any] = {"networks": {"data": network}, "openstack": settings}
    roles = {"c1": ["controller", "storage"], "n1": ["network", "compute"]}
    own: dict[str, Any] = {"c1": {"cinder": CINDER}}
    if site.is_plain:
        roles |= {"db1": ["db"], "lb1": ["loadbalancer"]}
        listeners = {"writes": {"port": 3306, "mode": "single-writer"}}
        own["db1"] = {"galera": {"cluster_name": "old", "buffer_pool_size": "256M"}}
        own["lb1"] = {"loadbalancer": {"virtual_address": site.address(9), "listeners": listeners}}
    else:
        settings |= {"dns_name": NAME, "https": True, "network_driver": "ovn"}
        data["system"] = {"extra_hosts": {address(lab, "c1"): [NAME]}}
    extras = {"known_hosts": str(lab.spec.state / "known_hosts"), "client_keys": [str(lab.spec.state / "id_ed25519")]}
    site.write("defaults", {"username": "root", "connection_options": {"ssh": {"extras": extras}}, "data": data})

    hosts = {name: {"hostname": address(lab, name), "groups": roles[name], "data": own.get(name, {})} for name in roles}
    login = {"cloud": "old", "clouds_file": str(folder / "clouds.yaml"), "password": admin}
    cloud = {"groups": ["cloud"], "connection_options": {"openstack": {"extras": login}}, "data": _cloud_data(site, network)}
    site.write("hosts", {**hosts, "old": cloud})
    site.write("groups", {role: {} for host in (*hosts.values(), cloud) for role in host["groups"]})
    auth = _login(f"http://{address(lab, 'c1')}:5000/v3", "admin", "admin")
    site.write("clouds", {"clouds": {"old": {"region_name": "RegionOne", "interface": "internal", "auth": auth}}})


def _cloud_data(site: Site, network: dict[str, str]) -> dict[str, Any]:
    folder = site.folder
    pool = {"start": site.address(101), "end": site.address(200)}
    public = {"physical_network": "physnet1", "bridge": "br-ex", "nic": "ex1", **network, "allocation_pool": pool}
    users = {"alice": f"!secret file:{folder}/alice"}
    project = {"cidr": "10.1.0.0/24", "provider_network": "public", "allow_tcp": [23], "users": users}
    files = {"file": f"{folder}/disk", "kernel": f"{folder}/vmlinuz", "initrd": f"{folder}/initrd"}
    image = {**files, "format": "raw", "kernel_cmdline": "console=ttyS0 panic=-1 mitigations=off no_timer_check"}
    floating = {"floating_ip_network": "public", "floating_ip": site.address(100)}
    return {
        "connection": "openstack",
        "neutron": {"provider_networks": {"public": public}, "projects": {"main": project}},
        "nova": {
            "images": {"tiny": image},
            "flavors": {"tiny": {"vcpus": 1, "ram": 192, "disk": 1}},
            "instances": {"hello": {"project": "main", "image": "tiny", "flavor": "tiny", **floating}},
        },
    }
