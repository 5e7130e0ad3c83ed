"""Back up a cloud that is in use, lose its hosts, and restore it. Each test continues where the last one ended."""

from __future__ import annotations

import json
import os
import re
import shutil
import time
from functools import partial
from importlib import import_module
from typing import TYPE_CHECKING, Any

import pytest

from nornir_stack.lab.host_system import wait_for
from nornir_stack.tasks import maintenance, octavia, site, swift
from nornir_stack.tasks.keys.master_secret import RECORD
from nornir_stack.tasks.openstack.services.common_options import AUTHORITY
from nornir_stack.tasks.site.backups.disks import save_disks
from nornir_stack.tasks.storage.backups.last_backup import LAST_BACKUP
from scripts.demo_cloud import ask_instance
from tests.integration.backup_lab import S3_KEY, start_s3_server
from tests.integration.cloud_lab import ADMIN, address, enter, well
from tests.integration.cloud_site import MASTER
from tests.integration.cluster_lab import measured
from tests.integration.released import Release
from tests.integration.tenant_cloud import (
    HELLO,
    Cloud,
    can_log_in,
    create_instance,
    deploy_cloud,
    password,
    prepare_containers,
    wait_for_answer,
)
from tests.unit.scripted import reasons

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Mapping
    from pathlib import Path

    from nornir.core.task import Task

    from nornir_stack import Result
    from nornir_stack.lab import Lab
    from nornir_stack.tasks.site.backups.catalog import Identity

pytestmark = [pytest.mark.cloud, pytest.mark.filterwarnings("ignore::PendingDeprecationWarning")]
HOSTS = ("host1", "control1", "host2")
STORE = "/var/backups/cloud/demo"
IN_VAULT = "{host: vault, projects: [main]}"
BALANCER = "{project: main, port: 23, algorithm: SOURCE_IP_PORT, floating_ip_network: public, members: {10.1.0.11: 1}}"
BOOT_ID = "cat /proc/sys/kernel/random/boot_id"
AS_ADMIN = (
    "export OS_AUTH_URL=https://services.demo.internal:5000/v3 OS_INTERFACE=internal OS_USERNAME=admin OS_PROJECT_NAME=admin"
    f" OS_USER_DOMAIN_NAME=Default OS_PROJECT_DOMAIN_NAME=Default OS_CACERT={AUTHORITY} OS_PASSWORD={ADMIN}"
)
OWN_OPTION = "max_page_size = 777"
LIST_ACCESS = (
    "ls -d /etc/nornir-stack/backup /var/backups/*/etc/nornir-stack/backup /var/cache/nornir-stack/restic 2>/dev/null || :"
)
SAVE_KEYS = """mkdir /root/keys && cd /root/keys && cp /var/lib/ceph/mon/ceph-host1/keyring mon. || exit
for name in mgr.host1 client.admin client.glance client.nova client.cinder; do ceph auth get $name >$name || exit; done"""
TRY_KEYS = """cd /root/keys; for name in *; do
    if ceph --connect-timeout=60 --name=$name --keyring=$name fsid >/dev/null 2>/root/refusal; then echo $name
    else grep -q 'permission denied' /root/refusal || exit; fi
done"""


def create_cloud(boot: Callable[..., Lab], folder: Path) -> Cloud:
    cloud = deploy_cloud(boot, folder, "vault")
    cloud.edit("hosts", "host2:", f"vault: {{hostname: {address(cloud.lab, 'vault')}}}\n\nhost2:")
    cloud.edit("hosts", "    neutron:", f"    octavia:\n      load_balancers:\n        shell: {BALANCER}\n    neutron:")
    cloud.edit("defaults", "    workers:", "    balancer_driver: ovn\n    workers:")
    well(cloud.run(site.deploy_cloud()))
    well(cloud.run(octavia.deploy_load_balancers()))
    return cloud


@pytest.fixture(scope="module")
def cloud(boot: Callable[..., Lab], tmp_path_factory: pytest.TempPathFactory) -> Cloud:
    return create_cloud(boot, tmp_path_factory.mktemp("cloud"))


def list_ids(cloud: Cloud) -> list[str]:
    def read(api: Any) -> list[str]:
        lists = [api.identity.users(), api.identity.projects(), api.network.networks(), api.network.ips(), api.image.images()]
        lists += [api.compute.servers(all_projects=True), api.block_storage.volumes(all_projects=True)]
        return sorted(resource.id for resources in lists for resource in resources)

    return list(cloud.login("admin")(read))


def list_labels(cloud: Cloud) -> list[str]:
    return sorted(set(re.findall(r"\d{8}T\d{6}Z", well(cloud.run(site.list_backups())).to_json())))


