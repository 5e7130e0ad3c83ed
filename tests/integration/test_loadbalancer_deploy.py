"""The load balancer and the web page in front of a cluster of three members, while members fail, drain and return."""

from __future__ import annotations

import socket
import time
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from importlib import import_module
from typing import TYPE_CHECKING, Any

import pymysql
import pytest

from nornir_stack.chains.chain import Chain
from nornir_stack.commands import sh
from nornir_stack.connections import get_shell
from nornir_stack.execution.chain_parts import Stage, bind
from nornir_stack.lab import host_system as machine
from nornir_stack.node import Node
from nornir_stack.reports.report import Report
from nornir_stack.results.status import Status
from nornir_stack.results.task_result import Result
from nornir_stack.secret import Secret
from nornir_stack.selection.selectors import hosts, role
from nornir_stack.settings import settings_of
from nornir_stack.tasks import galera, loadbalancer, web
from nornir_stack.tasks.galera.health_endpoint import check_health, drain
from nornir_stack.tasks.galera.listener_probe import ListenerProbe, probe_listener
from nornir_stack.tasks.galera.steps.checks import health_stage
from nornir_stack.tasks.loadbalancer.backend_states import HaproxyState, backend_status, read_socket, set_server
from nornir_stack.tasks.loadbalancer.haproxy import haproxy
from nornir_stack.tasks.loadbalancer.haproxy_config import render_config
from nornir_stack.tasks.loadbalancer.settings import LoadBalancer
from nornir_stack.tasks.web.page import page
from nornir_stack.text import parse_pairs
from tests import CASES_DIR
from tests.integration.conftest import nornir
from tests.integration.served import FORGET_WRITER

if TYPE_CHECKING:
    from collections.abc import Callable

    from nornir.core import Nornir
    from nornir.core.task import Task

    from nornir_stack.lab import Lab

DB = ("db1", "db2", "db3")
FOLDER = CASES_DIR / "loadbalancer"
PASSWORD = "it's a \\ secret"
CNF = """[mysqld]
bind_address=0.0.0.0
skip_name_resolve=ON
binlog_format=ROW
innodb_autoinc_lock_mode=2
innodb_buffer_pool_size=64M
wsrep_on=ON
wsrep_provider=/usr/lib/galera/libgalera_smm.so
wsrep_cluster_name=t
wsrep_cluster_address=gcomm://{members}
wsrep_node_name={name}
wsrep_node_address={address}
wsrep_sst_method=rsync
wsrep_provider_options="gcache.size=32M"
"""
SQL = """
CREATE DATABASE my_test_db;
CREATE USER app@'%' IDENTIFIED BY '{password}';
GRANT ALL ON my_test_db.* TO app@'%';
CREATE USER page@'%' IDENTIFIED BY '{password}';
GRANT SELECT ON my_test_db.* TO page@'%';
DELETE FROM mysql.global_priv WHERE User=''; FLUSH PRIVILEGES;
"""


@pytest.fixture(scope="module")
def lab(boot: Callable[..., Lab]) -> Lab:
    return boot(*DB, "lb1", "web1", image="db")


@pytest.fixture(scope="module")
def nr(lab: Lab) -> Nornir:
    """Form a cluster by hand. The load balancer and the web server have no software configured yet."""
    addresses = {name: lab.spec.host(name).address.partition("/")[0] for name in DB}
    for name, address in addresses.items():
        cnf = CNF.format(members=",".join(addresses.values()), name=name, address=address)
        script = f"cat >/etc/mysql/mariadb.conf.d/99-test.cnf <<'END'\n{cnf}END\n"
        inside(lab, name, script + ("galera_new_cluster" if name == "db1" else "systemctl start mariadb"))
        if name == "db1":
            escaped = PASSWORD.replace("\\", "\\\\").replace("'", "\\'")
            inside(lab, name, f"mariadb <<'END'\n{SQL.format(password=escaped)}\nEND\n")
    virtual = str(lab.spec.network[20])
    secret = Secret(literal=PASSWORD)
    return nornir(
        lab,
        {"db": list(DB), "loadbalancer": ["lb1"], "web": ["web1"]},
        {
            "defaults": {"networks": {"data": {"cidr": str(lab.spec.network)}}},
            "db": {
                "galera": {
                    "cluster_name": "t",
                    "users": [{"name": "app", "password": secret}, {"name": "page", "password": secret}],
                }
            },
            "loadbalancer": {
                "loadbalancer": {
                    "virtual_address": virtual,
                    "listeners": {
                        "reads": {"port": 3306},
                        "writes": {"port": 3307, "mode": "single-writer"},
                        "donors": {"port": 3308, "allow_donors": True},
                    },
                }
            },
            "web": {
                "system": {"extra_hosts": {virtual: ["dbcluster1.lab"]}},
                "web": {
                    "database": "my_test_db",
                    "table": "my_test_table",
                    "db_host": "dbcluster1.lab",
                    "user": "page",
                    "password": secret,
                },
            },
        },
    )


