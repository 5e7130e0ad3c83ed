"""What a member does in a cloud, with real instances and real data. Each test continues where the last one ended."""

from __future__ import annotations

import hmac
import socket
import subprocess
import time
from functools import partial
from typing import TYPE_CHECKING, Any
from urllib.parse import urlsplit

import pytest

from nornir_stack.lab.host_system import wait_for
from nornir_stack.tasks import config, neutron, nova, openstack, site
from scripts.demo_cloud import ask_instance
from tests.integration.cloud_lab import enter, well
from tests.integration.cloud_site import ALICE
from tests.integration.tenant_cloud import HELLO, Cloud, capture, create_instance, deploy_cloud, wait_for_answer
from tests.unit.scripted import reasons

if TYPE_CHECKING:
    from collections.abc import Callable

    from nornir_stack.lab import Lab

pytestmark = [pytest.mark.cloud, pytest.mark.filterwarnings("ignore::PendingDeprecationWarning")]
BOOT_ID = "cat /proc/sys/kernel/random/boot_id"
LOGIN_PAGE = "https://demo.internal/horizon/auth/login/"


@pytest.fixture(scope="module")
def cloud(boot: Callable[..., Lab], tmp_path_factory: pytest.TempPathFactory) -> Cloud:
    return deploy_cloud(boot, tmp_path_factory.mktemp("cloud"))


def node_of(cloud: Cloud, instance: str) -> str:
    return str(cloud.login("admin")(lambda c: c.compute.find_server(instance, all_projects=True).compute_host))


def test_a_second_run_changes_nothing(cloud: Cloud) -> None:
    wait_for_answer(cloud.address(HELLO), "hostname", "hello")
    assert well(cloud.run(site.deploy_cloud())).changed == ()


def test_a_declared_option_stays(cloud: Cloud) -> None:
    """The deployment has another value for it."""
    declared = "controller: {data: {config: {files: {/etc/cinder/cinder.conf: {ceph: {max_over_subscription_ratio: '3.0'}}}}}}"
    cloud.edit("groups", "controller: {}", declared)
    assert well(cloud.run(config.apply())).changed
    assert well(cloud.run(site.deploy_cloud())).changed == ()
    assert "= 3.0" in enter(cloud.lab, "control1", "grep ^max_over_subscription_ratio /etc/cinder/cinder.conf")


def test_an_edited_password_is_refused(cloud: Cloud) -> None:
    """The member can still log in."""
    (cloud.folder / "alice").write_text("the-next-word-of-alice")
    try:
        assert "The password of alice has changed in the inventory" in reasons(cloud.run(neutron.deploy_projects()))
    finally:
        (cloud.folder / "alice").write_text(ALICE)
    assert cloud.login("alice")(lambda c: c.current_user_id)
    assert well(cloud.run(neutron.deploy_projects())).changed == ()


def test_user_data_names_and_a_forwarded_port(cloud: Cloud) -> None:
    """The instance has no config drive and no floating IP of its own."""

    def create(api: Any) -> str:
        server = create_instance(api, "web", user_data="echo from the user data >/note")
        (port,) = api.network.ports(device_id=server.id)
        public = api.network.create_ip(floating_network_id=api.network.find_network("public").id)
        inside = {"internal_port_id": port.id, "internal_ip_address": port.fixed_ips[0]["ip_address"], "internal_port": 23}
        api.network.create_floating_ip_port_forwarding(public, external_port=23, protocol="tcp", **inside)
        assert not server.has_config_drive
        return str(public.floating_ip_address)

    address = cloud.login("alice")(create)
    wait_for_answer(address, "cat /note", "from the user data")
    assert ask_instance("cat /etc/resolv.conf", address=address) == f"nameserver {cloud.address(1)}"
    wait_for_answer(address, "echo 'hostname; exit' | nc hello 23", "hello")