def store_size(cloud: Cloud) -> int:
    return int(enter(cloud.lab, "vault", f"du -sk {STORE}").split()[0])


def write(cloud: Cloud, text: str) -> None:
    """Write to the disk of the instance and to its volume."""
    line = f"[ -b /dev/vdb ] && echo {text} | dd of=/dev/vdb conv=fsync && echo {text} >/kept && sync && echo written"
    wait_for_answer(cloud.address(HELLO), line, "written")


def lose(cloud: Cloud, *hosts: str) -> None:
    cloud.lab.reset(*hosts)
    prepare_containers(cloud.lab, *hosts)


def migrate(cloud: Cloud, name: str, host: str) -> None:
    admin = cloud.login("admin")

    def has_arrived(api: Any) -> bool:
        server = api.compute.find_server(name, all_projects=True)
        return (server.compute_host, server.status, server.task_state) == (host, "ACTIVE", None)

    if not admin(has_arrived):
        admin(lambda c: c.compute.live_migrate_server(c.compute.find_server(name, all_projects=True), block_migration="auto"))
        wait_for(lambda: admin(has_arrived), 300, f"{name} on {host}")


def wait_for_status(api: Any, server: Any, status: str) -> None:
    def has_status() -> bool:
        now = api.compute.get_server(server.id)
        return (now.status, now.task_state) == (status, None)

    wait_for(has_status, 300, f"{server.name} to be {status}")


def attach_volume(api: Any, server: Any, volume: Any) -> None:
    api.compute.create_volume_attachment(server, volume=volume.id)
    api.block_storage.wait_for_status(api.block_storage.get_volume(volume.id), "in-use", wait=300)


def detach_volume(api: Any, server: Any, volume: Any) -> None:
    api.compute.delete_volume_attachment(server, volume.id)
    api.block_storage.wait_for_status(api.block_storage.get_volume(volume.id), "available", wait=300)


def health(cloud: Cloud) -> str:
    return cloud.run(maintenance.check_health(), dry_run=True).to_json()


def test_people_use_the_cloud(cloud: Cloud) -> None:
    """Alice has a volume with a snapshot, a running and a stopped instance, and an object. The operator has set an option by hand."""

    def attach(api: Any) -> None:
        attach_volume(api, api.compute.find_server("hello"), api.create_volume(1, name="data", timeout=300))

    def use(api: Any) -> None:
        api.create_volume_snapshot(api.block_storage.find_volume("data").id, name="early", force=True, timeout=300)
        api.object_store.put("/letters")
        api.object_store.put("/letters/one", data=b"dear diary", headers={"X-Object-Meta-Mood": "calm"})
        create_instance(api, "mover")
        spare = create_instance(api, "spare")
        api.compute.stop_server(spare)
        api.compute.wait_for_server(spare, "SHUTOFF", wait=300)

    wait_for_answer(cloud.address(HELLO), "hostname", "hello")
    migrate(cloud, "hello", "host2")  # it has the last turn. Only a node with instances asks whether the others are down
    cloud.login("alice")(attach)
    write(cloud, "early")
    cloud.login("alice")(use)
    write(cloud, "saved")
    cloud.login("admin")(lambda c: c.create_volume(1, name="scratch", timeout=300))
    enter(cloud.lab, "control1", f"sed -i '/^\\[DEFAULT\\]/a {OWN_OPTION}' /etc/keystone/keystone.conf")
    (cloud.folder / "ids.json").write_text(json.dumps(list_ids(cloud)))


def test_a_backup_on_the_machine_is_a_warning(cloud: Cloud) -> None:
    assert "The cloud has no backup yet" in health(cloud)
    assert cloud.run(site.backup(), dry_run=True).exit_code == 3
    assert enter(cloud.lab, "host1", "ls /var/backups/cloud 2>/dev/null; command -v restic || :") == ""
    report = well(cloud.run(site.backup()))
    assert enter(cloud.lab, "host2", f"{LIST_ACCESS}; command -v restic || :") == ""
    assert (report.exit_code, f"host1:{STORE} is lost with the machine" in health(cloud)) == (3, True)


def test_a_store_that_has_vanished_is_not_created_again(cloud: Cloud) -> None:
    enter(cloud.lab, "host1", f"mv {STORE} /root/store")
    assert "had backups, but is empty now" in reasons(cloud.run(site.backup()))


