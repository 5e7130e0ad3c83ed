"""The cloud of `scripts/demo --cloud`, with Galera, Ceph and virtual IPs. Each test continues where the last one ended."""

from __future__ import annotations

import re
import socket
import ssl
import struct
import time
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING, Any
from urllib.parse import urlsplit

import pytest
from keystoneauth1.identity.v3 import ApplicationCredential

import nornir_stack
from nornir_stack.lab.host_system import wait_for
from nornir_stack.lab.saves import Save
from nornir_stack.tasks import maintenance
from scripts.demo_cloud import FLOATING_IP, INVENTORY, SHELL_PORT, ask_instance
from tests.integration import saved_labs
from tests.integration.broken_units import FAULTS, break_and_repair, follow_advice, list_probe_resources
from tests.integration.cloud_lab import enter, last_writer_wins, well
from tests.integration.cluster_lab import measured
from tests.integration.demo_cloud import PUBLIC_NAME, Demo, apis_answer, new_demo, run_openstack
from tests.integration.pages import run_command
from tests.integration.shown_output import shown_blocks, unprinted_lines
from tests.unit.cli.clouds import init_cloud

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

pytestmark = [pytest.mark.cloud, pytest.mark.filterwarnings("ignore::PendingDeprecationWarning")]
CONTROLLER, PUBLIC_ADDRESS = "10.77.32.12", "10.77.32.20"
INTERNAL_NAME = "services.demo.internal"
# Options that say where a service itself listens, and the list of OVN's members.
OWN_ADDRESS = re.compile(
    r"(my_ip|bind_host|bind_ip|html5proxy_host|server_listen|server_proxyclient_address|ovn_[ns]b_connection) *="
)
OVN_REMOTE = f"ovs-vsctl set Open_vSwitch . external_ids:ovn-remote=ssl:{CONTROLLER}"
FOLDERS = "/etc/keystone /etc/glance /etc/placement /etc/nova /etc/neutron /etc/cinder /etc/swift/proxy-server.conf"


@pytest.fixture(scope="module")
def demo() -> Iterator[Demo]:
    with new_demo() as demo:
        yield demo


def read_shape(folder: Path) -> tuple[set[str], dict[str, object]]:
    """Return the roles of a cloud, and its settings. Those of real VMs, and the secrets, are left out."""
    inventory = nornir_stack.open(folder).inventory
    roles = {group.name for host in inventory.hosts.values() for group in host.groups} - {"hypervisor", "vm", "instance"}
    settings = inventory.defaults.data["openstack"]
    return roles, {key: settings[key] for key in settings.keys() - {"secret", "admin_password", "compute_driver"}}


def test_it_has_the_shape_that_users_get(demo: Demo, tmp_path: Path) -> None:
    init_cloud(tmp_path, "--memory", "16")
    assert read_shape(demo.home / INVENTORY) == read_shape(tmp_path / "inventory")


def test_the_demo(demo: Demo) -> None:
    """The first run ends with an instance that has booted from Ceph, and the second one changes nothing."""
    began = time.monotonic()
    first = demo.start()
    deployment = " ".join(re.findall(r"site.deploy_cloud: \d+ changed.*", first))
    measured(f"the demo of a cloud: {time.monotonic() - began:.0f} s. {deployment}")
    for block in shown_blocks()["tests/integration/stories/test_cloud.py"]:
        assert unprinted_lines(block, first.replace(f"{demo.home}/", "")) == []
    assert "/dev/vda / ext4" in ask_instance("cat /proc/mounts")
    assert "parent: images/" in enter(demo.lab, "host1", 'rbd info "vms/$(rbd ls vms | grep _disk$)"')
    assert "site.deploy_cloud: 0 changed" in demo.start()
    assert "0 changes pending" in demo.type("check site.deploy_cloud")
    with nornir_stack.open(demo.home / INVENTORY) as nr:
        well(maintenance.check_health().run(nr, dry_run=True))
    assert run_command(demo.home, f"lab ssh control1 -i {INVENTORY} uname -n") == "control1"
    for host in ("host1", "control1"):
        memory = "cat /proc/[0-9]*/smaps_rollup 2>/dev/null | awk '/^Pss:/ { sum += $2 } END { print int(sum / 1024) }'"
        measured(f"{host} uses {enter(demo.lab, host, memory).strip()} MiB")


def test_the_instance_wants_its_password(demo: Demo) -> None:
    """Each user of this machine reaches its port."""
    with socket.create_connection((FLOATING_IP, SHELL_PORT), 60) as shell, suppress(ConnectionResetError):
        shell.sendall(b"a guess\necho open; exit\n")
        assert shell.recv(100) == b""


def test_it_is_saved(demo: Demo) -> None:
    """The tests of test_demo_cloud.py start from this save."""
    saved_labs.delete_saves(demo.lab)
    began = time.monotonic()
    demo.type(f"lab save {saved_labs.SAVE}")
    size = Save(demo.lab.spec, saved_labs.SAVE).archive.stat().st_size
    measured(f"lab save: {time.monotonic() - began:.0f} s, {size >> 20} MiB")
    assert saved_labs.SAVE in demo.type("lab status")
    assert ask_instance("echo awake", timeout=60) == "awake"


