"""The clusters of a cloud begin with one member and grow to three, without the services that use them."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from nornir_stack import Chain, Secret, Stage, chain
from nornir_stack.lab.host_system import wait_for
from nornir_stack.tasks import galera
from nornir_stack.tasks.galera.member.probe import LONE_BOOTSTRAP
from nornir_stack.tasks.keys.master_secret import next_secret
from nornir_stack.tasks.openstack.hosts.restart_in_turn import restart_stale_members
from nornir_stack.tasks.openstack.neutron.ovn_cluster import OVN, OVN_UNIT, open_ovn_databases, prepare_ovn
from nornir_stack.tasks.openstack.rabbitmq.cluster import RABBITMQ, RABBITMQ_UNIT, prepare_rabbitmq
from nornir_stack.tasks.openstack.rabbitmq.replace_ca import replace_authority
from nornir_stack.tasks.openstack.security.install_certificates import ERLANG_CERTIFICATE
from nornir_stack.tasks.openstack.topology import CONTROLLER
from tests.integration.cloud_lab import address, enter, well
from tests.integration.cloud_site import MASTER, SETTINGS
from tests.integration.conftest import nornir

if TYPE_CHECKING:
    from collections.abc import Callable

    from nornir.core import Nornir

    from nornir_stack.lab import Lab

HOSTS = ("c1", "c2", "c3")
DATA = {"defaults": {"openstack": SETTINGS, "galera": {"cluster_name": "one", "buffer_pool_size": "64M"}}}
WITH_NEW_SECRET = {"defaults": {"openstack": {**SETTINGS, "secret": next_secret(Secret(literal=MASTER))}}}
CLUSTERS = Chain(
    "clusters",
    chain("authority", hosts=CONTROLLER)(replace_authority)(),
    Stage("prepare", [prepare_rabbitmq, prepare_ovn], CONTROLLER),
    Chain("rabbitmq", RABBITMQ.form(), restart_stale_members(cluster=RABBITMQ, unit=RABBITMQ_UNIT)),
    Chain("ovn", OVN.form(), restart_stale_members(cluster=OVN, unit=OVN_UNIT)),
)
COOKIE = "/var/lib/rabbitmq/.erlang.cookie"
DECLARE_QUEUE = """rabbitmqctl -q eval 'rabbit_amqqueue:declare(rabbit_misc:r(<<"/">>, queue, <<"q">>), true, false,
    [{<<"x-queue-type">>, longstr, <<"quorum">>}], none, <<"test">>), ok.' </dev/null"""
LOSE_DATA = """systemctl disable --now rabbitmq-server ovn-central ovn-ovsdb-server-nb ovn-ovsdb-server-sb ovn-northd
rm -r /var/lib/rabbitmq/mnesia/* /var/lib/ovn/*.db /etc/default/ovn-central"""
MAIN_PROCESS = "systemctl show --property MainPID rabbitmq-server"
START_CAPTURE = """systemd-run --quiet --unit capture sh -c 'tcpdump -i host0 -U -w /root/packets 2>/root/log'
until grep -qs listening /root/log; do sleep 0.1; done"""
STOP_CAPTURE = "sleep 2; systemctl stop capture; grep -ao 'readable-by-[a-z]*' /root/packets"
SEND_TO_C2 = """rabbitmqctl -q eval '18 = rpc:call(rabbit@c2, erlang, byte_size, [<<"readable-by-erlang">>]).' </dev/null &&
bash -c 'echo readable-by-udp >/dev/udp/$0/9' "$1" """
PLAIN_PING = """HOME=/var/lib/rabbitmq ERL_INETRC=/etc/rabbitmq/nornir-stack-inetrc \\
erl -noinput -sname plain -eval 'io:format("~s", [net_adm:ping(rabbit@c2)]), halt().'"""
# The client trusts the present CA and has the present cookie. Only its certificate is that of the file $1.
PING_WITH = """sed "s,/etc/nornir-stack/[a-z/]*erlang.pem,$1," /etc/rabbitmq/nornir-stack-erlang-tls.config >/root/tls.config
HOME=/var/lib/rabbitmq ERL_INETRC=/etc/rabbitmq/nornir-stack-inetrc erl -noinput -sname trial -kernel logger_level none \\
-proto_dist inet_tls -ssl_dist_optfile /root/tls.config -eval 'io:format("~s", [net_adm:ping(rabbit@c2)]), halt().'"""
NORTHBOUND = 'ovn-nbctl --timeout=20 --db="$1" -p "$2" -c "$2" -C /etc/nornir-stack/ovn/authorities.pem $3 || echo refused'


@pytest.fixture(scope="module")
def lab(boot: Callable[..., Lab]) -> Lab:
    return boot(*HOSTS, image="cloud")


def site(lab: Lab, *names: str) -> Nornir:
    return nornir(lab, {"controller": list(names), "db": list(names)}, DATA)


def ask_northbound(lab: Lab, host: str, words: str, certificate: str = "root") -> str:
    members = ",".join(f"ssl:{address(lab, name)}:6641" for name in HOSTS)
    return enter(lab, host, NORTHBOUND, members, f"/etc/nornir-stack/ovn/{certificate}.pem", words)