@pytest.mark.skipif(not shutil.which("micromamba"), reason="the S3 server comes from conda-forge, by micromamba")
def test_a_bucket(cloud: Cloud) -> None:
    url = start_s3_server(cloud.lab, "vault", cloud.folder / "conda")
    (cloud.folder / "s3").touch(0o600)
    (cloud.folder / "s3").write_text(S3_KEY)
    bucket = f"{{url: '{url}', name: backups, access_key: backups, secret_key: !secret 'file:{cloud.folder}/s3'}}"
    setting = f"    site_backup: {{bucket: {bucket}}}\n"
    cloud.edit("hosts", "    neutron:", f"{setting}    neutron:")
    report = cloud.run(site.backup())
    assert (report.exit_code, "can delete versions" in report.to_json(), S3_KEY in report.to_json()) == (3, True, False)
    well(cloud.run(site.verify_backups()))
    cloud.edit("hosts", setting, "")
    enter(cloud.lab, "vault", "systemctl stop s3")


def test_a_backup_on_another_host(cloud: Cloud, tmp_path: Path) -> None:
    """It is encrypted, the second one is small, and the key of the cloud opens nothing else there.

    The released commit makes the first one, which a later test restores on empty hosts.
    """
    cloud.edit("hosts", "    neutron:", f"    site_backup: {IN_VAULT}\n    neutron:")
    for host in HOSTS:  # the records as that commit leaves them
        enter(cloud.lab, host, f"rm -f {LAST_BACKUP}; [ ! -e {RECORD} ] || sed -i '/^format 1$/d' {RECORD}")
    Release(tmp_path / "release").run(cloud.folder, "site.backup")
    assert enter(cloud.lab, "host2", LIST_ACCESS) != ""
    sizes = [store_size(cloud)]
    report = cloud.run(site.backup())
    assert report.exit_code == 0
    sizes.append(store_size(cloud))
    measured(f"site.backup: {report.duration:.0f} s, {sizes[-1]} KiB in the store. {report.answer}")
    assert sizes[1] - sizes[0] < sizes[0] / 3
    assert enter(cloud.lab, "vault", f"grep -rla -e 'dear diary' -e {MASTER} -e keystone {STORE} || :") == ""
    read_a_file = "ssh -F /etc/nornir-stack/backup/ssh_config store cat /etc/passwd </dev/null | grep -ac root: || :"
    assert enter(cloud.lab, "control1", read_a_file) == "0\n"
    assert enter(cloud.lab, "host2", LIST_ACCESS) == ""
    assert enter(cloud.lab, "vault", f"find {STORE} -type f ! -user root") == ""
    assert "nornir-stack-backup" not in enter(cloud.lab, "host1", "rbd ls -l vms; rbd ls -l volumes; rbd ls -l images")
    assert "site.backup" not in health(cloud)
    assert well(cloud.run(site.list_backups())).changed == ()


def test_users_delete_while_a_backup_runs(cloud: Cloud, monkeypatch: pytest.MonkeyPatch) -> None:
    """An instance, a volume and an image go between their snapshots and their transfer. Ceph keeps nothing of them.

    Another instance is rebuilt meanwhile, and gets a new disk.
    """
    list_disks = "for pool in vms volumes images; do rbd ls -l $pool | cut -d ' ' -f 1; rbd trash ls $pool; done"
    before = enter(cloud.lab, "host1", list_disks)
    alice = cloud.login("alice")
    mover = alice(lambda c: c.compute.find_server("mover"))
    read_disk_id = f"rbd info vms/{mover.id}_disk | grep block_name_prefix"
    old_disk = enter(cloud.lab, "host1", read_disk_id)
    alice(lambda c: create_instance(c, "brief"))
    alice(lambda c: c.create_volume(1, name="brief", timeout=300))
    alice(lambda c: c.create_image("brief", data=bytes(1 << 20), disk_format="raw", container_format="bare", wait=True))

    def delete(api: Any) -> None:
        api.delete_image("brief", wait=True)
        api.delete_volume("brief", timeout=300)
        api.delete_server("brief", wait=True, timeout=300)
        api.compute.rebuild_server(mover, image=mover.image.id)
        wait_for_status(api, mover, "ACTIVE")

    def delete_and_save(task: Task, *, disks: Mapping[str, str], identity: Identity) -> Result[None]:
        alice(delete)
        return save_disks(task, disks=disks, identity=identity)

    monkeypatch.setattr(import_module("nornir_stack.tasks.site.backup"), "save_disks", delete_and_save)
    assert cloud.run(site.backup()).exit_code == 0
    assert enter(cloud.lab, "host1", list_disks) == before
    assert enter(cloud.lab, "host1", read_disk_id) != old_disk
    monkeypatch.undo()
    assert cloud.run(site.backup()).exit_code == 0  # the databases of that backup still have the three