def test_an_instance_on_the_provider_network(cloud: Cloud) -> None:
    """It runs on the node that is not a network node."""
    admin = cloud.login("admin")
    (service,) = admin(lambda c: list(c.compute.services(host="host1", binary="nova-compute")))
    admin(lambda c: c.compute.disable_service(service))
    server = cloud.login("alice")(lambda c: create_instance(c, "outside", "public"))
    admin(lambda c: c.compute.enable_service(service))
    assert node_of(cloud, "outside") == "host2"
    wait_for_answer(server.addresses["public"][0]["addr"], "hostname", "outside")
    cloud.login("alice")(lambda c: c.delete_server("outside", wait=True))


def test_a_volume_is_restored_from_its_backup(cloud: Cloud) -> None:
    """The instance reads the old data, and sees the new size of an extended volume."""
    alice, hello = cloud.login("alice"), cloud.address(HELLO)

    def attach(api: Any, volume: Any) -> None:
        api.compute.create_volume_attachment(api.compute.find_server("hello"), volume)
        api.block_storage.wait_for_status(api.block_storage.get_volume(volume), "in-use", wait=300)

    volume = alice(lambda c: c.create_volume(1, name="data", timeout=300))
    alice(lambda c: attach(c, volume))
    wait_for_answer(hello, "[ -b /dev/vdb ] && echo first | dd of=/dev/vdb conv=fsync && echo written", "written")
    backup = alice(lambda c: c.block_storage.create_backup(volume_id=volume.id, force=True))
    alice(lambda c: c.block_storage.wait_for_status(backup, "available", failures=["error"], wait=600))
    wait_for_answer(hello, "echo second | dd of=/dev/vdb conv=fsync && echo written", "written")

    restored = alice(lambda c: c.create_volume(1, name="restored", timeout=300))
    alice(lambda c: c.block_storage.restore_backup(backup, restored.id))
    alice(lambda c: c.block_storage.wait_for_status(c.block_storage.get_volume(restored), "available", wait=600))
    alice(lambda c: attach(c, restored))
    wait_for_answer(hello, "head -qn 1 /dev/vdb /dev/vdc", "second\nfirst")
    extend = {"json": {"os-extend": {"new_size": 2}}, "microversion": "3.42", "raise_exc": True}
    alice(lambda c: c.block_storage.post(f"/volumes/{volume.id}/action", **extend))
    wait_for_answer(hello, "blockdev --getsize64 /dev/vdb", str(2 << 30))


def test_a_snapshot_passes_the_check_of_the_space(cloud: Cloud) -> None:
    """The scheduler would refuse it if it could not evaluate the function of the pool."""
    alice = cloud.login("alice")

    def take_snapshot(api: Any) -> str:
        snapshot = api.block_storage.create_snapshot(volume_id=api.block_storage.find_volume("data").id, force=True)
        wait_for(lambda: api.block_storage.get_snapshot(snapshot).status != "creating", 120, "the snapshot")
        status = str(api.block_storage.get_snapshot(snapshot).status)
        api.block_storage.delete_snapshot(snapshot)
        api.block_storage.wait_for_delete(snapshot)
        return status

    assert alice(take_snapshot) == "available"
    (pool,) = cloud.login("admin")(lambda c: list(c.block_storage.backend_pools()))
    assert "free_capacity_gb" in pool.capabilities["filter_function"]


def test_cinder_does_not_wait_for_nova_for_good(cloud: Cloud) -> None:
    """Cinder asks Nova before it refuses to detach a volume. Nova may be waiting for Cinder at that moment."""

    def detach(api: Any) -> None:
        volume = api.block_storage.find_volume("data")
        assert not api.block_storage.post(f"/volumes/{volume.id}/action", json={"os-detach": {}}, timeout=90).ok
        assert api.block_storage.get_volume(volume.id).status == "in-use"

    enter(cloud.lab, "control1", "systemctl kill --signal=STOP nova-api")
    try:
        cloud.login("alice")(detach)
    finally:
        enter(cloud.lab, "control1", "systemctl kill --signal=CONT nova-api")


