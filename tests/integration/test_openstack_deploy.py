"""The saved cloud in the notebook's layout: its deployment, its clients, its networks and its upkeep.

Later tests use what earlier ones created.
"""

from __future__ import annotations

import json
import os
import shutil
import sys
from typing import TYPE_CHECKING, Any

import pytest
from ruamel.yaml import YAML

import nornir_stack
from nornir_stack.chains.chain import Chain
from nornir_stack.cli.main import main
from nornir_stack.execution.chain_parts import Stage, bind
from nornir_stack.inventory import load
from nornir_stack.lab.host_system import wait_for
from nornir_stack.selection.selectors import role
from nornir_stack.tasks.maintenance.purge import purge
from nornir_stack.tasks.openstack.cinder.diagnose import diagnose
from nornir_stack.tasks.openstack.deploy import deploy
from nornir_stack.tasks.openstack.keystone.endpoints import check_endpoints
from nornir_stack.tasks.openstack.neutron.agents import agent_status, network_node
from nornir_stack.tasks.openstack.neutron.delete_network import delete_network
from nornir_stack.tasks.openstack.neutron.deploy import deploy_networks, deploy_projects
from nornir_stack.tasks.openstack.neutron.provider_networks import provider_network
from nornir_stack.tasks.openstack.nova.create_instances import deploy_instances, instance
from nornir_stack.tasks.openstack.nova.undeclared_instances import delete_instances
from nornir_stack.tasks.openstack.services.common_options import AUTHORITY
from nornir_stack.tasks.openstack.swift.proxy import PROXY_CONF
from nornir_stack.tasks.openstack.swift.proxy_config import S3_FILTER, S3_PACKAGE, S3_REPAIRS
from nornir_stack.tasks.openstack.swift.s3 import deploy_s3
from nornir_stack.tasks.site import deploy_cloud
from tests import ROOT
from tests.integration import compute_trials, ldap_trials, maintenance_trials, octavia_trials
from tests.integration.cloud_lab import ADMIN, address, asked, endpoints, enter, renewed, well
from tests.integration.cloud_site import (
    ALICE,
    INTERNAL_NAME,
    MASTER,
    NOTEBOOK,
    PUBLIC,
    PUBLIC_NAME,
    ROLES,
    SECOND,
    TAGGED,
    TAGGED_END,
    authority,
    boot_site,
    deploy_site,
    ids,
    resolve_names,
    run_with_names,
    site,
    standing,
)
from tests.integration.conda_forge import install_from_conda_forge
from tests.integration.s3_refusals import check_s3_promises, check_s3_refusals

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping
    from pathlib import Path

    from nornir.core import Nornir

    from nornir_stack.lab import Lab
    from nornir_stack.reports.report import Report
    from nornir_stack.tasks.openstack.nova.instances.instance_plan import InstanceState

# openstacksdk warns about its own calls and defaults
pytestmark = [pytest.mark.cloud, pytest.mark.filterwarnings("ignore::PendingDeprecationWarning")]
CLOUD = role("cloud")
MEBIBYTE = 1 << 20
BINARY = {"Content-Type": "application/octet-stream"}
EXTERNAL = {"public": PUBLIC, "second": SECOND, "tagged": TAGGED}
EXPLORE = "import sys; from tests.integration.notebooks import Path, execute; execute('explore-cloud.ipynb', Path(sys.argv[1]))"
LOGIN_PAGE = f"curl -s -o /dev/null -w '%{{http_code}}' --cacert $1 https://{PUBLIC_NAME}/horizon/auth/login/"


@pytest.fixture(scope="module")
def lab(boot: Callable[..., Lab]) -> Lab:
    return boot_site(boot)


@pytest.fixture
def nr(lab: Lab) -> Nornir:
    return site(lab, EXTERNAL)


@pytest.fixture(scope="module")
def up(lab: Lab) -> Report:
    """Later tests add the other provider networks to the running server."""
    return deploy_site(lab)