def test_the_drill_finds_a_damaged_store(cloud: Cloud) -> None:
    well(cloud.run(site.verify_backups()))
    pack = max((cloud.lab.container("vault").root / STORE[1:] / "data").glob("*/*"), key=os.path.getsize)
    content = pack.read_bytes()
    pack.write_bytes(content[:100] + bytes(10) + content[110:])
    report = cloud.run(site.verify_backups())
    pack.write_bytes(content)
    assert (report.exit_code, "move the store aside" in reasons(report)) == (1, True)
    assert enter(cloud.lab, "host1", "ls /var/lib/nornir-stack/failed-store-check")
    well(cloud.run(site.verify_backups()))


def test_a_living_cloud_is_not_overwritten(cloud: Cloud) -> None:
    report = cloud.run(site.restore())
    assert ("a restore never overwrites a cloud" in reasons(report), report.changed) == (True, ())


def assert_cloud_serves(cloud: Cloud, data: str, later: Iterable[str] = ()) -> None:
    """Alice logs in with her old password, and finds all that she had. `later` are the IDs of what she has created since."""
    alice = cloud.login("alice")
    assert set(list_ids(cloud)) - set(later) == set(json.loads((cloud.folder / "ids.json").read_text()))
    wait_for_answer(cloud.address(HELLO), "cat /kept; head -n 1 /dev/vdb", f"{data}\n{data}")
    wait_for_answer(cloud.address(HELLO), "wget -qO- 169.254.169.254/latest/meta-data/hostname | cut -c 1-5", "hello")
    letter = alice(lambda c: c.object_store.get("/letters/one"))
    assert (letter.content, letter.headers["X-Object-Meta-Mood"]) == (b"dear diary", "calm")
    assert alice(lambda c: c.object_store.get("/letters").text) == "one\n"
    (balanced,) = alice(lambda c: {ip.floating_ip_address for ip in c.network.ips()}) - {cloud.address(HELLO)}
    wait_for(lambda: ask_instance("echo balanced", address=balanced) == "balanced", 120, "an answer of the load balancer")
    assert OWN_OPTION in enter(cloud.lab, "control1", "cat /etc/keystone/keystone.conf")


@pytest.fixture(scope="module")
def later() -> dict[str, str]:
    """Return what the next tests note for each other: IDs by name, and the boot IDs of guests."""
    return {}


def ask_neighbour(cloud: Cloud, name: str, line: str) -> str:
    """Run a line in an instance without a floating IP."""
    ask = partial(ask_instance, f"echo '{line}; exit' | nc {name} 23", address=cloud.address(HELLO))
    wait_for(lambda: bool(ask()), 300, f"an answer of {name}")
    return ask()


def list_addresses(port: Any) -> str:
    return " ".join(sorted(ip["ip_address"] for ip in port.fixed_ips))


def test_people_go_on_after_the_last_backup(cloud: Cloud, later: dict[str, str]) -> None:
    """Alice creates, deletes, resizes, starts and stops instances, and hands a volume over. The operator moves an instance."""

    def prepare(api: Any) -> None:
        handed = api.create_volume(1, name="handed", timeout=300)
        later.update(handed=handed.id, gone=api.create_volume_snapshot(handed.id, name="gone", timeout=300).id)
        later["doomed"] = create_instance(api, "doomed").id
        attach_volume(api, api.compute.find_server("mover"), handed)
        later["dual"] = api.network.create_network(name="dual").id
        api.network.create_subnet(network_id=later["dual"], cidr="10.8.0.0/24", ip_version=4)
        api.network.create_subnet(network_id=later["dual"], cidr="fd08::/64", ip_version=6, ipv6_address_mode="slaac")
        later["port"] = api.network.create_port(network_id=later["dual"], name="second").id

    def change_instances(api: Any) -> None:
        mover = api.compute.find_server("mover")
        young = create_instance(api, "young")
        later["dual_port"] = api.compute.create_server_interface(young, net_id=later["dual"]).port_id
        later["dual_addresses"] = list_addresses(api.network.get_port(later["dual_port"]))
        network = api.network.create_network(name="young")
        api.network.create_subnet(network_id=network.id, cidr="10.9.0.0/24", ip_version=4)
        api.compute.create_server_interface(young, net_id=network.id)
        api.delete_server("doomed", wait=True, timeout=300)
        api.compute.start_server(api.compute.find_server("spare"))
        detach_volume(api, mover, api.block_storage.get_volume(later["handed"]))
        api.compute.resize_server(mover, api.compute.find_flavor("larger").id)
        wait_for_status(api, mover, "VERIFY_RESIZE")
        api.compute.confirm_server_resize(mover)
        wait_for_status(api, mover, "ACTIVE")
        api.compute.create_server_interface(mover, port_id=later["port"])
        api.compute.stop_server(mover)
        later["young"] = young.id

    def change_volumes(api: Any) -> None:
        young, handed = api.compute.get_server(later["young"]), api.block_storage.get_volume(later["handed"])
        api.delete_volume_snapshot(later["gone"], wait=True, timeout=300)
        api.block_storage.extend_volume(handed, 2)
        wait_for(lambda: api.block_storage.get_volume(handed.id).size == 2, 300, "the larger volume")
        later["late"] = api.create_volume_snapshot(handed.id, name="late", timeout=300).id
        attach_volume(api, young, handed)
        fresh = api.create_volume(1, name="fresh", timeout=300)
        attach_volume(api, young, fresh)
        later.update(fresh=fresh.id, unused=api.create_volume(1, name="unused", timeout=300).id)
        later["image"] = api.create_image(
            "young", data=bytes(1 << 20), disk_format="raw", container_format="bare", wait=True
        ).id

    alice, admin = cloud.login("alice"), cloud.login("admin")
    alice(prepare)
    well(cloud.run(site.backup()))
    write(cloud, "later")
    alice(change_instances)
    alice(change_volumes)
    admin(lambda c: c.delete_volume("scratch", timeout=300))
    migrate(cloud, "hello", "host1")
    alice(lambda c: wait_for_status(c, c.compute.find_server("mover"), "SHUTOFF"))
    later["boot_of_young"] = ask_neighbour(cloud, "young", BOOT_ID)
    later["boot_of_hello"] = ask_instance(BOOT_ID, address=cloud.address(HELLO))


