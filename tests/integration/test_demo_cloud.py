"""Living with the cloud of `scripts/demo --cloud`. Each test continues where the last one ended."""

from __future__ import annotations

import json
import subprocess
import time
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest

import nornir_stack
from nornir_stack.lab.host_system import wait_for
from nornir_stack.tasks import maintenance
from scripts.demo_cloud import FLOATING_IP, INVENTORY, ask_instance
from tests.integration import busy_neighbour, ldap_trials, saved_labs, security_updates
from tests.integration.cloud_lab import enter, well
from tests.integration.cluster_lab import measured
from tests.integration.demo_cloud import PUBLIC_NAME, Demo, apis_answer, new_demo, run_openstack

if TYPE_CHECKING:
    from collections.abc import Iterator

pytestmark = [pytest.mark.cloud, pytest.mark.filterwarnings("ignore::PendingDeprecationWarning")]
FAILED, WARNED = 1, 3  # exit codes


@pytest.fixture(scope="module")
def demo() -> Iterator[Demo]:
    with new_demo() as demo:
        saved_labs.start(demo.lab)
        saved_labs.wait_for_boot(demo.lab)
        demo.start()
        saved_labs.save(demo.lab)
        yield demo


def find_instance(cloud: Any) -> Any:
    return cloud.compute.find_server("hello")


def as_owner(cloud: Any) -> Any:
    """Return a connection of admin in the project of the instance."""
    auth = cloud.session.auth
    cloud.session.auth = type(auth)(
        auth.auth_url,
        username="admin",
        password=Path("~/.local/state/nornir-stack/lab/stack/secrets/admin").expanduser().read_text("ascii").strip(),
        user_domain_name="Default",
        project_name="main",
        project_domain_name="Default",
    )
    return cloud


def test_an_instance_writes_to_a_volume(demo: Demo) -> None:
    """Ceph has the bytes, and so has a backup in Swift. Cinder refuses a volume for which Ceph has no room."""

    def attach(cloud: Any) -> Any:
        volume = as_owner(cloud).create_volume(5, name="data", timeout=300)
        cloud.compute.create_volume_attachment(find_instance(cloud), volume)
        return cloud.block_storage.wait_for_status(volume, "in-use", wait=300)

    volume = demo.ask(attach)
    wait_for(lambda: ask_instance("ls /dev/vdb") == "/dev/vdb", 120, "the volume in the instance")
    assert (
        ask_instance("echo on the volume | dd of=/dev/vdb conv=fsync && echo on the disk >/kept && sync && echo done") == "done"
    )
    assert enter(demo.lab, "host1", f"rbd export volumes/volume-{volume.id} - 2>/dev/null | head -n 1") == "on the volume\n"

    def create_large(cloud: Any) -> str:
        large = cloud.block_storage.create_volume(size=5)
        wait_for(lambda: cloud.block_storage.get_volume(large).status != "creating", 120, "a decision of Cinder")
        return str(cloud.block_storage.get_volume(large).status)

    assert demo.ask(create_large) == "error"

    def back_up(cloud: Any) -> Any:
        backup = cloud.block_storage.create_backup(volume_id=cloud.create_volume(1, timeout=300).id)
        return cloud.block_storage.wait_for_status(backup, "available", wait=600)

    assert demo.ask(back_up).object_count > 0


def test_a_member_cannot_read_a_private_image(demo: Demo) -> None:
    """The member knows where the image lies in Ceph, and gives that location to an own image. Snapshots still work."""
    script = """
    echo private data >private && os image create --private --file private private -f value -c id
    os project create other >&2; os user create --password other-password other >&2; os role add --project other --user other member
    """
    private = run_openstack(demo, script).strip()
    location = demo.ask(lambda c: c.image.get(f"/images/{private}").json()["direct_url"])

    def steal(cloud: Any) -> list[int]:
        auth = cloud.session.auth
        domains = {"user_domain_name": "Default", "project_domain_name": "Default"}
        cloud.session.auth = type(auth)(
            auth.auth_url, username="other", password="other-password", project_name="other", **domains
        )
        own = cloud.image.post("/images", json={"name": "own", "disk_format": "raw", "container_format": "bare"}).json()["id"]
        change = [{"op": "add", "path": "/locations/-", "value": {"url": location, "metadata": {}}}]
        headers = {"Content-Type": "application/openstack-images-v2.1-json-patch"}
        answers = [
            cloud.image.patch(f"/images/{own}", json=change, headers=headers),
            cloud.image.post(f"/images/{own}/locations", json={"url": location}),
            cloud.image.get(f"/images/{private}/file"),
            cloud.image.get(f"/images/{own}/file"),
        ]
        return [answer.status_code for answer in answers]

    assert demo.ask(steal) == [403, 403, 404, 204]
    snapshot = demo.ask(lambda c: as_owner(c).compute.create_server_image(find_instance(c), "snapshot").id)
    wait_for(lambda: demo.ask(lambda c: c.image.get_image(snapshot).status) == "active", 300, "the snapshot")