@pytest.fixture(scope="module")
def deployed(nr: Nornir) -> Nornir:
    """Deploy everything. A dry run before it changes nothing."""
    refused = loadbalancer.deploy().run(nr)
    assert "no health endpoint answers lb1" in " ".join(refused.stages[0].problems)
    report = Chain("members", health_stage(role("db"))).run(nr)
    assert report.exit_code == 0, report.to_json()
    before = prints(nr)
    dry = loadbalancer.deploy().run(nr, dry_run=True)
    assert dry.changed, dry.to_json()
    assert web.deploy().run(nr, dry_run=True).changed
    assert prints(nr) == before
    for chain in (loadbalancer.deploy(), web.deploy()):
        report = chain.run(nr)
        assert report.exit_code == 0, report.to_json()
    return nr


def inside(lab: Lab, name: str, script: str) -> str:
    done = lab.enter(name, "sh", "-c", script)
    assert done.returncode == 0, done.stderr
    return str(done.stdout).strip()


def on(nr: Nornir, name: str, script: str, *values: str) -> str:
    return get_shell(nr.inventory.hosts[name], nr.config).run(sh(script, *values), timeout=120).check().text


def prints(nr: Nornir) -> dict[str, str]:
    """Return the state of everything on each host that the tasks could change."""
    script = (
        "find /etc /usr/local /var/www /var/lib/haproxy /var/lib/dpkg -type f -printf '%p %m %u %g %C@\\n' 2>/dev/null | sort;"
        "ip -o -4 address; for unit in haproxy apache2 galera-health.socket nornir-stack-virtual-address; do"
        " systemctl show -p Id,ActiveState,UnitFileState,ActiveEnterTimestampMonotonic $unit; done"
    )
    return {name: on(nr, name, script) for name in nr.inventory.hosts}


def run(nr: Nornir, name: str, function: Callable[..., Any], *, dry_run: bool = False, **arguments: Any) -> Report:
    return Chain("test", Stage("it", [bind(function, **arguments)], hosts(name))).run(nr, dry_run=dry_run)


def value(nr: Nornir, name: str, function: Callable[..., Any], **arguments: Any) -> Any:
    report = run(nr, name, function, **arguments)
    assert report.exit_code == 0, report.to_json()
    return report.value(function, name)


def through(nr: Nornir, listener: str, tries: int = 6) -> ListenerProbe:
    found = value(nr, "lb1", probe_listener, listener=listener, tries=tries)
    assert isinstance(found, ListenerProbe)
    return found


def servers(nr: Nornir) -> dict[tuple[str, str], Any]:
    found = value(nr, "lb1", backend_status)
    assert isinstance(found, HaproxyState)
    return {(one.listener, one.name): one for one in found.backends}


def wait_until(nr: Nornir, holds: Callable[[dict[tuple[str, str], Any]], bool], what: str, seconds: float = 30) -> None:
    machine.wait_for(lambda: holds(servers(nr)), seconds, what)


def described(task: Task) -> Result[str]:
    """Return the description in the configuration that the running HAProxy has loaded."""
    node = Node(task)
    info = read_socket(node, settings_of(task.host, LoadBalancer), "show info") or ""
    return node.result(parse_pairs(info, ":").get("description", ""))


def wait_all_up(nr: Nornir) -> None:
    machine.wait_for(lambda: not value(nr, "lb1", backend_status).list_problems(), 60, "all members up")
    on(nr, "lb1", FORGET_WRITER)