def test_a_lost_controller_comes_back(cloud: Cloud, later: dict[str, str]) -> None:
    """The guests run on, and keep what they wrote after the backup. The younger one has its network without a reboot."""
    lose(cloud, "control1")
    assert "but not on host1 and host2. Run site.restore." in reasons(cloud.run(site.deploy_cloud()))
    report = well(cloud.run(site.restore()))
    measured(f"site.restore of the controller: {report.duration:.0f} s")
    later["warnings"] = "\n".join(warning for stage in report.stages for warning in stage.warnings)
    assert_cloud_serves(cloud, "later", later.values())
    assert ask_instance(BOOT_ID, address=cloud.address(HELLO)) == later["boot_of_hello"]
    assert ask_neighbour(cloud, "young", BOOT_ID) == later["boot_of_young"]


def test_the_nics_keep_their_order(cloud: Cloud, later: dict[str, str]) -> None:
    """A hard reboot builds the guest from Nova's copy of the ports."""
    query = f"SELECT network_info FROM nova.instance_info_caches WHERE instance_uuid = '{later['young']}'"  # noqa: S608  a UUID
    ports = [nic["id"] for nic in json.loads(enter(cloud.lab, "control1", 'mariadb -N --raw -e "$1"', query))]
    assert ports[1:] == [later["dual_port"]]


def test_ports_that_were_attached_after_the_backup(cloud: Cloud, later: dict[str, str]) -> None:
    """One is on a stopped instance, and the other has an address from SLAAC. Nova can detach both."""
    alice = cloud.login("alice")
    mover = alice(lambda c: c.compute.find_server("mover"))

    def list_attached(api: Any) -> dict[str, Any]:
        return {
            port.device_id: port
            for port in api.network.ports(network_id=later["dual"])
            if port.device_owner.startswith("compute:")
        }

    ports = alice(list_attached)
    for server, port in ports.items():
        alice(lambda c, server=server, port=port: c.compute.delete_server_interface(port.id, server=server))
    wait_for(lambda: not alice(list_attached), 300, "the end of the detachments")
    alice(lambda c: c.network.delete_port(later["port"]))
    alice(lambda c: c.network.delete_network(later["dual"]))

    assert {server: port.id for server, port in ports.items()} == {mover.id: later["port"], later["young"]: later["dual_port"]}
    assert (list_addresses(ports[later["young"]]), "fd08:" in later["dual_addresses"]) == (later["dual_addresses"], True)


def test_the_younger_instance_has_the_name_of_its_guest(cloud: Cloud, later: dict[str, str]) -> None:
    young = cloud.login("admin")(lambda c: c.compute.get_server(later["young"]))
    assert enter(cloud.lab, young.compute_host, f"virsh domname {young.id}").strip() == young.instance_name