def test_no_client_names_the_controller(demo: Demo) -> None:
    """The catalog, the settings of the services and Nova's cells name the virtual IPs, and so does the certificate."""
    endpoints = demo.ask(lambda c: {(each.interface, urlsplit(each.url).hostname) for each in c.identity.endpoints()})
    assert endpoints == {("public", PUBLIC_NAME), ("internal", INTERNAL_NAME), ("admin", INTERNAL_NAME)}
    search = f"grep -rhsE '^[a-z_0-9]+ *=.*({CONTROLLER}|control1[:/])' {FOLDERS} /etc/openstack-dashboard; true"
    for host in ("host1", "control1"):
        assert [line for line in enter(demo.lab, host, search).splitlines() if not OWN_ADDRESS.match(line)] == []
    cells = enter(demo.lab, "control1", "nova-manage cell_v2 list_cells")
    assert (INTERNAL_NAME in cells, CONTROLLER in cells) == (True, False)
    list_types = 'for vhost in / services; do rabbitmqctl -q --no-table-headers list_queues -p "$vhost" type </dev/null; done'
    assert set(enter(demo.lab, "control1", list_types).split()) == {"quorum"}

    trust = ssl.create_default_context(cafile=demo.home / INVENTORY / "access/ca.pem")
    for port in (443, 8443):
        with (
            socket.create_connection((PUBLIC_ADDRESS, port), 60) as plain,
            trust.wrap_socket(plain, server_hostname=PUBLIC_NAME) as tls,
        ):
            names = (tls.getpeercert() or {})["subjectAltName"]
        assert names == (("DNS", PUBLIC_NAME), ("IP Address", PUBLIC_ADDRESS))
    for port in (3306, 5000, 5672, 8774, 11211):
        with pytest.raises(OSError, match="No route to host"):
            socket.create_connection((PUBLIC_ADDRESS, port), 60)


def test_the_files_for_users_work(demo: Demo) -> None:
    """The command `openstack`, the dashboard, the console and Swift answer at the public name."""
    assert run_openstack(demo, "os server list --all -f value -c Name") == "hello\n"
    objects = "os container create c >&2; os object create c /etc/hostname --name o >&2; os object save c o --file -"
    assert run_openstack(demo, objects) == "host1\n"
    fetch = f'curl -sfL --cacert {demo.home / INVENTORY}/access/ca.pem "$1"'
    assert 'name="password"' in enter(demo.lab, "host1", fetch, f"https://{PUBLIC_NAME}/")
    assert "s3api" in enter(demo.lab, "host1", fetch, f"https://{PUBLIC_NAME}:8443/info")
    demo.type("check keystone.check_endpoints")
    demo.type("check nova.deploy_console")


def test_access_rules_work_on_all_apis(demo: Demo) -> None:
    """A credential that may only read cannot write, even if it sends its token as that of a service."""
    reads = {
        "compute": "/servers",
        "network": "/v2.0/networks",
        "image": "/v2/images",
        "volumev3": "/volumes",
        "object-store": "",
    }
    rules = [{"service": kind, "method": "GET", "path": "/**"} for kind in reads]

    def use(api: Any) -> None:
        made = api.identity.create_application_credential(api.current_user_id, name="reader", access_rules=rules)
        login = ApplicationCredential(
            f"https://{PUBLIC_NAME}/identity/v3", application_credential_id=made.id, application_credential_secret=made.secret
        )
        token = login.get_token(api.session)
        for kind, path in reads.items():
            url = api.session.get_endpoint(service_type=kind, interface="public").rstrip("/") + path
            request = partial(api.session.request, url, authenticated=False, raise_exc=False)
            assert request("GET", headers={"X-Auth-Token": token}).ok, kind
            for headers in ({"X-Auth-Token": token}, {"X-Auth-Token": token, "X-Service-Token": token}):
                assert request("POST", headers=headers, json={}).status_code in {401, 403}, kind
        api.identity.delete_application_credential(api.current_user_id, made)

    demo.ask(use)


def test_glance_refuses_qcow2_as_raw(demo: Demo) -> None:
    """Glance alone would accept it."""
    header = struct.pack(
        ">4sIQIIQIIQQIIQQQQII", b"QFI\xfb", 3, 0, 0, 16, 1 << 24, 0, 1, 3 << 16, 1 << 16, 1, 0, 0, 0, 0, 0, 4, 104
    )

    def upload(api: Any) -> tuple[int, str]:
        image = api.image.post("/images", json={"name": "wrong", "disk_format": "raw", "container_format": "bare"}).json()["id"]
        binary = {"Content-Type": "application/octet-stream"}
        answer = api.image.put(f"/images/{image}/file", data=header.ljust(1 << 20, b"\0"), headers=binary)
        status = api.image.get_image(image).status
        api.image.delete_image(image)
        return answer.status_code, status

    assert demo.ask(upload) == (415, "queued")


