"""A cloud with its databases on a Galera cluster behind a load balancer, and its objects on two storage hosts."""

from __future__ import annotations

import json
import time
from typing import TYPE_CHECKING, Any

import pytest

from nornir_stack.lab.host_system import wait_for
from nornir_stack.secret import Secret
from nornir_stack.tasks.galera.deploy import deploy as deploy_galera
from nornir_stack.tasks.loadbalancer.deploy import deploy as deploy_loadbalancer
from nornir_stack.tasks.openstack.deploy import deploy
from tests.integration import compute_trials
from tests.integration.cloud_lab import ADMIN, address, asked, cloud, enter, last_writer_wins, mask_controller_services, well
from tests.integration.cluster_lab import tell

if TYPE_CHECKING:
    from collections.abc import Callable

    from nornir.core import Nornir

    from nornir_stack.lab import Lab

# openstacksdk warns about its own calls and defaults
pytestmark = [
    pytest.mark.cloud,
    pytest.mark.filterwarnings("ignore::PendingDeprecationWarning"),
]
DB, NODES = ("db1", "db2", "db3"), ("c1", "n1", "n2")
WRITES = 3307
MASTER = "galera-below-the-trial-q8Zr1mVx"
GAP_SECONDS, COPIED_SECONDS, JOINED_SECONDS = 30.0, 120.0, 120.0
SETTINGS = {"secret": Secret(literal=MASTER), "admin_password": Secret(literal=ADMIN), "workers": 1, "compute_driver": "fake"}
GALERA = {
    "cluster_name": "t",
    "buffer_pool_size": "256M",
    "log_file_size": "32M",
    "gcache_size": "32M",
    "max_connections": 300,
    # the user of the connections through the listener
    "users": [{"name": "through", "password": Secret(literal="only-to-see-who-answers")}],
}
WHO = {"user": {"name": "admin", "password": ADMIN, "domain": {"id": "default"}}}
SCOPE = {"project": {"name": "admin", "domain": {"id": "default"}}}
LOGIN = json.dumps({"auth": {"identity": {"methods": ["password"], "password": WHO}, "scope": SCOPE}})
# Status 201: Keystone issued a token. It reads the user from its database for each token.
TOKEN = r"""
curl -s -m 5 -o /dev/null -w '%{http_code}' -H 'Content-Type: application/json' -d "$2" "http://$1:5000/v3/auth/tokens" || :
"""
CLIENTS = "SELECT DISTINCT User FROM information_schema.PROCESSLIST WHERE Host <> '' AND Host <> 'localhost' ORDER BY User"
STATE = """mariadb -N -e "SHOW STATUS LIKE 'wsrep_local_state_comment'" 2>/dev/null || :"""
TABLES = "SELECT TABLE_SCHEMA, COUNT(*) FROM information_schema.TABLES GROUP BY 1 ORDER BY 1"
STANDING = r"""
for u; do systemctl show -p Id,ActiveEnterTimestampMonotonic -- "$u.service"; done
find /etc/keystone /etc/glance /etc/nova /etc/neutron /etc/placement /etc/swift -type f | sort | xargs md5sum
"""
# Read the object through the proxy of one host.
READ = r"""
token=$(curl -s -m 20 -o /dev/null -D - -H 'Content-Type: application/json' -d "$3" "http://$1:5000/v3/auth/tokens" |
    sed -n 's/^[Xx]-[Ss]ubject-[Tt]oken: *//p' | tr -d '\r')
curl -s -m 20 -H "X-Auth-Token: $token" "http://$2:8080/v1/AUTH_$4/box/thing"
"""
# Print which of accounts, containers and objects a host stores.
COPIES = r"""
for kind in accounts containers objects; do
    if find "/srv/node/d1/$kind" -name '*.db' -o -name '*.data' 2>/dev/null | grep -q .; then printf '%s ' $kind; fi
done
"""
KINDS = ["accounts", "containers", "objects"]
CONTENT = b"what is kept twice"
UNITS = (
    "keystone swift-proxy swift-account swift-container swift-object swift-object-replicator rsync glance-api placement-api"
    " nova-api nova-conductor nova-scheduler nova-compute neutron-api neutron-rpc-server neutron-openvswitch-agent"
)
WRITERS = {"glance", "keystone", "neutron", "nova", "placement"}


@pytest.fixture(scope="module")
def lab(boot: Callable[..., Lab]) -> Lab:
    lab = boot(*DB, "lb1", *NODES, image={**dict.fromkeys(DB, "db"), **dict.fromkeys(NODES, "cloud")})
    mask_controller_services(lab, "n1", "n2")
    enter(lab, "c1", "systemctl mask mariadb")  # only the image has it here, and Keystone's unit would start it
    return lab


