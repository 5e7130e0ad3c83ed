"""The saved cloud in the notebook's layout: its consoles break, and its nodes and database members leave or die."""

import json
import time

import pytest

from nornir_stack import Chain, Stage, bind, role
from nornir_stack.lab.host_system import wait_for
from nornir_stack.tasks.openstack.deploy import deploy
from nornir_stack.tasks.openstack.nova.spice_consoles import console_url, deploy_console
from nornir_stack.tasks.openstack.services.common_options import AUTHORITY
from nornir_stack.tasks.site import deploy_cloud
from tests.integration import compute_trials, screen_trials
from tests.integration.cloud_lab import ADMIN, asked, enter, last_writer_wins, well
from tests.integration.cloud_site import INTERNAL_NAME, PUBLIC, boot_site, deploy_site, resolve_names, site
from tests.integration.cluster_lab import measured

# openstacksdk warns about its own calls and defaults
pytestmark = [pytest.mark.cloud, pytest.mark.filterwarnings("ignore::PendingDeprecationWarning")]
CLOUD = role("cloud")
MEMBERS = ("c1", "db1", "db2")
WHO = {"user": {"name": "admin", "password": ADMIN, "domain": {"id": "default"}}}
SCOPE = {"project": {"name": "admin", "domain": {"id": "default"}}}
LOGIN = json.dumps({"auth": {"identity": {"methods": ["password"], "password": WHO}, "scope": SCOPE}})
CURL = f"curl -s -m 5 --cacert {AUTHORITY}"
# Status 201: Keystone issued a token. It reads the user from its database for each token.
TOKEN = f"{CURL} -o /dev/null -D - -H 'Content-Type: application/json' -d '{LOGIN}' https://{INTERNAL_NAME}:5000/v3/auth/tokens"
READ = f'''{CURL} -H "X-Auth-Token: $1" "https://{INTERNAL_NAME}:8080/v1/AUTH_$2/box/thing"'''
CLIENTS = "SELECT DISTINCT User FROM information_schema.PROCESSLIST WHERE Host <> '' AND Host <> 'localhost' ORDER BY User"
STATE = """mariadb -N -e "SHOW STATUS LIKE 'wsrep_local_state_comment'" 2>/dev/null || :"""
TABLES = "SELECT TABLE_SCHEMA, COUNT(*) FROM information_schema.TABLES GROUP BY 1 ORDER BY 1"
# Print which of the account, the container and the object a host stores.
COPIES = """cd /srv/node/d1
grep -rqsF "AUTH_$1" accounts && echo account
grep -rqsF thing containers && echo container
grep -rqsF "$2" objects && echo object
true"""
CONTENT = "what is kept twice"
WRITERS = {"glance", "keystone", "neutron", "nova", "placement"}


@pytest.fixture(scope="module")
def lab(boot):
    lab = boot_site(boot)
    deploy_site(lab)
    return lab


@pytest.fixture
def nr(lab):
    return site(lab, {"public": PUBLIC})


def test_a_screen_of_an_instance(lab, nr, monkeypatch):
    """console_url names the disabled SPICE as the cause, and deploy_console enables it. The page then works.

    The fake driver has no console server, and console_url reports this. A real SPICE server answers through the proxy.
    """
    resolve_names(lab, monkeypatch)
    asked(nr, compute_trials.booted("screen"))
    try:
        screen_trials.the_notebooks_error(lab, nr)
        assert well(deploy_console().run(nr)).changed == ()
        page = bind(console_url, instance="screen", check_spice=False)
        report = well(Chain("trial", Stage("console", [page], CLOUD)).run(nr))
        assert "/spice_auto.html?" in report.value(console_url, "cloud1")
        report = Chain("trial", Stage("console", [bind(console_url, instance="screen")], CLOUD)).run(nr)
        assert "The console page works, but the proxy does not reach QEMU" in report.stage("console").host("cloud1").error
        screen_trials.a_real_server(lab, nr)
        screen_trials.behind_a_firewall(lab, nr)
    finally:
        asked(nr, compute_trials.deleted("screen"))  # other tests count the instances of a compute node


def test_two_nodes_that_are_asked_at_one_address(lab, nr):
    """deploy_console corrects a compute node that has the console address of another one."""
    screen_trials.a_file_that_was_copied(lab, nr)


def test_a_compute_nodes_packages(lab, nr):
    """The chain patches a compute node with instances, but does not reboot it. The warning names the instances."""
    compute_trials.patched(lab, nr)


def test_a_compute_node_is_emptied(nr):
    """drain_node refuses without free memory on another compute node. A dry run lists the instances that migrate.

    Afterwards the compute node returns to service.
    """
    compute_trials.emptied(nr)
    compute_trials.added(nr)