def test_a_second_run_changes_nothing(deployed: Nornir) -> None:
    """A second run reports no change and makes none."""
    before = prints(deployed)
    for chain in (loadbalancer.deploy(), web.deploy()):
        report = chain.run(deployed)
        assert report.exit_code == 0, report.to_json()
        assert not report.changed
    assert prints(deployed) == before


def test_all_members_take_turns_and_one_takes_the_writes(deployed: Nornir) -> None:
    """Six connections reach all three members. Through the single-writer listener, all reach the first member."""
    assert set(through(deployed, "reads").answered) == set(DB)
    assert through(deployed, "writes").answered == ("db1",) * 6


def test_the_virtual_address_is_reached_from_elsewhere(deployed: Nornir) -> None:
    """The web server reaches all members through the virtual IP."""
    found = value(deployed, "web1", probe_listener, listener="reads", tries=6)
    assert set(found.answered) == set(DB)
    assert set(found.expected) == set(DB)


def test_the_page_shows_the_row_and_another_member_each_time(deployed: Nornir) -> None:
    """Three requests show the row from three members. Only root and the web server can read the password."""
    views = value(deployed, "web1", page, tries=3)
    assert {view.member for view in views} == set(DB)
    assert [name for _, name in views[0].rows] == ["It works"]  # Galera sets the offset of the row's ID
    assert on(deployed, "web1", "stat -c '%a %U %G' /var/www/html/index.php") == "640 root www-data"


def test_a_stopped_member_gets_no_traffic_and_comes_back(deployed: Nornir) -> None:
    """HAProxy marks a stopped member as DOWN with the reason. Others answer clients. After its start the member is UP."""
    on(deployed, "db3", "systemctl stop mariadb")
    try:
        assert value(deployed, "db3", check_health).message == "the database server does not answer"
        wait_until(deployed, lambda now: now["reads", "db3"].status == "DOWN", "db3 down")
        # The last check may be from a moment in which the server was still shutting down.
        wait_until(deployed, lambda now: "does not answer" in now["reads", "db3"].check_result, "the reason of db3")
        assert set(through(deployed, "reads").answered) == {"db1", "db2"}
    finally:
        on(deployed, "db3", "systemctl start mariadb")
    wait_all_up(deployed)


def test_the_writer_fails_over_and_stays_there(deployed: Nornir) -> None:
    """When the writer is drained, all connections go to the second member.

    They stay there when the first one returns, because it may fail again. The drain of another member does not move them.
    """
    on(deployed, "db1", "touch /run/galera-health.drained")
    try:
        wait_until(deployed, lambda now: now["writes", "db1"].status == "DOWN", "db1 down")
        assert through(deployed, "writes").answered == ("db2",) * 6
        held = hold(deployed, 3307)
        assert ask(held) == "db2"
    finally:
        on(deployed, "db1", "rm -f /run/galera-health.drained")
    wait_until(deployed, lambda now: now["writes", "db1"].is_up, "db1 up")
    for state in ("drain", "ready"):
        run(deployed, "lb1", set_server, server="db3", state=state)
    assert ask(held) == "db2"
    assert through(deployed, "writes").answered == ("db2",) * 6
    assert value(deployed, "lb1", backend_status).writers == ["db2"]
    wait_all_up(deployed)


@pytest.mark.parametrize(
    ("setting", "normal"),
    [("read_only = ON", "read_only = OFF"), ("wsrep_reject_queries = ALL", "wsrep_reject_queries = NONE")],
)
def test_a_writer_that_refuses_writes_is_out(deployed: Nornir, setting: str, normal: str) -> None:
    """A Synced member that refuses clients or their writes gets no traffic. Its health endpoint says why."""
    on(deployed, "db1", f"mariadb -e 'SET GLOBAL {setting}'")
    try:
        assert value(deployed, "db1", check_health).message == setting
        wait_until(deployed, lambda now: now["writes", "db1"].status == "DOWN", "db1 down")
        assert through(deployed, "writes").answered == ("db2",) * 6
    finally:
        on(deployed, "db1", f"mariadb -e 'SET GLOBAL {normal}'")
    wait_all_up(deployed)