def test_the_databases_agree_with_what_has_survived(cloud: Cloud, later: dict[str, str]) -> None:
    """Placement counts each instance on its node, and a new instance gets neither the name nor the address of the younger one."""
    alice, admin = cloud.login("alice"), cloud.login("admin")
    servers = {server.name: server for server in admin(lambda c: list(c.compute.servers(all_projects=True)))}
    states = {name: server.status for name, server in servers.items()}
    assert states == {"hello": "ACTIVE", "young": "ACTIVE", "spare": "ACTIVE", "mover": "SHUTOFF", "doomed": "SHUTOFF"}
    assert (servers["hello"].compute_host, servers["mover"].flavor.ram) == ("host1", 256)
    nodes = {provider.id: provider.name for provider in admin(lambda c: list(c.placement.resource_providers()))}
    for server in servers.values():
        allocations = admin(lambda c, uuid=server.id: c.placement.get(f"/allocations/{uuid}").json()["allocations"])
        memory = {nodes[uuid]: allocation["resources"]["MEMORY_MB"] for uuid, allocation in allocations.items()}
        assert memory == {server.hypervisor_hostname: server.flavor.ram}

    for name, size in {"handed": 2, "fresh": 1}.items():
        volume = alice(lambda c, uuid=later[name]: c.block_storage.get_volume(uuid))
        holders = [attachment["server_id"] for attachment in volume.attachments]
        assert (volume.status, volume.size, holders) == ("in-use", size, [later["young"]])
    assert servers["mover"].attached_volumes == []
    assert alice(lambda c: [port.status for port in c.network.ports(device_id=later["young"])]) == ["ACTIVE"]
    assert alice(lambda c: c.block_storage.get_snapshot(later["late"])).status == "available"
    newcomer = alice(lambda c: create_instance(c, "newcomer"))
    assert newcomer.addresses["main"][0]["addr"] != servers["young"].addresses["main"][0]["addr"]
    alice(lambda c: c.delete_server("newcomer", wait=True, timeout=300))


def test_each_advised_command_works(cloud: Cloud, later: dict[str, str]) -> None:
    """The commands that keep something come first. Nova can then start, change and delete the younger instance like any other."""
    alice = cloud.login("alice")
    commands = re.findall("`([^`]+)`", later["warnings"].replace("NETWORK", "main"))

    def follow(*words: str) -> None:
        for word in words:
            matches = [command for command in commands if word in command]
            assert matches, word
            for command in matches:
                enter(cloud.lab, "host1" if command.startswith("rbd") else "control1", f"{AS_ADMIN}; cd /root && {command}")
                commands.remove(command)

    follow("rbd export", "server start", "server add network", "server reboot", "transfer request")
    young = alice(lambda c: c.compute.get_server(later["young"]))
    alice(lambda c: wait_for_status(c, young, "ACTIVE"))
    assert ask_neighbour(cloud, "doomed", "hostname") == "doomed"
    assert enter(cloud.lab, "host1", f"rbd status volumes/volume-{later['handed']}").count("watcher=") == 1
    assert ask_neighbour(cloud, young.addresses["main"][0]["addr"], "echo /dev/vd?") == "/dev/vda /dev/vdb /dev/vdc"
    alice(lambda c: detach_volume(c, young, c.block_storage.get_volume(later["fresh"])))
    offers = "openstack volume transfer request"  # a volume with an open one cannot be deleted
    enter(
        cloud.lab,
        "control1",
        f"{AS_ADMIN}; {offers} delete $({offers} list -f value -c ID)",
    )
    follow("rbd remove", "snapshot delete", "volume delete", "server delete")
    assert commands == []

    def list_remains() -> list[str]:
        listing = enter(cloud.lab, "host1", "for pool in vms volumes images; do rbd ls -l $pool; done") + str(list_ids(cloud))
        return [name for name in ("young", "doomed", "unused", "image", "gone") if later[name] in listing]

    wait_for(lambda: not list_remains(), 300, "the end of the deletions")
    alice(lambda c: c.block_storage.wait_for_status(c.block_storage.get_volume(later["handed"]), "available", wait=300))

    # The next tests find the cloud as it was.
    for name in ("handed", "fresh"):
        alice(lambda c, uuid=later[name]: c.block_storage.delete_volume(uuid, cascade=True))
    command_instance(cloud, "spare", "stop", "SHUTOFF")
    command_instance(cloud, "mover", "start", "ACTIVE")
    migrate(cloud, "hello", "host2")


def command_instance(cloud: Cloud, name: str, action: str, status: str, *arguments: str) -> None:
    """Let Alice send an action such as `start` to an instance, and wait for its result."""
    alice = cloud.login("alice")
    server = alice(lambda c: c.compute.find_server(name))
    alice(lambda c: getattr(c.compute, f"{action}_server")(server, *arguments))
    alice(lambda c: wait_for_status(c, server, status))