@pytest.fixture(scope="module")
def nr(lab: Lab, tmp_path_factory: pytest.TempPathFactory) -> Nornir:
    """Deploy the cluster, the load balancer and the cloud."""
    roles = {"controller": ["c1"], "storage": ["n1", "n2"], "network": ["n1"], "compute": ["n1"]}
    balancer = {
        "virtual_address": str(lab.spec.network[20]),
        "listeners": {"writes": {"port": WRITES, "mode": "single-writer"}},
    }
    data: dict[str, dict[str, Any]] = {
        "db": {"galera": GALERA},
        "loadbalancer": {"loadbalancer": balancer},
        "defaults": {"openstack": SETTINGS},
    }
    nr = cloud(lab, tmp_path_factory.mktemp("up"), {"db": list(DB), "loadbalancer": ["lb1"], **roles}, data)
    for chain in (deploy_galera(), deploy_loadbalancer(), deploy(horizon=False)):
        began = time.monotonic()
        well(chain.run(nr))
        tell(f"{chain.name}: {time.monotonic() - began:.0f} s")
    return nr


def on_each(lab: Lab, sql: str, names: tuple[str, ...] = DB) -> dict[str, str]:
    return {name: enter(lab, name, 'mariadb -N -e "$1"', sql) for name in names}


def issued(lab: Lab) -> bool:
    """Return whether Keystone issues a token within five seconds."""
    return enter(lab, "c1", TOKEN, address(lab, "c1"), LOGIN) == "201"


def standing(lab: Lab) -> dict[str, str]:
    """Return the start time of each unit, and the checksums of all configuration files."""
    return {node: enter(lab, node, STANDING, *UNITS.split()) for node in NODES}


def test_every_service_writes_through_the_balancer(nr: Nornir, lab: Lab) -> None:
    """All services connect through the load balancer to one member, and all members have all tables.

    The controller's own database server is stopped.
    """
    assert issued(lab)
    asked(nr, lambda c: list(c.image.images()))  # Glance connects at its first request
    clients = on_each(lab, CLIENTS)
    assert set(clients["db1"].split()) >= WRITERS
    assert (clients["db2"].split(), clients["db3"].split()) == ([], [])
    tables = on_each(lab, TABLES)
    assert len(set(tables.values())) == 1
    assert {line.partition("\t")[0] for line in tables["db3"].splitlines()} >= WRITERS
    wanted = f"@{lab.spec.network[20]}:{WRITES}/keystone"
    assert wanted in enter(lab, "c1", "cat /etc/keystone/keystone.conf")
    assert enter(lab, "c1", "systemctl is-active mariadb || :").strip() == "inactive"


@pytest.mark.usefixtures("nr")
def test_concurrent_writes_do_not_abort_a_service(lab: Lab) -> None:
    """Each member may become the writer."""
    assert [name for name in DB if not last_writer_wins(lab, name)] == []


def test_the_second_run_changes_nothing(nr: Nornir, lab: Lab) -> None:
    """A second run changes no file and restarts no service."""
    before = standing(lab)
    for chain in (deploy_galera(), deploy_loadbalancer(), deploy(horizon=False)):
        assert well(chain.run(nr)).changed == ()
    assert standing(lab) == before


def test_the_writers_power_is_cut(nr: Nornir, lab: Lab) -> None:
    """Without the member that gets the writes, Keystone soon issues tokens again, and Nova boots an instance.

    openstack.deploy succeeds meanwhile. When the member is back, the services stay on the new writer.
    """
    began = time.monotonic()
    lab.kill("db1")
    wait_for(lambda: issued(lab), GAP_SECONDS, "a token")
    tell(f"tokens again after {time.monotonic() - began:.1f} s")
    asked(nr, lambda c: c.identity.create_user(name="made-without-db1", domain_id="default"))
    assert well(deploy(horizon=False).run(nr)).changed == ()
    compute_trials.boot(nr, "booted-without-db1", "n1")
    lab.start("db1")
    wait_for(lambda: "Synced" in enter(lab, "db1", STATE), JOINED_SECONDS, "db1 in the cluster")
    wait_for(lambda: issued(lab), GAP_SECONDS, "a token")
    assert on_each(lab, CLIENTS, ("db1", "db3")) == {"db1": "", "db3": ""}
    users = "SELECT COUNT(*) FROM keystone.local_user WHERE name = 'made-without-db1'"
    assert on_each(lab, users) == dict.fromkeys(DB, "1\n")
    assert users_now(nr) >= {"admin", "swift", "made-without-db1"}


def test_an_object_outlives_either_storage_node(nr: Nornir, lab: Lab) -> None:
    """An object that is stored while one storage host is off is copied there later.

    It can then be read while the other host is off.
    """
    lab.kill("n2")

    def store(c: Any) -> str:
        c.object_store.create_container(name="box")
        c.object_store.upload_object(container="box", name="thing", data=CONTENT)
        return str(c.current_project_id)

    project = asked(nr, store)
    lab.start("n2")
    wait_for(lambda: enter(lab, "n2", COPIES).split() == KINDS, COPIED_SECONDS, "copies of account, container and object")
    lab.kill("n1")
    said = enter(lab, "c1", READ, address(lab, "c1"), address(lab, "n2"), LOGIN, project)
    lab.start("n1")
    enter(lab, "n1", "systemctl is-system-running --wait || :")
    assert said == CONTENT.decode()


def users_now(nr: Nornir) -> set[str]:
    found: set[str] = asked(nr, lambda c: {each.name for each in c.identity.users()})
    return found
