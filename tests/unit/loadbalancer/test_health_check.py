"""A real HAProxy with our configuration checks the real script of the health endpoint, in a network namespace."""

import subprocess

import pytest

from nornir_stack.tasks.loadbalancer.backend_states import parse_backends
from nornir_stack.tasks.loadbalancer.haproxy_config import render_config
from tests.unit.galera.test_client_access import SYNCED, health_script
from tests.unit.loadbalancer.test_haproxy_config import SHOP, inventory

pytestmark = pytest.mark.heavy
# Each member has a health endpoint and a database port. The firewall of db2 blocks only the latter, and db3 is read-only.
MEMBERS = """
ip link set lo up
ip address add 10.0.0.20/24 dev lo
nft 'add table ip t; add chain ip t c { type filter hook input priority 0; }; add rule ip t c ip daddr 10.0.0.2 tcp dport 3306 reject'
export REMOTE_ADDR=10.0.0.9
for n in 1 2 3; do
    MEMBER=$n socat TCP-LISTEN:9200,bind=10.0.0.$n,fork EXEC:'sh health' 2>/dev/null &
    socat TCP-LISTEN:3306,bind=10.0.0.$n,fork EXEC:true 2>/dev/null &
done
until [ "$(ss -Hltn | wc -l)" = 6 ]; do sleep 0.1; done
haproxy -q -db -f haproxy.cfg &
ask() { echo "$1" | socat - UNIX-CONNECT:stats 2>/dev/null; }
until answer=$(ask 'show stat; show servers state') && [ "$(echo "$answer" | grep -c '^reads,db.*,L[47]')" = 3 ]; do sleep 0.1; done
echo "$answer"
"""


@pytest.mark.parametrize(("skip_name_resolve", "blocked_member"), [("ON", "DOWN"), ("OFF", "UP")])
def test_a_member_whose_database_port_is_blocked_gets_no_clients(tmp_path, skip_name_resolve, blocked_member):
    """A server that resolves names is not tried at that port, because it could block the load balancer for connecting in vain."""
    client = f"printf '{SYNCED}skip_name_resolve\\t{skip_name_resolve}\\n'; [ $MEMBER != 3 ] || printf 'read_only\\tON\\n'"
    (tmp_path / "health").write_text(health_script(tmp_path, client))
    known = inventory({"reads": {"port": 3306}})
    config = render_config(known.hosts["lb1"], known, SHOP).replace("/run/haproxy/admin.sock", "unix@stats")
    (tmp_path / "haproxy.cfg").write_text(config.replace("user haproxy", "").replace("group haproxy", ""))
    command = ["unshare", "--net", "--pid", "--kill-child", "sh", "-ec", MEMBERS]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, timeout=60, check=True)
    db1, db2, db3 = parse_backends(done.stdout)
    assert (db1.status, db2.status, db3.status) == ("UP", blocked_member, "DOWN")
    assert db3.check_result == "L7STS 503 read_only = ON"
    assert ("the port of the database" in db2.check_result) == (blocked_member == "DOWN")