def test_instances_rest_with_their_volumes(cloud: Cloud) -> None:
    """One is stopped, one is shelved, and one is suspended. They stay so while the secret changes."""

    def attach(api: Any) -> None:
        for name in ("spare", "mover"):
            volume = api.create_volume(1, snapshot_id=api.block_storage.find_snapshot("early").id, timeout=300)
            api.compute.create_volume_attachment(api.compute.find_server(name), volume)
            api.block_storage.wait_for_status(api.block_storage.get_volume(volume), "in-use", wait=300)

    cloud.login("alice")(lambda c: create_instance(c, "sleeper"))
    cloud.login("alice")(attach)
    command_instance(cloud, "mover", "shelve", "SHELVED_OFFLOADED")
    command_instance(cloud, "sleeper", "suspend", "SUSPENDED")
    enter(cloud.lab, "host1", SAVE_KEYS)


def test_a_new_secret(cloud: Cloud) -> None:
    """The first run fails halfway. Afterwards the old passwords, tokens and CA are useless, and all data can be read."""
    alice, hello = cloud.login("alice"), cloud.address(HELLO)
    alice(lambda c: c.object_store.put("/kept") and c.object_store.put("/kept/one", data=b"from before"))
    user, project = alice(lambda c: (c.current_user_id, c.current_project_id))
    credential = alice(lambda c: c.identity.post(f"/users/{user}/credentials/OS-EC2", json={"tenant_id": project}))
    old_password, old_authority = password(cloud, "keystone nova"), (cloud.folder / "access/ca.pem").read_text()
    boot, old_token = ask_instance(BOOT_ID, address=hello), alice(lambda c: c.session.get_token())

    read_database_ca = "cat /etc/nornir-stack/https/database-ca.pem"
    old_database_ca = enter(cloud.lab, "control1", read_database_ca)

    began = time.monotonic()
    enter(cloud.lab, "control1", "echo '# by hand' >>/etc/nova/nova.conf")  # so the host keeps a copy of the file
    enter(cloud.lab, "control1", "systemctl mask --runtime nova-scheduler")
    assert not cloud.run(site.change_secret()).ok
    enter(cloud.lab, "control1", "systemctl unmask --runtime nova-scheduler")
    new_password = password(cloud, "keystone nova")
    read_time = "tail -n 1 /etc/nornir-stack/cloud-secret-time"
    assert int(enter(cloud.lab, "control1", read_time)) == 0  # galera.restore trusts no backup of this time
    interrupted = time.time()
    well(cloud.run(site.change_secret()))
    assert int(enter(cloud.lab, "control1", read_time)) > interrupted
    measured(f"a new secret, in two runs: {time.monotonic() - began:.0f} s")

    copies = enter(cloud.lab, "control1", "cat /var/lib/nornir-stack/replaced/etc/nova/nova.conf.*")
    assert ("# by hand" in copies, "REMOVED-OLD-PASSWORD" in copies, old_password in copies) == (True, True, False)
    assert [can_log_in(cloud, "nova", secret) for secret in (old_password, new_password)] == [False, True]
    assert (cloud.folder / "access/ca.pem").read_text() != old_authority
    assert old_database_ca not in enter(cloud.lab, "control1", read_database_ca)
    alice = cloud.login("alice")
    assert (
        cloud.login("admin")(lambda c: c.identity.head("/auth/tokens", headers={"X-Subject-Token": old_token})).status_code
        == 404
    )
    enter(cloud.lab, "control1", "systemctl restart memcached")  # as five minutes later
    well(cloud.run(swift.deploy_s3(), dry_run=True))
    assert alice(lambda c: c.object_store.get("/kept/one").content) == b"from before"
    stored = alice(lambda c: c.identity.get(f"/users/{user}/credentials/OS-EC2").json()["credentials"])
    assert credential.json()["credential"]["secret"] in [each["secret"] for each in stored]
    wait_for_answer(hello, f"echo later >/disk; sync; {BOOT_ID}", boot)
    alice(lambda c: create_instance(c, "later"))
    wait_for_answer(hello, "echo 'hostname; exit' | nc later 23", "later")  # it has its name from the metadata service
    report = well(cloud.run(site.deploy_cloud()))
    assert (report.changed, report.exit_code) == ((), 3)
    assert set(re.findall(r"(\w+) \([0-9a-f-]{36}\)", report.to_json())) >= {"hello", "sleeper"}
    assert enter(cloud.lab, "host1", TRY_KEYS).split() == ["client.cinder", "client.nova"]


