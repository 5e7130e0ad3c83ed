"""The promises of SECURITY.md, on a cloud with real instances. Each test continues where the last one ended.

test_site_deploy_cloud_one_machine.py scans a machine, and test_site_deploy_cloud_members.py captures the traffic of Tempest.
"""

from __future__ import annotations

import re
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta
from typing import TYPE_CHECKING, Any
from uuid import uuid4

import pytest

from nornir_stack import Chain, Stage, hosts
from nornir_stack.tasks import maintenance, neutron, nova, openstack, site
from nornir_stack.tasks.keys import certificate_authority as authority
from nornir_stack.tasks.openstack.proxies.https import https_site
from nornir_stack.tasks.openstack.services.common_options import AUTHORITY
from scripts.demo_cloud import ask_instance
from tests.integration.cloud_lab import ADMIN, address, enter, well
from tests.integration.cloud_site import ALICE
from tests.integration.maintenance_trials import LOGIN
from tests.integration.tenant_cloud import Cloud, can_log_in, capture, deploy_cloud, password, wait_for_answer
from tests.integration.test_site_deploy_cloud_members import HELLO, node_of
from tests.unit.scripted import reasons

if TYPE_CHECKING:
    from collections.abc import Callable

    from nornir_stack.lab import Lab

pytestmark = [pytest.mark.cloud, pytest.mark.filterwarnings("ignore::PendingDeprecationWarning")]
INTERNAL_ADDRESS, PUBLIC_ADDRESS = 10, 20
AS_CHASSIS = (
    "ovn-sbctl --timeout=20 -p /etc/nornir-stack/ovn/host.pem -c /etc/nornir-stack/ovn/host.pem -C /etc/nornir-stack/ovn/ca.pem"
)
LIST_ROLES = 'for _ in $(seq 10); do curl -fsS -H "X-Auth-Token: $1" https://services.demo.internal:5000/v3/roles || exit; done'
PAGE_NEXT_TO_TWENTY = r"""cd /root; export CURL_CA_BUNDLE=$1; : >pages
page() { curl -s -o /dev/null -b "$1.jar" -w "$1 %{http_code}\n" https://demo.internal/horizon/project/instances/ >>pages; }
for _ in $(seq 20); do page alice & done
until [ -s pages ]; do sleep 0.1; done
page admin; wait; cat pages
"""
DATABASE_LOGIN = (
    'MYSQL_PWD="$1" mariadb --no-defaults -h services.demo.internal -u nova "$2" --skip-ssl-verify-server-cert -e "DO 1"'
)


@pytest.fixture(scope="module")
def cloud(boot: Callable[..., Lab], tmp_path_factory: pytest.TempPathFactory) -> Cloud:
    return deploy_cloud(boot, tmp_path_factory.mktemp("cloud"))


def test_an_instance_reaches_only_https(cloud: Cloud) -> None:
    """Its floating IP is in the network of the hosts."""
    wait_for_answer(cloud.address(HELLO), "hostname", "hello")
    assert_only_https(cloud, cloud.address(HELLO))


def test_a_later_instance_reaches_only_https(cloud: Cloud) -> None:
    """Its floating IP is outside of the pool, and was not declared at the deployment."""
    later = cloud.address(HELLO - 1)
    entry = f"        later: {{project: main, image: tiny, flavor: tiny, floating_ip_network: public, floating_ip: {later}}}\n"
    cloud.edit("hosts", "        hello: ", f"{entry}        hello: ")
    well(cloud.run(nova.deploy_instances()))
    assert well(cloud.run(nova.deploy_instances())).changed == ()
    wait_for_answer(later, "hostname", "later")
    assert_only_https(cloud, later)

    cloud.edit("hosts", entry, "")
    token = re.findall(r"confirm=(\w+)", reasons(cloud.run(nova.delete_instances())))[0]
    well(cloud.run(nova.delete_instances(confirm=token)))
    well(cloud.run(openstack.deploy_firewall()))