def test_a_busy_client_does_not_hold_up_others(demo: Demo) -> None:
    """Another client passes its logins. Horizon's form counts for the browser, and guesses do not lock admin out."""
    alone = min(busy_neighbour.time_quiet_login(demo) for _ in range(4))
    busy, waiting = busy_neighbour.log_in_next_to_twenty(demo)
    guesses = busy_neighbour.time_guesses(demo, 4)
    measured(f"a login takes {alone:.2f} s alone, and {busy:.2f} s next to twenty. Four guesses take {guesses:.1f} s")
    assert waiting >= 10

    password = busy_neighbour.admin_password(demo)
    assert busy_neighbour.log_in_here(demo, password) == 201
    _, home, _ = busy_neighbour.log_in_to_horizon(demo, password).splitlines()
    assert home.startswith(f"200 https://{PUBLIC_NAME}/horizon/")
    assert "/auth/login/" not in home
    busy_neighbour.log_in_to_horizon(demo, "a guess")
    assert "10.77.32.11 " in busy_neighbour.list_refused(demo)


def test_a_qcow2_image_becomes_raw(demo: Demo) -> None:
    """Otherwise each instance would get a full copy."""
    subprocess.run(["qemu-img", "create", "-q", "-f", "qcow2", "disk.qcow2", "64M"], check=True)
    hosts = demo.home / INVENTORY / "hosts.yaml"
    hosts.write_text(
        hosts.read_text().replace("      images:\n", f"      images:\n        other: {{file: {demo.home}/disk.qcow2}}\n")
    )
    demo.type("run nova.deploy_instances")
    assert demo.ask(lambda c: c.image.find_image("other").disk_format) == "raw"
    assert " 0 changed" in demo.type("run nova.deploy_instances")


def test_load_balancers_and_telemetry(demo: Demo) -> None:
    """Both can be added later. A client reaches the instance through Octavia, and Gnocchi gets the instance from Ceilometer."""
    defaults, hosts = demo.home / INVENTORY / "defaults.yaml", demo.home / INVENTORY / "hosts.yaml"
    defaults.write_text(
        defaults.read_text().replace("    workers:", "    balancer_driver: ovn\n    telemetry: true\n    workers:")
    )
    balancer = "{project: main, port: 23, algorithm: SOURCE_IP_PORT, floating_ip_network: public, members: {10.1.0.11: 1}}"
    hosts.write_text(f"{hosts.read_text()}    octavia:\n      load_balancers:\n        shell: {balancer}\n")
    demo.type("run site.deploy_cloud")
    demo.type("run octavia.deploy_load_balancers")
    (address,) = demo.ask(lambda c: {each.floating_ip_address for each in c.network.ips()}) - {FLOATING_IP}
    wait_for(lambda: ask_instance("echo balanced", address=address) == "balanced", 120, "an answer through the load balancer")

    def list_measured(cloud: Any) -> list[str]:
        gnocchi = {"service_type": "metric", "interface": "internal"}
        return [each["display_name"] for each in cloud.session.get("/v1/resource/instance", endpoint_filter=gnocchi).json()]

    wait_for(lambda: demo.ask(list_measured) == ["hello"], 400, "the instance in Gnocchi")


def test_a_user_of_a_directory_logs_in(demo: Demo) -> None:
    """With her password in LDAP, she gets a token at the public name. It ends when the directory disables her."""
    hosts = demo.home / INVENTORY / "hosts.yaml"
    hosts.write_text(f"ldap1: {{hostname: 10.77.32.13, data: {{lab: {{image: directory}}}}}}\n{hosts.read_text()}")
    demo.type("lab up")
    people = ldap_trials.directory(demo.lab, "ldap1", "control1")
    (demo.home / "reader").write_text(ldap_trials.READER)
    (demo.home / "reader").chmod(0o600)
    settings = ", ".join(f"{key}: '{people[key]}'" for key in ("url", "suffix", "user", "ca"))
    domain = f"{{{settings}, password: !secret 'file:~/reader'}}"
    hosts.write_text(f"{hosts.read_text()}    keystone:\n      ldap_domains:\n        people: {domain}\n")
    demo.type("run keystone.deploy_ldap")

    run_openstack(demo, "os role add --user erika --user-domain people --project main member")
    erika = f"--os-username erika --os-user-domain-name people --os-password {ldap_trials.ERIKA} --os-project-name main"
    assert run_openstack(demo, f"openstack {erika} server list -f value -c Name") == "hello\n"

    token = {"X-Subject-Token": run_openstack(demo, f"openstack {erika} token issue -f value -c id").strip()}

    def validate(cloud: Any) -> int:
        return int(cloud.identity.get("/auth/tokens", headers=dict(token)).status_code)

    assert demo.ask(validate) == 200
    ldap_trials.disable_erika(demo.lab, "ldap1", "control1")
    wait_for(lambda: demo.ask(validate) == 404, 240, "the end of her token")