def test_a_donor_keeps_the_traffic_of_the_listener_that_lets_it(deployed: Nornir) -> None:
    """A desynced member is DOWN for normal listeners, and UP for the listener with `allow_donors`."""
    on(deployed, "db2", "mariadb -e 'SET GLOBAL wsrep_desync=ON'")
    try:
        wait_until(deployed, lambda now: now["reads", "db2"].status == "DOWN", "db2 down")
        assert "Donor/Desynced" in value(deployed, "db2", check_health).message
        assert value(deployed, "db2", check_health, donors=True).is_ok
        assert servers(deployed)["donors", "db2"].status == "UP"
        assert "db2" in through(deployed, "donors").answered
        assert "db2" not in through(deployed, "reads").answered
    finally:
        on(deployed, "db2", "mariadb -e 'SET GLOBAL wsrep_desync=OFF'")
    wait_all_up(deployed)


def test_a_member_out_of_the_primary_component_is_out(deployed: Nornir, lab: Lab) -> None:
    """A running member that is cut off from the Primary component gets no traffic."""
    lab.partition(["db1", "db2", "lb1", "web1"], ["db3"])
    try:
        wait_until(deployed, lambda now: now["reads", "db3"].status == "DOWN", "db3 down")
        machine.wait_for(lambda: not value(deployed, "db3", check_health).is_ok, 30, "db3 sees it")
        assert "component is non-Primary" in value(deployed, "db3", check_health).message
    finally:
        lab.reconnect()
    wait_all_up(deployed)


def test_a_client_that_connects_to_a_silent_writer_is_not_forgotten(deployed: Nornir, lab: Lab) -> None:
    """Without a filter, HAProxy 3.0 neither answers nor closes the clients that were connecting when it marked the member down."""
    virtual = str(lab.spec.network[20])
    assert through(deployed, "writes", tries=1).answered == ("db1",)
    with ExitStack() as held:
        held.callback(lab.reconnect)
        lab.partition(["db2", "db3", "lb1", "web1"], ["db1"])
        clients = []
        while servers(deployed)["writes", "db1"].status != "DOWN":
            clients.append(held.enter_context(socket.create_connection((virtual, 3307), timeout=60)))
            assert len(clients) < 60
            time.sleep(1)
        greetings = [client.recv(100) for client in clients]  # a forgotten client raises TimeoutError
    assert b"" in greetings
    wait_all_up(deployed)


def test_strangers_cannot_use_up_the_health_port(deployed: Nornir, lab: Lab) -> None:
    """A client that is not a load balancer gets the answer 403. Its 70 connections do not block the health endpoint."""
    address = lab.spec.host("db1").address.partition("/")[0]
    with ExitStack() as held:
        links = [held.enter_context(socket.create_connection((address, 9200), timeout=10)) for _ in range(70)]
        assert value(deployed, "db1", check_health).is_ok
        assert links[0].makefile().readline().startswith("HTTP/1.0 403")


def test_drained_by_its_own_flag(deployed: Nornir) -> None:
    """A member with the drain flag is DOWN with this reason. Draining it again changes nothing."""
    assert run(deployed, "db2", drain, drained=True).changed
    try:
        assert not run(deployed, "db2", drain, drained=True).changed
        wait_until(deployed, lambda now: now["reads", "db2"].status == "DOWN", "db2 down")
        assert "drained" in servers(deployed)["reads", "db2"].check_result
    finally:
        run(deployed, "db2", drain, drained=False)
    wait_all_up(deployed)