def test_a_larger_pool_reaches_only_https(cloud: Cloud) -> None:
    """An instance gets an address from the new part of the pool."""
    later = cloud.address(201)
    cloud.edit("hosts", f"end: {cloud.address(200)}", f"end: {later}")
    well(cloud.run(neutron.deploy_networks()))
    assert well(cloud.run(neutron.deploy_networks())).changed == ()

    admin = cloud.login("admin")
    declared = admin(lambda api: api.network.find_ip(cloud.address(HELLO)))
    port = declared.port_id
    place = {"floating_network_id": declared.floating_network_id, "project_id": declared.project_id}
    admin(lambda api: api.network.update_ip(declared.id, port_id=None))
    taken = admin(lambda api: api.network.create_ip(floating_ip_address=later, port_id=port, **place))
    wait_for_answer(later, "hostname", "hello")
    assert_only_https(cloud, later)

    admin(lambda api: api.network.delete_ip(taken))
    admin(lambda api: api.network.update_ip(declared.id, port_id=port))
    wait_for_answer(cloud.address(HELLO), "hostname", "hello")


def test_a_stopped_part_of_ovn_starts_again(cloud: Cloud) -> None:
    """The unit of its package stays active meanwhile."""
    enter(cloud.lab, "host1", "systemctl stop ovn-controller")
    well(cloud.run(site.deploy_cloud()))
    wait_for_answer(cloud.address(HELLO), "hostname", "hello")


def assert_only_https(cloud: Cloud, instance: str) -> None:
    closed = {INTERNAL_ADDRESS: (3306, 5000, 5671, 8775, 11212), 12: (4369, 6200, 6642), 11: (3300,), PUBLIC_ADDRESS: (22, 443)}
    targets = " ".join(f"{cloud.address(number)}:{port}" for number, ports in closed.items() for port in ports)
    script = f"for t in {targets}; do nc -w 3 ${{t%:*}} ${{t#*:}} -e true 2>/dev/null && echo $t; done"
    assert ask_instance(script, address=instance, timeout=120) == f"{cloud.address(PUBLIC_ADDRESS)}:443"


def test_disks_and_memory_are_encrypted_between_hosts(cloud: Cloud) -> None:
    """The instance migrates to host2 and back, and on each node it writes to its disk in Ceph, which is on host1."""
    hello, text = cloud.address(HELLO), "in the instance 42"
    write = 'yes "in the instance $((6 * 7))" | head -c 3000000 | tee /dev/memory >/disk; sync; echo written'
    with capture(cloud, "host2", "host0", "data1", more=[text]) as readable:
        for _ in range(2):
            wait_for_answer(hello, write, "written")
            source = node_of(cloud, "hello")
            well(cloud.run(nova.drain_node(node=source)))
            well(cloud.run(nova.add_node(node=source)))
    assert readable == {}
    wait_for_answer(hello, "head -qn 1 /dev/memory /disk", f"{text}\n{text}")


def test_wrong_passwords_lock_out_only_people(cloud: Cloud) -> None:
    cloud.login("admin")(lambda c: c.identity.create_user(name="bob", password="the-word-of-bob", domain_id="default"))
    admin = (cloud.folder / "admin").read_text()
    logins = {"bob": "the-word-of-bob", "nova": password(cloud, "keystone nova"), "admin": admin}
    assert can_log_in(cloud, "bob", logins["bob"])
    assert not any(can_log_in(cloud, user, "a wrong guess") for user in logins for _ in range(5))
    assert [user for user, secret in logins.items() if can_log_in(cloud, user, secret)] == ["nova", "admin"]


def test_keystone_does_not_mix_up_two_users(cloud: Cloud) -> None:
    """An application credential gets the roles of the token with which it is created. An administrator works at the same time.

    The administrator is on host1, because the requests of one address wait for each other.
    """
    token, alice = cloud.login("admin")(lambda c: c.auth_token), cloud.login("alice")
    path = f"/users/{alice(lambda c: c.current_user_id)}/application_credentials"

    def create_credential(api: Any) -> int:
        return int(api.identity.post(path, json={"application_credential": {"name": uuid4().hex}}).status_code)

    with ThreadPoolExecutor(1) as pool:
        statuses = pool.submit(lambda: {alice(create_credential) for _ in range(20)})
        while not statuses.done():
            enter(cloud.lab, "host1", LIST_ROLES, token)
    assert statuses.result() == {201}