def has_rows(lab: Lab, host: str) -> bool:
    return lab.enter(host, "mariadb", "-Ne", "INSERT IGNORE kept.t VALUES (2); SELECT MIN(id) FROM kept.t").stdout == "1\n"


def test_one_member_returns_by_itself(lab: Lab) -> None:
    """Galera restores its last view after a power cut, but not after a clean shutdown."""
    nr = site(lab, "c1")
    well(galera.deploy().run(nr))
    well(CLUSTERS.run(nr))
    assert not nr.run(open_ovn_databases).failed
    enter(lab, "c1", "mariadb -e 'CREATE DATABASE kept; CREATE TABLE kept.t (id INT PRIMARY KEY); INSERT kept.t VALUES (1)'")
    enter(lab, "c1", DECLARE_QUEUE)
    assert ask_northbound(lab, "c1", "ls-add kept") == ""
    assert ask_northbound(lab, "c1", "ls-list", certificate="host") == "refused\n"  # that of a chassis

    for end in (lab.stop, lab.kill):
        end("c1")
        lab.start("c1")
        wait_for(lambda: has_rows(lab, "c1"), 120, "a commit")
    nr = site(lab, "c1")
    assert well(galera.deploy().run(nr)).changed == ()
    assert well(CLUSTERS.run(nr)).changed == ()


def test_a_second_member_ends_the_bootstrap(lab: Lab) -> None:
    """The first member could otherwise start a second cluster."""
    well(galera.add_member(member="c2").run(site(lab, "c1", "c2")))
    assert has_rows(lab, "c2")
    assert lab.enter("c1", "test", "-e", LONE_BOOTSTRAP).returncode == 1
    enter(lab, "c1", "systemctl restart mariadb")
    assert enter(lab, "c1", """mariadb -Ne "SHOW STATUS LIKE 'wsrep_cluster_size'" """).split()[1] == "2"


def test_two_members_join(lab: Lab) -> None:
    """They do not depend on /etc/hosts, and the first member does not restart."""
    assert lab.enter("c1", "getent", "hosts", "c3").returncode != 0
    process = enter(lab, "c1", MAIN_PROCESS)
    nr = nornir(lab, {"controller": list(HOSTS)}, DATA)
    well(CLUSTERS.run(nr))
    assert well(CLUSTERS.run(nr)).changed == ()
    assert enter(lab, "c1", MAIN_PROCESS) == process


def test_the_members_encrypt_their_messages(lab: Lab) -> None:
    """The same capture finds the text of a plain connection. A client with the cookie and without a certificate is refused."""
    enter(lab, "c2", START_CAPTURE)
    enter(lab, "c1", SEND_TO_C2, address(lab, "c2"))
    assert set(enter(lab, "c2", STOP_CAPTURE).split()) == {"readable-by-udp"}
    assert enter(lab, "c1", PLAIN_PING) == "pang"


def test_a_new_secret_locks_out_the_old_cookie_and_ca(lab: Lab) -> None:
    """Each member restarts with its new certificate. The queue keeps its three copies."""
    old = enter(lab, "c1", f"cat {COOKIE}")
    enter(lab, "c1", f"cp {ERLANG_CERTIFICATE} /root/old.pem")
    nr = nornir(lab, {"controller": list(HOSTS)}, WITH_NEW_SECRET)
    well(CLUSTERS.run(nr))
    assert well(CLUSTERS.run(nr)).changed == ()
    for host in HOSTS:
        assert lab.enter(host, "rabbitmqctl", "--erlang-cookie", old, "ping").returncode != 0
    assert [enter(lab, "c1", PING_WITH, file) for file in ("/root/old.pem", ERLANG_CERTIFICATE)] == ["pang", "pong"]
    wait_for(lambda: lab.enter("c2", "rabbitmq-queues", "quorum_status", "q").stdout.count("follower") == 2, 120, "all copies")

    enter(lab, "c3", f"printf changed >{COOKIE}")  # by hand, while the server runs
    well(CLUSTERS.run(nr))


def test_the_first_member_loses_its_disk(lab: Lab) -> None:
    """It joins again like a new one, and does not bootstrap. The queue gets its third copy back."""
    enter(lab, "c1", LOSE_DATA)
    nr = nornir(lab, {"controller": list(HOSTS)}, WITH_NEW_SECRET)
    assert CLUSTERS.run(nr, dry_run=True).exit_code == 3
    well(CLUSTERS.run(nr))
    assert well(CLUSTERS.run(nr)).changed == ()
    wait_for(lambda: lab.enter("c1", "rabbitmq-queues", "quorum_status", "q").stdout.count("follower") == 2, 120, "all copies")


def test_three_members_survive_the_loss_of_one(lab: Lab) -> None:
    """The majority includes the member that was replaced."""
    lab.kill("c3")
    wait_for(lambda: ask_northbound(lab, "c2", "--may-exist ls-add later") == "", 120, "a write to OVN")
    assert "(kept)" in ask_northbound(lab, "c1", "ls-list")
    wait_for(lambda: "leader" in lab.enter("c2", "rabbitmq-queues", "quorum_status", "q").stdout, 120, "a leader of the queue")