def test_drain_keeps_sessions_and_survives_a_reload(deployed: Nornir) -> None:
    """A drained server keeps its connections and gets no new ones, even after a reload of HAProxy.

    A dry run does not drain it.
    """
    dry = run(deployed, "lb1", set_server, dry_run=True, server="db2", state="drain")
    assert dry.changed
    assert servers(deployed)["reads", "db2"].state == "ready"
    held = next(link for link in (hold(deployed, 3306) for _ in range(3)) if ask(link) == "db2")
    try:
        assert run(deployed, "lb1", set_server, server="db2", state="drain").changed
        assert not run(deployed, "lb1", set_server, server="db2", state="drain").changed
        assert "db2" not in through(deployed, "reads").answered
        assert ask(held) == "db2"
        weigh(deployed, {"db1": 2})
        assert run(deployed, "lb1", haproxy).changed
        now = servers(deployed)
        assert now["reads", "db2"].state == "drain"
        assert now["reads", "db1"].weight == 2
        assert ask(held) == "db2"
        assert on(deployed, "lb1", "grep -o ' db[0-9] ' /var/lib/haproxy/server-state | uniq").strip() == "db2"
    finally:
        weigh(deployed, {})
        run(deployed, "lb1", haproxy)
        run(deployed, "lb1", set_server, server="db2", state="ready")
    wait_all_up(deployed)


def test_draining_the_writer_moves_its_sessions(deployed: Nornir) -> None:
    """Draining the writer closes its connections, so that only one member gets writes. New ones go to the second member."""
    held = hold(deployed, 3307)
    assert ask(held) == "db1"
    try:
        run(deployed, "lb1", set_server, server="db1", state="drain")
        with pytest.raises(pymysql.MySQLError):
            ask(held)
        assert set(through(deployed, "writes").answered) == {"db2"}
    finally:
        run(deployed, "lb1", set_server, server="db1", state="ready")
    wait_all_up(deployed)


def test_haproxy_takes_the_golden_files(deployed: Nornir) -> None:
    """HAProxy accepts the expected configuration files of the unit tests without a warning."""
    for case in sorted(FOLDER.glob("*.cfg")):
        said = on(deployed, "lb1", 'printf %s "$1" | haproxy -c -f /dev/stdin 2>&1', case.read_text())
        assert said in {"Configuration file is valid", ""}  # HAProxy 2.6, and 3.0


def test_a_configuration_that_haproxy_refuses_is_not_written(deployed: Nornir, monkeypatch: pytest.MonkeyPatch) -> None:
    """A configuration that HAProxy rejects is never written. The error has HAProxy's reason, also in a dry run."""
    before = on(deployed, "lb1", "sha256sum /etc/haproxy/haproxy.cfg")
    monkeypatch.setattr(
        import_module(haproxy.__module__),
        "render_config",
        lambda *args: render_config(*args) + "\nlisten odd\n    balanse x\n",
    )
    for dry_run in (True, False):
        report = run(deployed, "lb1", haproxy, dry_run=dry_run)
        assert report.hosts["lb1"] == Status.FAILED
        assert "balanse" in report.stages[-1].hosts[0].error
    assert on(deployed, "lb1", "sha256sum /etc/haproxy/haproxy.cfg") == before


def test_a_change_by_hand_is_shown_and_taken_back(deployed: Nornir) -> None:
    """A dry run shows a line that was changed by hand. The next run restores the line."""
    on(deployed, "lb1", "sed -i 's/retries 3/retries 9/' /etc/haproxy/haproxy.cfg")
    dry = run(deployed, "lb1", haproxy, dry_run=True)
    assert "-    retries 9" in dry.stages[-1].hosts[0].tasks[0].diff
    assert run(deployed, "lb1", haproxy).changed
    assert not run(deployed, "lb1", haproxy).changed


def test_a_web_site_of_others_stays_up(deployed: Nornir) -> None:
    """HAProxy already serves a web site when the load balancer is deployed. Afterwards it serves the site and the database."""
    shop = (FOLDER / "shop.cfg").read_text().partition("\n# Written by")[0]
    on(deployed, "lb1", 'printf %s "$1" >/etc/haproxy/haproxy.cfg && systemctl restart haproxy', shop)
    report = run(deployed, "lb1", haproxy)
    assert report.changed, report.to_json()
    wait_all_up(deployed)
    virtual = deployed.inventory.groups["loadbalancer"].data["loadbalancer"]["virtual_address"]
    with urllib.request.urlopen(f"http://{virtual}:8080/", timeout=10) as site:
        assert site.read() == b"the shop"
    assert set(through(deployed, "reads").answered) == set(DB)
    assert not run(deployed, "lb1", haproxy).changed
    copy = next(line for line in report.changed if "keep the old file as" in line).rpartition(" ")[2]
    assert on(deployed, "lb1", 'cat "$1"', copy) == shop.strip()
    on(deployed, "lb1", "rm /etc/haproxy/haproxy.cfg")
    assert run(deployed, "lb1", haproxy).changed