def test_the_database_suits_nova(demo: Demo) -> None:
    assert last_writer_wins(demo.lab, "control1")


@pytest.mark.parametrize(
    ("host", "unit", "fault"),
    [
        ("control1", "cinder-volume.service", "stopped"),
        ("control1", "swift-object.service", "stopped"),
        ("control1", "nova-api.service", "frozen"),
        ("control1", "rabbitmq-server.service", "frozen"),
        ("host1", "ceph-osd@0.service", "stopped"),
    ],
)
def test_the_status_names_a_broken_unit_and_its_repair(demo: Demo, host: str, unit: str, fault: str) -> None:
    """The campaign `cloud-units` does this for every unit."""
    if unit == "nova-api.service":
        enter(demo.lab, host, FAULTS[fault], unit)
        assert "The service is frozen" in demo.type("check maintenance.check_health", exit_code=1)
    break_and_repair(demo, host, unit, fault)


@pytest.mark.parametrize(
    ("host", "fault", "problem", "repair"),
    [
        ("control1", f"ip address delete {PUBLIC_ADDRESS}/32 dev lo", f"the virtual IP {PUBLIC_ADDRESS} is gone", ""),
        ("host1", "ip link set ex1 down", "ex1, the NIC of the floating IPs, is down", ""),
        ("host1", "ceph osd pause", "Run `ceph osd unpause`", "ceph osd unpause"),
        ("host1", f"{OVN_REMOTE}:6649", "ovn-controller has no connection", f"{OVN_REMOTE}:6642"),
        ("control1", "rabbitmqctl set_disk_free_limit 9000GB", "lacks disk", "rabbitmqctl set_disk_free_limit 50MB"),
        ("control1", "chmod u-w /srv/node/d1", "Swift cannot write to /srv/node/d1", "chmod u+w /srv/node/d1"),
    ],
)
def test_the_status_names_a_fault_although_all_units_run(demo: Demo, host: str, fault: str, problem: str, repair: str) -> None:
    enter(demo.lab, host, fault)
    status = demo.type("check site.status", exit_code=1)
    assert ("Cloud down" in status, problem in " ".join(status.split())) == (True, True), status
    if repair:
        enter(demo.lab, host, f"{repair} && sleep 3")  # OVN and RabbitMQ need a moment
        assert "The cloud works" in demo.type("check site.status")
    else:
        follow_advice(demo, status)
    socket.create_connection((PUBLIC_ADDRESS, 443), 10).close()
    assert ask_instance("echo awake", timeout=60) == "awake"


def test_the_status_fails_if_no_service_takes_work(demo: Demo) -> None:
    def switch(cloud: Any, verb: str) -> None:
        for api, binary in ((cloud.compute, "nova-compute"), (cloud.block_storage, "cinder-volume")):
            for service in [each for each in api.services() if each.binary == binary]:
                getattr(api, f"{verb}_service")(service)

    demo.ask(partial(switch, verb="disable"))
    try:
        status = demo.type("check site.status", exit_code=1)
    finally:
        demo.ask(partial(switch, verb="enable"))
    assert ("no new instances" in status, "no new volumes" in status) == (True, True), status


def test_no_placement_group_lags_after_the_repair_of_a_frozen_osd(demo: Demo) -> None:
    """Its leases for reads last 16 seconds."""
    enter(demo.lab, "host1", f"{FAULTS['frozen']} && sleep 20", "ceph-osd@0.service")
    demo.type("run site.repair_services")
    assert "laggy" not in enter(demo.lab, "host1", "sleep 6 && ceph pg stat")
    assert ask_instance("echo kept >/note && sync && cat /note", timeout=60) == "kept"


def test_the_probe_leaves_nothing(demo: Demo) -> None:
    assert "created and deleted an object, a volume and a port" in demo.type("run site.probe")
    assert list_probe_resources(demo) == []


def lists_resources(demo: Demo) -> bool:
    def read(cloud: Any) -> bool:
        list(cloud.block_storage.volumes())
        lists = (cloud.compute.servers(all_projects=True), cloud.image.images(), cloud.network.networks())
        return all(list(resources) for resources in lists)

    try:
        return bool(demo.ask(read))
    except nornir_stack.NornirStackError:
        return False


def test_a_load_goes_back(demo: Demo) -> None:
    """The object of an earlier test is gone, the instance runs, and a deployment finds nothing to change."""
    began = time.monotonic()
    demo.type(f"lab load {saved_labs.SAVE}")
    measured(f"lab load: {time.monotonic() - began:.0f} s")
    wait_for(lambda: lists_resources(demo), 600, "the APIs")
    measured(f"from lab load to the answers of the APIs: {time.monotonic() - began:.0f} s")
    wait_for(lambda: apis_answer(demo), 600, "all services")
    wait_for(lambda: ask_instance("echo booted") == "booted", 600, "the instance")
    saved_labs.wait_for_boot(demo.lab)
    assert run_openstack(demo, "os container list -f value") == ""
    assert "site.deploy_cloud: 0 changed" in demo.start()