def test_a_volume_from_a_plain_image_becomes_an_image(cloud: Cloud) -> None:
    """The image has no properties, as after an upload in the dashboard. The client keeps its connection while it polls."""
    file = cloud.folder / "plain.qcow2"
    subprocess.run(["qemu-img", "create", "-q", "-f", "qcow2", file, "1M"], check=True)

    def use(api: Any) -> None:
        plain = api.image.post("/images", json={"name": "plain", "disk_format": "qcow2", "container_format": "bare"}).json()
        binary = {"Content-Type": "application/octet-stream"}
        answer = api.image.put(f"/images/{plain['id']}/file", data=file.read_bytes(), headers=binary, raise_exc=True)
        assert "timeout=5," not in answer.headers["Keep-Alive"]
        volume = api.create_volume(1, image=plain["id"], timeout=300)
        upload = {"os-volume_upload_image": {"image_name": "uploaded", "disk_format": "qcow2"}}
        api.block_storage.post(f"/volumes/{volume.id}/action", json=upload, raise_exc=True)
        api.image.wait_for_status(api.image.find_image("uploaded"), "active", interval=5, wait=300)
        api.block_storage.wait_for_status(api.block_storage.get_volume(volume), "available", wait=300)
        api.delete_volume(volume.id)

    cloud.login("alice")(use)


def test_a_drain_keeps_instances_running(cloud: Cloud) -> None:
    """A firewall between the nodes is found first. Then the instance moves with its memory and its volumes."""
    hello, source = cloud.address(HELLO), node_of(cloud, "hello")
    target = "host1" if source == "host2" else "host2"
    boot = ask_instance(BOOT_ID, address=hello)
    for ports in ("8022", "49152:49215"):
        rule = f"INPUT -p tcp --dport {ports} -j DROP"
        enter(cloud.lab, target, f"iptables -I {rule}")
        refused = cloud.run(nova.drain_node(node=source))
        enter(cloud.lab, target, f"iptables -D {rule}")
        assert f"{source} cannot migrate running instances to {target}" in reasons(refused)
        assert refused.changed == ()
    well(cloud.run(nova.drain_node(node=source)))
    assert node_of(cloud, "hello") == target
    wait_for_answer(hello, f"{BOOT_ID}; head -n 1 /dev/vdb", f"{boot}\nsecond")


def resize(cloud: Cloud, flavor: str) -> int:
    """Resize the instance `hello`, and return its memory in KiB."""
    hello = cloud.address(HELLO)
    wait_for_answer(hello, f"echo {flavor} >/kept; sync; echo written", "written")

    def request(api: Any) -> None:
        server = api.compute.find_server("hello")
        api.compute.resize_server(server, api.compute.find_flavor(flavor))
        api.compute.wait_for_server(api.compute.get_server(server), "VERIFY_RESIZE", wait=400)
        api.compute.confirm_server_resize(server)
        api.compute.wait_for_server(api.compute.get_server(server), wait=120)

    cloud.login("alice")(request)
    wait_for_answer(hello, "cat /kept", flavor)
    return int(ask_instance("grep MemTotal /proc/meminfo", address=hello).split()[1])


def test_resize_on_one_node_and_between_nodes(cloud: Cloud) -> None:
    """After the drain, only one node takes instances. A stopped instance leaves its node cold."""
    first = node_of(cloud, "hello")
    second = "host1" if first == "host2" else "host2"
    larger = resize(cloud, "larger")
    assert node_of(cloud, "hello") == first
    well(cloud.run(nova.add_node(node=second)))
    cloud.login("admin")(lambda c: c.compute.disable_service(*c.compute.services(host=first, binary="nova-compute")))
    assert larger - resize(cloud, "tiny") > 60 << 10
    assert node_of(cloud, "hello") == second

    alice = cloud.login("alice")
    alice(lambda c: c.compute.stop_server(c.compute.find_server("web")))
    alice(lambda c: c.compute.wait_for_server(c.compute.find_server("web"), "SHUTOFF", wait=300))
    well(cloud.run(nova.drain_node(node=first)))
    assert node_of(cloud, "web") == second
    cloud.login("admin")(lambda c: c.compute.enable_service(*c.compute.services(host=first, binary="nova-compute")))