def test_a_busy_user_of_the_dashboard_waits_alone(cloud: Cloud) -> None:
    """Another user at the same address gets a page while most of twenty still wait. None is refused."""
    for user, secret in (("alice", ALICE), ("admin", ADMIN)):
        login = LOGIN.replace("username=admin", f"username={user}").replace("jar", f"{user}.jar")
        enter(cloud.lab, "host1", f"rm -f /root/{user}.jar\n{login}", "demo.internal", secret, AUTHORITY)
    answers = enter(cloud.lab, "host1", PAGE_NEXT_TO_TWENTY, AUTHORITY).splitlines()
    assert sorted(answers) == ["admin 200", *["alice 200"] * 20]
    assert answers.index("admin 200") < 14


def test_defaults(cloud: Cloud) -> None:
    """HSTS, no import from a URL, no guest in RabbitMQ, and no login to the database without TLS."""

    def import_from_url(api: Any) -> int:
        image = api.image.post("/images", json={"name": "scan", "disk_format": "raw", "container_format": "bare"}).json()["id"]
        method = {"name": "web-download", "uri": f"http://{cloud.address(12)}/"}
        return int(api.image.post(f"/images/{image}/import", json={"method": method}).status_code)

    alice = cloud.login("alice")
    assert "max-age=" in alice(lambda c: c.session.get("https://demo.internal/identity").headers["Strict-Transport-Security"])
    assert alice(import_from_url) == 400
    assert "guest" not in enter(cloud.lab, "control1", "rabbitmqctl -q list_users </dev/null")
    secret = password(cloud, "database nova")
    logins = [
        cloud.lab.enter("control1", "sh", "-c", DATABASE_LOGIN, "sh", secret, option) for option in ("--ssl", "--skip-ssl")
    ]
    assert [login.returncode for login in logins] == [0, 1]


def test_a_compute_node_has_only_what_it_needs(cloud: Cloud) -> None:
    """It reads OVN's southbound database, but cannot remove another chassis. It has no password of a service."""
    southbound = f"{AS_CHASSIS} --db ssl:{address(cloud.lab, 'control1')}:6642"
    assert "host1" in enter(cloud.lab, "host2", f"{southbound} show")
    assert "permission error" in cloud.lab.enter("host2", "sh", "-c", f"{southbound} chassis-del host1").stderr
    purposes = [
        f"{kind} {name}" for kind in ("keystone", "database") for name in ("nova", "neutron", "placement", "cinder", "glance")
    ]
    purposes += ["keystone nova-delegate", "keystone compute-node.host1", "keystone compute-node.host2", "messages"]
    found = [
        purpose for purpose in purposes if enter(cloud.lab, "host2", 'grep -rlF "$1" /etc; true', password(cloud, purpose))
    ]
    assert found == ["keystone compute-node.host2"]
    assert cloud.lab.enter("host2", "runuser", "-u", "nobody", "--", "ls", "/var/lib/nova/instances").returncode


def test_the_audit_finds_what_was_opened(cloud: Cloud) -> None:
    """It changes nothing, and the commands that it advises close all of it."""
    assert "38 of 40 checks" in well(cloud.run(maintenance.audit())).to_json()
    enter(cloud.lab, "control1", "nft flush ruleset; chmod 0644 /etc/swift/proxy-server.conf /etc/nova/rootwrap.conf")
    report = cloud.run(maintenance.audit())
    findings = ("11212", "answers this machine", "a secret in /etc/swift/proxy-server.conf", "Compute-02")
    assert ([finding for finding in findings if finding not in reasons(report)], report.changed) == ([], ())
    well(cloud.run(openstack.deploy()))
    assert "38 of 40 checks" in well(cloud.run(maintenance.audit())).to_json()


def test_the_schedule_renews_a_certificate(cloud: Cloud, monkeypatch: pytest.MonkeyPatch) -> None:
    """A client gets the new one."""
    expires_soon = (
        f"! openssl s_client -connect {cloud.address(PUBLIC_ADDRESS)}:443 </dev/null | openssl x509 -checkend 9000000"
    )
    enter(cloud.lab, "control1", "rm /etc/nornir-stack/https/server.pem")
    with monkeypatch.context() as patch:
        patch.setattr(authority, "BROWSER_VALIDITY", timedelta(days=20))
        well(cloud.run(Chain("old", Stage("https", [https_site], hosts("control1")))))
    enter(cloud.lab, "host1", expires_soon)
    assert well(cloud.run(openstack.renew_certificates())).changed
    assert cloud.lab.enter("host1", "sh", "-c", expires_soon).returncode == 1
    assert well(cloud.run(openstack.renew_certificates())).changed == ()