def test_the_second_run_changes_nothing(up: Report, lab: Lab) -> None:
    """All agents are alive after the first run, and its report has no secret.

    A second run keeps all IDs and files, and restarts no service.
    """
    nr = site(lab, {"public": PUBLIC})  # another provider network would bring its name server
    assert MASTER not in up.to_json()
    seen = well(Chain("trial", Stage("agents", [agent_status], CLOUD)).run(nr)).value(agent_status, "cloud1")
    assert {(one.host, one.binary) for one in seen if one.alive} >= {
        ("net1", "neutron-l3-agent"),
        ("n1", "neutron-openvswitch-agent"),
        ("n1", "nova-compute"),
        ("c1", "nova-scheduler"),
    }
    before, since = ids(nr), standing(lab)
    again = well(deploy_cloud().run(nr))
    assert again.changed == ()
    assert ids(nr) == before
    assert standing(lab) == since


def test_a_cloud_with_agents_does_not_change_to_ovn(up: Report, lab: Lab) -> None:
    """The controller and the nodes refuse before any change."""
    for chain in (deploy(), Chain("trial", Stage("network", [network_node], role("compute")))):
        report = chain.run(site(lab, EXTERNAL, openstack={**NOTEBOOK, "network_driver": "ovn"}))
        assert (report.ok, report.changed) == (False, ())
        assert "the cloud uses the network driver 'openvswitch'" in report.to_json()


def test_users_reach_the_cloud_by_https(up: Report, lab: Lab) -> None:
    """All endpoints have HTTPS, and links in answers lead to the public name. Plain requests for the dashboard are redirected.

    An image arrives complete, even if the client does not know its size before.
    """
    nr = site(lab, EXTERNAL, interface="public")
    for (name, interface), (_, url) in endpoints(nr).items():
        assert url.startswith(f"https://{PUBLIC_NAME if interface == 'public' else INTERNAL_NAME}"), name

    def look(c: Any) -> None:
        for type_, version in {"identity": "v3", "image": "v2", "compute": "v2.1", "network": "v2.0", "volume": "v3"}.items():
            found = c.session.get(f"https://{PUBLIC_NAME}/{type_}/", raise_exc=False).text
            assert f'"https://{PUBLIC_NAME}/{type_}/{version}/' in found, found
        image = c.image.create_image(name="big", disk_format="raw", container_format="bare", validate_checksum=False)
        c.image.put(f"/images/{image.id}/file", data=iter([b"x" * MEBIBYTE] * 64), headers=BINARY)
        assert c.image.get_image(image.id).size == 64 * MEBIBYTE
        c.image.delete_image(image)
        c.object_store.create_container(name="box")
        c.object_store.create_object(container="box", name="a/b c%2Fd", data=b"thing")
        assert c.object_store.download_object("a/b c%2Fd", container="box") == b"thing"
        c.object_store.delete_object("a/b c%2Fd", container="box")
        c.object_store.delete_container("box")

    asked(nr, look)
    page = f"http://{PUBLIC_NAME}/horizon/auth/login/"
    assert enter(lab, "n1", f"curl -s -o /dev/null -w '%{{redirect_url}}' {page}") == page.replace("http:", "https:")