def test_old_users_of_ceph_are_revoked_when_unused(cloud: Cloud) -> None:
    """A live migration renews only the user of volumes. Afterwards the instances that have rested start, and all have their data."""
    hello, read = cloud.address(HELLO), "cat /kept; head -n 1 /dev/vdb"
    write(cloud, "before")
    migrate(cloud, "hello", "host1")
    write(cloud, "migrated")
    command_instance(cloud, "sleeper", "resume", "ACTIVE")
    command_instance(cloud, "sleeper", "reboot", "ACTIVE", "HARD")
    command_instance(cloud, "hello", "reboot", "ACTIVE", "HARD")
    wait_for_answer(hello, read, "migrated\nmigrated")

    assert well(cloud.run(site.deploy_cloud())).exit_code == 0
    assert enter(cloud.lab, "host1", TRY_KEYS) == ""

    command_instance(cloud, "spare", "rescue", "RESCUE")  # its end uses the definition from before the change
    command_instance(cloud, "spare", "unrescue", "ACTIVE")
    command_instance(cloud, "spare", "stop", "SHUTOFF")
    command_instance(cloud, "spare", "start", "ACTIVE")
    command_instance(cloud, "mover", "unshelve", "ACTIVE")
    migrate(cloud, "hello", "host2")
    write(cloud, "revoked")
    command_instance(cloud, "hello", "reboot", "ACTIVE", "HARD")
    wait_for_answer(hello, read, "revoked\nrevoked")
    for name in ("spare", "mover"):  # by address, because Nova clears the name of a port when it shelves an instance
        server = cloud.login("alice")(lambda c, name=name: c.compute.find_server(name))
        wait_for_answer(hello, f"echo 'head -n 1 /dev/vdb; exit' | nc {server.addresses['main'][0]['addr']} 23", "early")


def test_backups_under_both_secrets_can_be_read(cloud: Cloud) -> None:
    before = list_labels(cloud)
    well(cloud.run(site.backup()))
    assert before[0] in list_labels(cloud)
    well(cloud.run(site.verify_backups()))


def test_all_comes_back_on_empty_hosts(cloud: Cloud) -> None:
    """The backup is older than the secret. The volume of a project that the inventory leaves out is reported as lost."""
    first = list_labels(cloud)[0]
    lose(cloud, *HOSTS)
    began = time.monotonic()
    report = well(cloud.run(site.restore(backup=first)))
    assert_cloud_serves(cloud, "saved")
    measured(f"site.restore on empty hosts: {report.duration:.0f} s, all serves after {time.monotonic() - began:.0f} s")
    assert report.to_json().count("Not restored") == 1
    assert "Not restored: the volume scratch of admin" in report.to_json()
    assert enter(cloud.lab, "host2", f"test -s /var/backups/before-restore/etc/nova/nova.conf && {{ {LIST_ACCESS}; }}") == ""


def test_the_restored_cloud_is_a_whole_cloud(cloud: Cloud) -> None:
    """The stopped instance starts, the snapshot has its old data, and the image gives a new instance."""

    def use(api: Any) -> None:
        spare = api.compute.find_server("spare")
        assert api.compute.get_server(spare).status == "SHUTOFF"
        api.compute.start_server(spare)
        api.compute.wait_for_server(spare, wait=300)
        early = api.create_volume(1, snapshot_id=api.block_storage.find_snapshot("early").id, timeout=300)
        api.compute.create_volume_attachment(api.compute.find_server("hello"), early)
        create_instance(api, "new")

    cloud.login("alice")(use)
    wait_for_answer(cloud.address(HELLO), "head -n 1 /dev/vdc", "early")
    for name in ("spare", "new"):
        wait_for_answer(cloud.address(HELLO), f"echo 'hostname; exit' | nc {name} 23", name)
    assert well(cloud.run(site.deploy_cloud())).changed == ()
    assert "a restore never overwrites a cloud" in reasons(cloud.run(site.restore()))


def test_a_compute_node_comes_back_without_access_to_the_store(cloud: Cloud) -> None:
    """This release has saved its files, as archives."""
    enter(cloud.lab, "host2", "echo by hand >/etc/nova/note && chown nova: /etc/nova/note")
    describe = "cat /etc/nova/note /var/lib/nova/compute_id && stat -c '%U:%G %a' /etc/nova/note /var/lib/nova/compute_id"
    before = enter(cloud.lab, "host2", describe)
    well(cloud.run(site.backup()))
    lose(cloud, *HOSTS)
    well(cloud.run(site.restore()))
    assert enter(cloud.lab, "host2", describe) == before
    assert enter(cloud.lab, "host2", f"{LIST_ACCESS}; command -v restic || :") == ""
    wait_for_answer(cloud.address(HELLO), "head -n 1 /dev/vdc", "early")