def test_a_compute_node_leaves_and_comes_back(lab, nr):
    """One compute node replaces another, which disappears from Nova, Placement and Neutron. Then it is added again."""
    compute_trials.replaced_and_added(lab, nr)
    compute_trials.somebody_else(nr)


def test_a_dead_compute_node_is_evacuated(lab, nr):
    """A compute node is only evacuated if it is certainly down. It can be added again, or removed."""
    compute_trials.quick(nr)
    compute_trials.evacuated(lab, nr)
    compute_trials.back_from_the_dead(lab, nr)
    compute_trials.dead_for_good(lab, nr)


def test_an_object_outlives_either_storage_node(lab, nr):
    """An object that is stored while one storage host is off is copied there later.

    It can then be read while the other host is off.
    """

    def store(c):
        c.object_store.create_container(name="box")
        c.object_store.upload_object(container="box", name="thing", data=CONTENT.encode())
        return c.current_project_id, c.session.get_token()

    lab.kill("s2")
    project, token = asked(nr, store)
    lab.start("s2")
    wait_for(
        lambda: enter(lab, "s2", COPIES, project, CONTENT).split() == ["account", "container", "object"], 120, "all copies"
    )
    lab.kill("s1")
    try:
        wait_for(lambda: lab.enter("c1", "sh", "-c", READ, "sh", token, project).stdout == CONTENT, 60, "the object")
    finally:
        lab.start("s1")
        lab.enter("s1", "systemctl", "is-system-running", "--wait")


@pytest.fixture(scope="module")
def clustered(lab):
    """Let two more hosts join the Galera cluster."""
    nr = site(lab, {"public": PUBLIC}, members=MEMBERS)
    well(deploy_cloud().run(nr))
    return nr


def on_each(lab, sql):
    return {name: enter(lab, name, 'mariadb -N -e "$1"', sql) for name in MEMBERS}


def members_with_clients(lab):
    return [name for name, users in on_each(lab, CLIENTS).items() if users]


def issued(lab):
    """Return whether Keystone issues a token within five seconds."""
    return lab.enter("c1", "sh", "-c", TOKEN).stdout.split()[1:2] == ["201"]


def test_every_service_writes_through_the_balancer(lab, clustered):
    """All services connect through the load balancer to one member, and all members have all tables."""
    assert issued(lab)
    asked(clustered, lambda c: list(c.image.images()))  # Glance connects at its first request
    assert set(on_each(lab, CLIENTS)["c1"].split()) >= WRITERS
    assert members_with_clients(lab) == ["c1"]
    tables = on_each(lab, TABLES)
    assert len(set(tables.values())) == 1
    assert {line.partition("\t")[0] for line in tables["db2"].splitlines()} >= WRITERS
    assert f"@{INTERNAL_NAME}:3306/keystone" in enter(lab, "c1", "cat /etc/keystone/keystone.conf")


@pytest.mark.usefixtures("clustered")
def test_concurrent_writes_do_not_abort_a_service(lab):
    """Each member may become the writer."""
    assert [name for name in MEMBERS if not last_writer_wins(lab, name)] == []


def test_the_writers_power_is_cut(lab, clustered):
    """Without the member that gets the writes, Keystone soon issues tokens again, and Nova boots an instance.

    openstack.deploy succeeds meanwhile. When the member is back, the services stay on the new writer.
    """
    enter(lab, "c1", "systemctl stop mariadb")
    wait_for(lambda: issued(lab), 30, "a token from db1")
    enter(lab, "c1", "systemctl start mariadb")
    wait_for(lambda: "Synced" in enter(lab, "c1", STATE), 120, "c1 in the cluster")
    assert well(deploy_cloud().run(clustered)).changed == ()
    assert members_with_clients(lab) == ["db1"]

    began = time.monotonic()
    lab.kill("db1")
    wait_for(lambda: issued(lab), 30, "a token")
    measured(f"tokens again after {time.monotonic() - began:.1f} s")
    asked(clustered, lambda c: c.identity.create_user(name="made-without-db1", domain_id="default"))
    assert well(deploy().run(clustered)).changed == ()
    compute_trials.boot(clustered, "booted-without-db1", "n1")
    lab.start("db1")
    wait_for(lambda: "Synced" in enter(lab, "db1", STATE), 120, "db1 in the cluster")
    wait_for(lambda: issued(lab), 30, "a token")
    assert members_with_clients(lab) == ["c1"]
    users = "SELECT COUNT(*) FROM keystone.local_user WHERE name = 'made-without-db1'"
    assert on_each(lab, users) == dict.fromkeys(MEMBERS, "1\n")
    assert asked(clustered, lambda c: {each.name for each in c.identity.users()}) >= {"admin", "swift", "made-without-db1"}