def test_an_inventory_of_the_running_cloud(up: Report, lab: Lab, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """`nornir-stack init --from-openstack` lists the hosts with their roles, and the flavors. The first check finds nothing to change.

    The notebook about clouds works with this inventory.
    """
    asked(site(lab, EXTERNAL, interface="public"), lambda c: c.compute.create_flavor(name="m1.tiny", vcpus=1, ram=512, disk=1))
    resolve_names(lab, monkeypatch)
    clouds = tmp_path / "clouds.yaml"
    clouds.write_text(f"{(lab.spec.state / 'public.yaml').read_text()}      password: {ADMIN}\n")
    monkeypatch.setenv("OS_CLIENT_CONFIG_FILE", str(clouds))
    (tmp_path / ".ssh").mkdir()
    (tmp_path / ".ssh" / "config").write_text((lab.spec.state / "ssh_config").read_text())
    monkeypatch.setenv("HOME", str(tmp_path))
    assert main(["init", str(tmp_path / "new"), "--from-openstack", "trial"]) == 0
    folder = tmp_path / "new" / "inventory"
    hosts = load(folder).require().inventory.hosts
    assert {name: (host.hostname, {group.name for group in host.groups}) for name, host in hosts.items()} == {
        "trial-api": (None, {"cloud"}),
        "c1": ("c1", {"controller"}),
        "net1": (address(lab, "net1"), {"network"}),
        "n1": (address(lab, "n1"), {"compute"}),
        "n2": (address(lab, "n2"), {"compute"}),
    }
    assert main(["check", "keystone.check_endpoints", "-i", str(folder)]) == 0
    assert main(["check", "nova.flavor", "flavor=m1.tiny", "--limit", "cloud", "-i", str(folder)]) == 0
    run_with_names(lab, sys.executable, "-c", EXPLORE, folder.parent, cwd=ROOT)


def test_no_password_is_in_a_databases_cells(up: Report, lab: Lab) -> None:
    """Nova's cell mappings have templates instead of passwords. Each of the two cells exists once."""
    said = enter(lab, "c1", "mysql -N nova_api -e 'SELECT name, transport_url, database_connection FROM cell_mappings'")
    assert sorted(line.split("\t")[0] for line in said.splitlines()) == ["cell0", "cell1"]
    assert "{password}" in said


def test_two_external_networks_and_projects_behind_them(up: Report, nr: Nornir, lab: Lab) -> None:
    """Routers of three projects reach the gateways of their provider networks, even after a reboot of their host.

    A second run only corrects what somebody changed: the name server of a subnet. `delete_network` needs the token. It deletes a
    network with its router, and keeps the VLAN on the same bridge.
    """
    plan = deploy_networks().run(nr, dry_run=True)
    assert plan.exit_code == 3, plan
    well(deploy_networks().run(nr))
    inside = ids(nr)["subnets"]["198.51.100.0/24"]
    asked(nr, lambda c: c.network.update_subnet(inside, dns_nameservers=["192.0.2.53"]))
    again = well(deploy_networks().run(nr))
    assert [line.partition(": ")[2] for line in again.changed] == ["correct the subnet of second"]
    done = well(deploy_projects().run(nr))
    assert ALICE not in done.to_json()
    before = ids(nr)
    assert well(deploy_projects().run(nr)).changed == ()
    assert ids(nr) == before
    limits = asked(nr, lambda c: c.get_compute_quotas("test"))
    assert limits["instances"] == 7
    enter(lab, "n2", TAGGED_END)
    for boot in range(2):
        if boot:
            lab.stop("net1")
            lab.start("net1")
        for name, outside in (("test", "203.0.113.1"), ("production", "198.51.100.1"), ("development", "192.0.2.1")):
            enter(lab, "net1", PING, before["routers"][name], outside)
        assert "int-br-ex2" in enter(lab, "net1", "ovs-vsctl list-ports br-int")
    assert well(deploy_networks().run(nr)).changed == ()
    wrong = one(nr, network="second", routers=True)
    router = f"the router production ({before['routers']['production']})"
    steps = (f"remove the external gateway of {router}", f"detach {router} from 10.2.0.1", f"delete {router}")
    assert "\n  ".join(steps) in wrong
    assert one(nr, network="second", routers=True, confirm="00000000") == wrong
    assert "second" in ids(nr)["networks"]
    word = wrong.rpartition("confirm=")[2]
    well(removal(nr, network="second", routers=True, confirm=word))
    left = ids(nr)
    assert ("second" in left["networks"], "production" in left["routers"]) == (False, False)
    enter(lab, "net1", PING, left["routers"]["development"], "192.0.2.1")
    assert removal(nr, network="second", routers=True, confirm=word).changed == ()


def test_what_the_survey_says_of_a_cloud(up: Report, lab: Lab) -> None:
    """The health check reports only Keystone's old keys, with the chain that rotates them.

    It reports no problem with RabbitMQ, network namespaces in use, or ports.
    """
    nr = site(lab, {"public": PUBLIC})
    well(deploy_networks().run(nr))
    well(deploy_projects().run(nr))
    enter(lab, "c1", maintenance_trials.AGED)
    told = maintenance_trials.surveyed(nr)
    assert list(told) == ["keys"]
    assert "was 50 days ago. Run keystone.rotate_keys" in told["keys"]
    maintenance_trials.keys_rotated(lab, nr)


def test_who_logs_in_to_horizon(up: Report, lab: Lab) -> None:
    """A login with the cookie of an expired session works. It does not end with error 500."""
    maintenance_trials.logged_in(lab)


SHOP: dict[str, object] = {
    "project": "test",
    "image": "little",
    "flavor": "little",
    "keypair": "ops",
    "floating_ip_network": "public",
    "volumes": {"data": 1},
}
VAULT = {"project": "test", "image": "little", "flavor": "little", "disk": 1}  # boots from a volume
PUBLIC_KEY = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIFxCyS7oTl9v6Yc6iZ7i9p0V0k1N6k0uDq7oU9m2bJ5s ops"


CLOUD_HOST = """
cloud1:
  groups: [cloud]
  connection_options: {{openstack: {{extras: {{cloud: trial, clouds_file: {clouds}, password: !secret env:TRIAL_PASSWORD}}}}}}
  data: {{connection: openstack, nova: {{keypairs: {{ops: {key}}}}}, neutron: {{provider_networks: {{public: {public}}}}}}}
"""


def instances_as_hosts(folder: Path, clouds: Path, capfd: pytest.CaptureFixture[str], shop: InstanceState) -> None:
    """An existing instance becomes a host. `inventory sync` shows what is missing, and what left the inventory and can be deleted."""
    inventory = folder / "inventory"
    inventory.mkdir()
    (inventory / "groups.yaml").write_text("cloud: {}\ninstance: {username: debian}\n")
    common = {"project": "test", "image": "little", "flavor": "little", "keypair": "ops"}
    addresses = {"shop": (shop.address, shop.floating_ip), "web1": ("10.1.0.77", "203.0.113.210")}

    def declare(*names: str) -> Nornir:
        entry = CLOUD_HOST.format(clouds=clouds, key=PUBLIC_KEY, public=json.dumps(PUBLIC))
        for name in names:
            own = {**common, "address": addresses[name][0], "floating_ip": addresses[name][1]}
            entry += f"{name}: {json.dumps({'groups': ['instance'], 'data': {'instance': own}})}\n"
        (inventory / "hosts.yaml").write_text(entry)
        return nornir_stack.open(inventory)

    def sync() -> tuple[int, str]:
        capfd.readouterr()
        return main(["inventory", "sync", "-i", str(inventory)]), capfd.readouterr().out

    nr = declare("shop", "web1")
    code, told = sync()
    assert (code, "Declared, but not in the cloud: web1" in told) == (3, True)
    steps = Chain("trial", Stage("instances", [bind(instance, instance=name) for name in ("shop", "web1")], CLOUD))
    changed = [line.partition(": ")[2] for line in well(steps.run(nr)).changed]
    assert changed == ["create instance web1", "add 203.0.113.210 of public to web1"]
    assert well(steps.run(nr)).changed == ()
    assert "not in the cloud" not in sync()[1]
    nr = declare("shop")
    code, told = sync()
    assert (code, "Delete web1: nornir-stack run nova.delete_instances" in told) == (3, True)
    entry = YAML(typ="safe", pure=True).load(told.partition("\n\n")[2])["web1"]
    assert entry == {
        "groups": ["instance"],
        "data": {"instance": {**common, "address": "10.1.0.77", "floating_ip": "203.0.113.210"}},
    }
    refused = delete_instances().run(nr)
    word = " ".join(problem for stage in refused.stages for problem in stage.problems).rpartition("confirm=")[2]
    assert refused.changed == ()
    gone = well(delete_instances(confirm=word).run(nr)).changed
    assert [line.partition(": ")[2] for line in gone] == ["delete the floating IP 203.0.113.210", "delete instance web1"]
    assert well(delete_instances().run(nr)).changed == ()
    assert "web1" not in sync()[1]


def test_an_instance_with_a_floating_address_and_a_volume(
    up: Report, lab: Lab, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capfd: pytest.CaptureFixture[str]
) -> None:
    """deploy_instances creates the declared instance with its image, flavor, key pair, floating IP and volume.

    A second run changes nothing. An image with the same name and other content is refused. Nova and Cinder use fake drivers
    here. test_site_deploy_cloud_empty_host.py boots a real instance.
    """
    (tmp_path / "little.raw").write_bytes(b"\0" * 1024)
    wanted = {
        "images": {"little": {"file": str(tmp_path / "little.raw"), "format": "raw"}},
        "flavors": {"little": {"vcpus": 1, "ram": 64, "disk": 1}},
        "keypairs": {"ops": PUBLIC_KEY},
        "instances": {"shop": SHOP},
    }
    nr = site(lab, EXTERNAL, nova=wanted)
    well(deploy_networks().run(nr))
    well(deploy_projects().run(nr))
    plan = deploy_instances().run(nr, dry_run=True)
    assert plan.exit_code == 3, plan
    first = well(deploy_instances().run(nr))
    assert [line.partition(": ")[2] for line in first.changed] == [
        f"upload image little from {tmp_path}/little.raw",
        "create flavor little",
        "create key pair ops",
        "create instance shop",
        "add a floating IP of public to shop",
        "create volume shop-data",
        "attach volume shop-data to shop",
    ]
    seen = first.value(instance, "cloud1")
    assert (seen.status, seen.floating_ip_network, seen.volumes["data"].instance_id) == ("ACTIVE", "public", seen.id)
    again = well(deploy_instances().run(nr))
    assert (again.changed, again.value(instance, "cloud1")) == ((), seen)
    monkeypatch.setenv("TRIAL_PASSWORD", ADMIN)
    resolve_names(lab, monkeypatch)
    instances_as_hosts(tmp_path, lab.spec.state / "internal.yaml", capfd, seen)
    (tmp_path / "little.raw").write_bytes(b"\1" * 1024)
    report = deploy_instances().run(nr)
    assert "Glance has an image little with other content" in report.stage("images, flavors and key pairs").host("cloud1").error
    assert report.changed == ()
    (tmp_path / "little.raw").write_bytes(b"\0" * 1024)
    nr = site(lab, EXTERNAL, nova={**wanted, "instances": {"vault": VAULT}})
    first = well(deploy_instances().run(nr))
    assert [line.partition(": ")[2] for line in first.changed] == ["create volume vault-disk", "create instance vault"]
    assert well(deploy_instances().run(nr)).changed == ()
    vault = asked(nr, lambda c: c.compute.get_server(first.value(instance, "cloud1").id))
    assert (vault.status, len(vault.attached_volumes)) == ("ACTIVE", 1)
    asked(nr, lambda c: (c.compute.delete_server(vault), c.compute.wait_for_delete(vault, wait=600)))
    assert asked(nr, lambda c: c.block_storage.get_volume(vault.attached_volumes[0].id).name) == "vault-disk"


# The environment of a user, with the public endpoints. Arguments: the CA, the password, and a command.
CLIENT = f"""
export OS_AUTH_URL=https://{PUBLIC_NAME}/identity/v3 OS_CACERT=$1 OS_USERNAME=admin OS_PASSWORD=$2 OS_PROJECT_NAME=admin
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
data "openstack_images_image_v2" "little" { name = "little" }
resource "openstack_networking_network_v2" "tofu" { name = "tofu" }
resource "openstack_networking_subnet_v2" "tofu" {
  network_id = openstack_networking_network_v2.tofu.id
  cidr       = "10.9.0.0/24"
}
resource "openstack_compute_instance_v2" "tofu" {
  name        = "tofu"
  image_id    = data.openstack_images_image_v2.little.id
  flavor_name = "little"
  network { uuid = openstack_networking_subnet_v2.tofu.network_id }
}
"""


def openstack(lab: Lab, *words: str) -> list[dict[str, str]]:
    """Run Debian's `openstack`, and return the rows of its list."""
    return list(json.loads(enter(lab, "n1", CLIENT, AUTHORITY, ADMIN, "openstack", *words, "--format", "json")))


def test_the_openstack_command(up: Report, lab: Lab) -> None:
    """It reaches the cloud by HTTPS under its name, and lists the compute nodes and the instance with its floating IP."""
    nodes = openstack(lab, "compute", "service", "list", "--service", "nova-compute")
    assert {node["Host"]: node["State"] for node in nodes} == {"n1": "up", "n2": "up"}
    (server,) = openstack(lab, "server", "list", "--all-projects")
    assert (server["Name"], server["Status"]) == ("shop", "ACTIVE")
    assert "203.0.113." in str(server["Networks"])


def test_opentofu(up: Report, lab: Lab, tmp_path: Path) -> None:
    """OpenTofu creates a network and an instance, finds nothing to change afterwards, and destroys both."""
    environment = install_from_conda_forge(tmp_path, "opentofu", "terraform-provider-openstack")
    tofu = environment / "bin/tofu"
    provider = next(environment.glob("plugins/**/terraform-provider-openstack_v*"))
    plugins = tmp_path / "terraform.d/plugins/local/lab/openstack/1.0.0/linux_amd64"
    plugins.mkdir(parents=True)
    shutil.copy(provider, plugins)
    (tmp_path / "main.tf").write_text(TERRAFORM)
    client = ("sh", "-c", CLIENT, "sh", authority(lab), ADMIN, tofu)
    for words in ("init", "apply -auto-approve", "plan -detailed-exitcode", "destroy -auto-approve"):
        run_with_names(lab, *client, *words.split(), cwd=tmp_path, env={"PATH": os.environ["PATH"], "HOME": str(tmp_path)})
    assert [server["Name"] for server in openstack(lab, "server", "list", "--all-projects")] == ["shop"]


def test_a_virtual_ip_of_an_instance(up: Report, lab: Lab) -> None:
    """Neutron allows the virtual IP, and keeps an address that others allowed. The address of the router is refused."""

    def run(address: str) -> Report:
        shop = {**SHOP, "virtual_ip": address, "virtual_floating_ip": "203.0.113.211"}
        nova = {"keypairs": {"ops": PUBLIC_KEY}, "instances": {"shop": shop}}
        return deploy_instances().run(site(lab, EXTERNAL, nova=nova))

    nr = site(lab, EXTERNAL)
    port = asked(nr, lambda c: next(c.network.ports(device_id=c.compute.find_server("shop", all_projects=True).id)).id)
    asked(nr, lambda c: c.network.update_port(port, allowed_address_pairs=[{"ip_address": "10.9.0.0/24"}]))
    refused = run("10.1.0.1")
    assert (refused.changed, "is the address of a device of the kind 'network:router" in refused.to_json()) == ((), True)
    assert [line.partition(": ")[2] for line in well(run("10.1.0.5")).changed] == [
        "reserve the virtual IP 10.1.0.5",
        "allow 10.1.0.5 on shop",
        "add 203.0.113.211 to the virtual IP 10.1.0.5",
    ]
    assert well(run("10.1.0.5")).changed == ()
    pairs = asked(nr, lambda c: c.network.get_port(port).allowed_address_pairs)
    assert {pair["ip_address"] for pair in pairs} == {"10.9.0.0/24", "10.1.0.5"}
    floating_ip = asked(nr, lambda c: next(c.network.ips(floating_ip_address="203.0.113.211")))
    assert floating_ip.fixed_ip_address == "10.1.0.5"
    asked(nr, lambda c: (c.network.delete_ip(floating_ip), c.network.delete_port(floating_ip.port_id)))


WRONG_PASSWORD = "sed -i '/^\\[keystone_authtoken\\]/,/^\\[[^k]/s/^password *=.*/password = wrong/' /etc/cinder/cinder.conf"
NO_GROUP = (
    "sed -i 's/^target_helper *=.*/target_helper = iscsi/; s/^volume_driver *=.*/volume_driver ="
    " cinder.volume.drivers.lvm.LVMVolumeDriver/' /etc/cinder/cinder.conf && systemctl restart cinder-volume"
)


def measured(cloud: Any, image: str) -> list[float]:
    """Return Gnocchi's measures of an image's size. With `refresh`, Gnocchi does not wait for the next turn of gnocchi-metricd."""
    path = f"/v1/resource/image/{image}/metric/image.size/measures?refresh=true"
    answer = cloud.session.get(path, endpoint_filter={"service_type": "metric"}, raise_exc=False)
    assert answer.status_code in {200, 404}, answer.text
    return [value for _, _, value in answer.json()] if answer.ok else []


def test_what_is_measured_reaches_gnocchi(up: Report, nr: Nornir) -> None:
    """Glance reports the size of a new image to Ceilometer, and Gnocchi stores it. Images of other tests do not count."""
    image = asked(
        nr, lambda c: c.image.create_image(name="measured", disk_format="raw", container_format="bare", data=bytes(4321))
    )
    wait_for(lambda: 4321 in asked(nr, lambda c: measured(c, image.id)), 600, "the size of the image in Gnocchi")


def test_gnocchi_has_few_sacks(up: Report, lab: Lab) -> None:
    """gnocchi-metricd locks each sack in each turn. With Debian's 32768 sacks, it never rests."""
    assert enter(lab, "c1", "ls -d /var/lib/gnocchi/incoming*-* | wc -l").strip() == "128"


def test_why_there_are_no_volumes(up: Report, lab: Lab, nr: Nornir) -> None:
    """cinder.diagnose finds a wrong password of Cinder's user, and a `target_helper` that Cinder does not support.

    openstack.deploy corrects both.
    """
    assert well(diagnose().run(nr)).changed == ()
    enter(lab, "c1", f"{WRONG_PASSWORD} && systemctl restart cinder-api")
    renewed(nr)  # memcached keeps an older token for minutes
    report = diagnose().run(nr)
    said = str(report.stage("hosts"))
    assert not report.ok, report
    assert "c1: Keystone refuses Cinder's user, because the password in [keystone_authtoken]" in said
    enter(lab, "s1", NO_GROUP)
    said = str(diagnose().run(nr).stage("hosts"))
    assert "s1: Cinder does not support the target_helper 'iscsi'. Set target_helper to tgtadm" in said
    well(deploy().run(nr))
    renewed(nr)
    assert well(diagnose().run(nr)).changed == ()


# Neutron's agent creates a router some time after the API call. After a reboot the agents need long on a busy machine.
PING = r"""
end=$(($(date +%s) + 300))
until ip netns exec "qrouter-$1" ping -c 1 -W 1 "$2" >/dev/null 2>&1; do
    [ "$(date +%s)" -lt "$end" ] || { ip netns; ip netns exec "qrouter-$1" ip -br address; exit 1; }
    sleep 0.5
done
"""


def removal(nr: Nornir, **words: Any) -> Report:
    return Chain("trial", Stage("remove", [bind(delete_network, **words)], CLOUD)).run(nr)


def one(nr: Nornir, **words: Any) -> str:
    return removal(nr, **words).stage("remove").host("cloud1").error


def test_s3_refuses_what_swift_would_ignore(up: Report, lab: Lab, monkeypatch: pytest.MonkeyPatch) -> None:
    """A deployment adds the filters to a proxy that has S3 without them, as release 0.1.0 left it."""
    resolve_names(lab, monkeypatch)
    users = site(lab, EXTERNAL, interface="public")
    check_s3_refusals(users)
    for node in ROLES["storage"]:
        enter(lab, node, f"sed -i -E '/^pipeline/s/ ({S3_FILTER}|{S3_REPAIRS})//g' {PROXY_CONF}")
        enter(lab, node, f"rm -r /usr/lib/python3/dist-packages/{S3_PACKAGE}")
        enter(lab, node, "systemctl restart swift-proxy")
    well(deploy().run(site(lab, EXTERNAL)))
    check_s3_refusals(users)
    check_s3_promises(users)
    assert well(deploy_s3().run(users)).changed == ()


def test_apache_starts_after_an_update_of_the_dashboard(up: Report, lab: Lab, nr: Nornir) -> None:
    """dpkg-reconfigure runs the script that each update of the package runs."""
    enter(lab, "c1", "dpkg-reconfigure --frontend=noninteractive openstack-dashboard-apache")
    enter(lab, "c1", "systemctl restart apache2")
    assert enter(lab, "c1", LOGIN_PAGE, AUTHORITY) == "200"
    assert well(deploy().run(nr)).changed == ()


def test_clients_trust_the_ca_after_its_files_were_lost(up: Report, lab: Lab, nr: Nornir) -> None:
    enter(lab, "c1", f"cp {AUTHORITY} /root/ca.pem; rm -r {AUTHORITY.rpartition('/')[0]}")
    well(deploy().run(nr))
    assert enter(lab, "c1", LOGIN_PAGE, "/root/ca.pem") == "200"


def test_endpoints_of_every_service_are_put_right(up: Report, lab: Lab) -> None:
    """check_endpoints finds a port without a listener, the port of another service, and Keystone's old port 35357.

    With `fix` it corrects the URLs and keeps the endpoints' IDs.
    """
    nr = site(lab, EXTERNAL, interface="public")
    before = endpoints(nr)
    wrong = {
        ("glance", "internal"): f"https://{INTERNAL_NAME}:9293",
        ("placement", "internal"): f"https://{INTERNAL_NAME}:9696",
        ("keystone", "internal"): f"https://{INTERNAL_NAME}:35357/v3",
    }

    def spoil(c: Any) -> None:
        for key, url in wrong.items():
            c.identity.update_endpoint(before[key][0], url=url)

    asked(nr, spoil)
    seen = check_endpoints().run(nr)
    assert seen.exit_code == 1
    said = "\n".join(problem for each in seen.stages for problem in each.problems)
    assert f"placement internal https://{INTERNAL_NAME}:9696: the service there is network" in said
    well(check_endpoints(fix=True).run(nr))
    assert endpoints(nr) == before
    assert well(check_endpoints().run(nr)).changed == ()


# Set the deletion time of all deleted rows 100 days back, in every table.
LONG_AGO = """
mysql -N -e "SELECT CONCAT('UPDATE ', TABLE_SCHEMA, '.', TABLE_NAME, ' SET deleted_at = deleted_at - INTERVAL 100 DAY;')
FROM information_schema.COLUMNS WHERE TABLE_SCHEMA IN ('nova', 'cinder', 'glance') AND COLUMN_NAME = 'deleted_at'" | mysql
"""
# Count the rows of Nova's instances, Cinder's volumes and Glance's image properties that are only marked as deleted.
LEFT = """
mysql -N nova -e 'SELECT COALESCE(SUM(deleted <> 0), 0) + (SELECT COUNT(*) FROM shadow_instances) FROM instances'
mysql -N cinder -e 'SELECT COUNT(*) FROM volumes WHERE deleted <> 0'
mysql -N glance -e 'SELECT COUNT(*) FROM image_properties WHERE deleted <> 0'
"""


def test_deleted_rows_go_for_good(up: Report, nr: Nornir, lab: Lab) -> None:
    """maintenance.purge deletes old rows with the services' own commands, and keeps rows that were deleted recently.

    A dry run counts the rows. A run with a limit reports that rows remain. A last run changes nothing.
    """
    for number in (1, 2):
        asked(nr, compute_trials.booted(f"gone{number}"))
    asked(nr, compute_trials.deleted("gone1", "gone2"))
    asked(nr, maintenance_trials.made_and_deleted)
    assert well(purge().run(nr)).changed == ()
    before = [int(word) for word in enter(lab, "c1", LEFT).split()]
    assert before[0] >= 2
    assert all(before)
    enter(lab, "c1", LONG_AGO)
    plan = purge().run(nr, dry_run=True)
    assert plan.exit_code == 3, plan
    for table in ("nova.instances", "cinder.volumes", "glance.image_properties"):
        assert f"{table} " in plan.to_json()
    assert well(purge(days=3650).run(nr)).changed == ()
    assert [int(word) for word in enter(lab, "c1", LEFT).split()] == before
    some = well(purge(services=["nova"], rows=1, batches=1).run(nr))  # one batch has one instance with all dependent rows
    assert some.exit_code == 3
    assert "Rows remain. nova: " in some.to_json()
    well(purge().run(nr))
    assert enter(lab, "c1", LEFT).split() == ["0", "0", "0"]
    last = well(purge().run(nr))
    assert (last.changed, last.exit_code) == ((), 0)


def test_a_directorys_user_logs_in(up: Report, lab: Lab) -> None:
    """A user of an LDAP directory logs in to a Keystone domain through TLS."""
    people = {"ldap_domains": {"people": ldap_trials.directory(lab)}}
    ldap_trials.logs_in(lab, site(lab, {}, keystone=people, neutron={}))


def test_a_load_balancer_of_the_clouds_own(up: Report, lab: Lab) -> None:
    """deploy_load_balancers creates a load balancer of Octavia. Later runs keep its IDs and change its members in place."""

    def wanting(balancer: Mapping[str, object]) -> Nornir:
        wanted = {"projects": {"balanced": octavia_trials.PROJECT}}
        return site(lab, {}, neutron=wanted, octavia={"load_balancers": {"db": balancer}})

    nr = wanting(octavia_trials.WANTED)
    octavia_trials.outside(nr)
    octavia_trials.made(nr)
    octavia_trials.corrected(wanting({**octavia_trials.WANTED, "members": {"10.3.0.11": 5, "10.3.0.13": 1}}))


def test_an_unknown_physical_network_is_refused(up: Report, lab: Lab) -> None:
    """A provider network on a physical network that no agent maps is refused. Nothing is created."""
    nr = site(lab, {"public": PUBLIC, "second": {**SECOND, "physical_network": "physnet9"}})
    report = Chain("trial", Stage("network", [bind(provider_network, network="second")], CLOUD)).run(nr)
    error = report.stage("network").host("cloud1").error
    assert "No agent maps the physical network 'physnet9'" in error
    assert report.changed == ()