def test_objects(cloud: Cloud) -> None:
    """Versions, a temporary URL, a quota, an object above Apache's limit, and an expired object that leaves its container."""

    def use(api: Any) -> None:
        swift = api.object_store
        assert "container_sync" not in api.session.get("https://demo.internal:8443/info").json()
        swift.put("/short")
        swift.put("/short/lived", data=b"x", headers={"X-Delete-After": "1"})
        swift.put("/kept", headers={"X-Versions-Enabled": "true", "X-Container-Meta-Temp-URL-Key": "key"})
        first, _ = (swift.put("/kept/one", data=text).headers["X-Object-Version-Id"] for text in (b"first", b"second"))
        assert swift.get(f"/kept/one?version-id={first}").content == b"first"

        url, expires = f"{swift.get_endpoint()}/kept/one", int(time.time()) + 600
        signature = hmac.new(b"key", f"GET\n{expires}\n{urlsplit(url).path}".encode(), "sha256").hexdigest()
        temporary = f"{url}?temp_url_sig={signature}&temp_url_expires={expires}"
        assert api.session.get(temporary, authenticated=False).content == b"second"

        swift.put("/small", headers={"X-Container-Meta-Quota-Bytes": "3"})
        assert swift.put("/small/one", data=b"more than three").status_code == 413
        swift.put("/large")
        with (cloud.folder / "large").open("w+b") as file:
            file.truncate((1 << 30) + 1)
            assert swift.put("/large/one", data=file).status_code == 201
        swift.delete("/large/one")
        wait_for(lambda: swift.delete("/short").status_code == 204, 700, "the end of the expired object")

    cloud.login("alice")(use)


def test_downloads_from_the_dashboard_keep_their_names(cloud: Cloud) -> None:
    """A browser takes the name from the URL if the header has none."""
    headers = {"plain.txt": 'attachment; filename="plain.txt"', "Grüße aus Köln.txt": "attachment", "報告.txt": "attachment"}

    def download(api: Any) -> None:
        request = partial(api.session.request, authenticated=False, redirect=False, headers={"Referer": LOGIN_PAGE})
        token = request(LOGIN_PAGE, "GET").cookies["csrftoken"]
        form = {"username": "alice", "password": ALICE, "domain": "Default", "region": "default", "csrfmiddlewaretoken": token}
        assert request(LOGIN_PAGE, "POST", data=form).status_code == 302
        api.object_store.put("/letters")
        for name, header in headers.items():
            api.object_store.put(f"/letters/{name}", data=b"text")
            answer = request(f"https://demo.internal/horizon/api/swift/containers/letters/object/{name}", "GET")
            assert (answer.content, answer.headers["Content-Disposition"]) == (b"text", header)

    cloud.login("alice")(download)


def test_tempests_smoke_tests_pass_and_leave_nothing(cloud: Cloud) -> None:
    """No password and no token passes between the controller and the other hosts in clear text."""

    def list_resources(api: Any) -> set[str]:
        lists = (api.identity.projects, api.identity.users, api.network.ports, api.compute.flavors, api.image.images)
        return {resource.id for list_all in lists for resource in list_all()}

    with pytest.raises(socket.gaierror):
        socket.getaddrinfo("demo.internal", 443)
    before = cloud.login("admin")(list_resources)
    with capture(cloud, "control1", "host0") as readable:
        assert ", 0 failed" in well(cloud.run(openstack.verify())).answer
    assert readable == {}
    assert cloud.login("admin")(list_resources) == before