def test_a_new_public_name(demo: Demo) -> None:
    """The catalog and the certificate follow, so the new files for users work. The run also starts stopped services."""
    run_openstack(demo, "os container create c; os object create c /etc/hostname --name o")
    hosts = demo.home / INVENTORY / "hosts.yaml"
    hosts.write_text(hosts.read_text().replace(f"public: {{name: {PUBLIC_NAME}", "public: {name: cloud.example.test"))
    enter(demo.lab, "control1", "systemctl stop haproxy-openstack rabbitmq-server")
    assert "https://cloud.example.test:8443" in demo.type("run site.deploy_cloud")
    assert run_openstack(demo, "os server list --all -f value -c Name; os object list c -f value") == "hello\no\n"


def test_maintenance(demo: Demo) -> None:
    """The controller is patched although its Galera member is alone. After a shutdown, all services start again."""
    security_updates.make(demo.lab, "control1")
    with nornir_stack.open(demo.home / INVENTORY) as nr:
        assert well(maintenance.patch(nodes=["control1"]).run(nr)).answer == "Patched control1."
    demo.type("run maintenance.shutdown")
    demo.type("run maintenance.startup")
    wait_for(lambda: apis_answer(demo), 600, "the APIs")


def test_all_returns_after_a_silent_power_cut(demo: Demo) -> None:
    lab, began = demo.lab, time.monotonic()
    lab.disconnect("host1", "control1")
    lab.kill("host1", "control1")
    lab.start("host1", "control1")
    wait_for(
        lambda: ask_instance("cat /kept; head -n 1 /dev/vdb") == "on the disk\non the volume", 900, "the data of the instance"
    )
    wait_for(lambda: apis_answer(demo), 600, "the APIs")
    measured(f"from the power cut to the instance and the APIs: {time.monotonic() - began:.0f} s")
    assert " 0 changed" in demo.type("run site.deploy_cloud")


def test_an_instance_fills_ceph(demo: Demo) -> None:
    """The schedule warns while the instance still writes. When Ceph is full, the advised command thaws the instance."""
    lab = demo.lab
    assert demo.type("schedule run status") == ""
    # As snapshots would, this takes space that Cinder and Nova have promised.
    enter(
        lab, "host1", "rbd create vms/filler --size 20G && rbd bench vms/filler --io-type write --io-size 4M --io-total 13700M"
    )
    write = "yes | head -c 16777216 >/dev/block16; i={}; while [ $i -lt {} ]; do"
    write += " dd if=/dev/block16 of=/dev/vdb bs=16M seek=$i conv=fsync || exit; i=$((i + 1)); done; echo written"
    assert ask_instance(write.format(1, 50), timeout=600) == "written"
    wait_for(lambda: "instances that write freeze" in demo.type("schedule run status"), 120, "a warning")

    ask_instance(f"({write.format(50, 300)}) >/dev/result 2>&1 </dev/null & echo $! >/dev/writer")
    wait_for(lambda: "OSD_FULL" in enter(lab, "host1", "ceph health detail"), 900, "a full Ceph")
    ask_instance("kill $(cat /dev/writer)")
    assert ask_instance("echo frozen >/probe; sync; echo thawed") == ""
    message = demo.type("schedule run status", FAILED)
    assert message.startswith("Storage down: Ceph is full")
    assert "run ceph.unfreeze" in message

    demo.type("run ceph.unfreeze", WARNED)
    assert ask_instance("sync; echo thawed", timeout=300) == "thawed"
    enter(lab, "host1", "rbd rm --no-progress vms/filler")
    # The manager counts the space seconds later. The health does not tell: above 80 %, Ceph no longer says NEARFULL.
    wait_for(
        lambda: json.loads(enter(lab, "host1", "ceph osd df -f json"))["nodes"][0]["utilization"] < 70, 120, "room in Ceph"
    )
    demo.type("run ceph.deploy")
    assert demo.type("schedule run status").startswith("Outage over")