def test_a_reload_that_was_cut_is_made_up_for(deployed: Nornir) -> None:
    """The file is correct, but HAProxy runs with an older one, as after a killed run. The next run reloads HAProxy."""
    on(
        deployed,
        "lb1",
        "cd /etc/haproxy && cp haproxy.cfg keep && sed -i 's/description .*/description old/' haproxy.cfg"
        " && systemctl reload haproxy",
    )
    machine.wait_for(lambda: value(deployed, "lb1", described) == "old", 30, "the reload: systemctl only signals")
    on(deployed, "lb1", "cd /etc/haproxy && mv keep haproxy.cfg")
    assert run(deployed, "lb1", haproxy).changed
    assert not run(deployed, "lb1", haproxy).changed


def test_deleted_folders_are_created_again(deployed: Nornir) -> None:
    """A cleanup deleted HAProxy's folders, but not its package. The next run creates them.

    Source: https://github.com/canonical/maas-ansible-playbook/issues/60
    """
    on(deployed, "lb1", "systemctl stop haproxy && rm -rf /etc/haproxy /var/lib/haproxy")
    assert run(deployed, "lb1", haproxy).changed
    wait_all_up(deployed)


def test_everything_is_back_after_a_boot(deployed: Nornir, lab: Lab) -> None:
    """After a crash and a boot, the load balancer has its virtual IP and serves all members without a run."""
    lab.kill("lb1")
    lab.up()
    wait_all_up(deployed)
    assert set(through(deployed, "reads").answered) == set(DB)


def test_clients_commit_while_the_only_member_sends_an_sst(boot: Callable[..., Lab]) -> None:
    lab = boot("db1", "db2", image="db")
    virtual = str(lab.spec.network[20])
    data: dict[str, Any] = {
        "db": {"galera": {"cluster_name": "t", "buffer_pool_size": "64M"}},
        "loadbalancer": {"loadbalancer": {"virtual_address": virtual, "listeners": {"writes": {"port": 3307}}}},
    }
    one = nornir(lab, {"db": ["db1"], "loadbalancer": ["db1"]}, data)
    assert Chain("one", galera.deploy(), loadbalancer.deploy()).run(one).ok
    table = "CREATE DATABASE d; CREATE TABLE d.t (id SERIAL PRIMARY KEY)"
    inside(lab, "db1", f"mariadb -e \"{table}; GRANT ALL ON d.* TO app IDENTIFIED BY 'word'\"")
    two = nornir(lab, {"db": ["db1", "db2"], "loadbalancer": ["db1"]}, data)
    states = ["Synced"]
    with ThreadPoolExecutor(1) as pool:
        growth = pool.submit(galera.add_member(member="db2").run, two)
        while not growth.done() and (states[-1] != "Synced" or "Donor/Desynced" not in states):
            with pymysql.connect(host=virtual, port=3307, user="app", password="word", autocommit=True) as link:
                cursor = link.cursor()
                cursor.execute("INSERT d.t VALUES ()")
                cursor.execute("SHOW STATUS LIKE 'wsrep_local_state_comment'")
                states += [state for _, state in cursor.fetchall()]
            time.sleep(0.2)
    assert (growth.result().ok, "Donor/Desynced" in states) == (True, True)


def weigh(nr: Nornir, weights: dict[str, int]) -> None:
    listeners = nr.inventory.groups["loadbalancer"].data["loadbalancer"]["listeners"]
    listeners["reads"] = {**listeners["reads"], "weights": weights}


def hold(nr: Nornir, port: int) -> pymysql.Connection[Any]:
    """Open a connection through the virtual IP."""
    virtual = nr.inventory.groups["loadbalancer"].data["loadbalancer"]["virtual_address"]
    return pymysql.connect(host=virtual, port=port, user="app", password=PASSWORD, read_timeout=10)


def ask(link: pymysql.Connection[Any]) -> str:
    with link.cursor() as cursor:
        cursor.execute("SELECT @@wsrep_node_name")
        return str((cursor.fetchone() or ("",))[0])
