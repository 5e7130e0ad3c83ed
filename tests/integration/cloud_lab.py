"""Cloud hosts for tests, and a cloud that others installed: Keystone and Swift from a script, with plain HTTP."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from nornir.core.inventory import ConnectionOptions, Group, Host, ParentGroups
from ruamel.yaml import YAML

from nornir_stack.connections.openstack import get_openstack
from nornir_stack.secret import Secret
from tests.integration.conftest import nornir

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping
    from pathlib import Path

    from nornir.core import Nornir

    from nornir_stack.lab import Lab
    from nornir_stack.reports.report import Report

ADMIN, SERVICE = "adminpass", "swiftpass"
# One uwsgi process, because the packaged number starts slowly. MariaDB, because in SQLite Keystone's readers lock out its
# writers.
KEYSTONE = r"""
set -e
systemctl start mariadb memcached
mysql -e "CREATE DATABASE keystone; GRANT ALL ON keystone.* TO keystone@localhost IDENTIFIED BY '$2'"
cd /etc/keystone
sed -i -e '/^connection *=/d' -e "s#^\[database\]#&\nconnection = mysql+pymysql://keystone:$2@localhost/keystone#" \
    -e 's/^\[cache\]/&\nenabled = true\nbackend = oslo_cache.memcache_pool\nmemcache_servers = 127.0.0.1:11211/' keystone.conf
sed -i -E 's/^processes = .*/processes = 1/; s/^threads = .*/threads = 8/' keystone-uwsgi.ini
su -s /bin/sh keystone -c 'keystone-manage db_sync'
keystone-manage fernet_setup --keystone-user keystone --keystone-group keystone
keystone-manage credential_setup --keystone-user keystone --keystone-group keystone
u=http://$1:5000/v3/
su -s /bin/sh keystone -c "keystone-manage bootstrap --bootstrap-password $2 --bootstrap-region-id RegionOne \
--bootstrap-admin-url $u --bootstrap-internal-url $u --bootstrap-public-url $u"
systemctl start keystone
i=0; until curl -sf "$u" >/dev/null; do i=$((i + 1)); [ $i -lt 300 ] || exit 1; sleep 0.2; done
"""
# The state after packstack: the proxy asks a Keystone that does not exist, with the option names of Kilo.
SWIFT = r"""
set -e
cd /etc/swift
printf '[swift-hash]\nswift_hash_path_suffix = suff\nswift_hash_path_prefix = pref\n' >swift.conf
mkdir -p /srv/node/d1; chown -R swift:swift /srv/node
for x in account:6202 container:6201 object:6200; do
    n=${x%:*}
    swift-ring-builder $n.builder create 4 1 0 >/dev/null
    swift-ring-builder $n.builder add --region 1 --zone 1 --ip "$1" --port "${x#*:}" --device d1 --weight 100 >/dev/null
    swift-ring-builder $n.builder rebalance >/dev/null
    sed -i -E -e '/^(workers|mount_check|bind_ip) *=/d' \
        -e 's/^\[DEFAULT\]/&\nworkers = 1\nmount_check = false\nbind_ip = 0.0.0.0/' $n-server.conf
done
sed -i -E -e 's/^workers = .*/workers = 1/' -e 's/ tempauth / authtoken keystoneauth /' \
    -e 's/^\[app:proxy-server\]/&\naccount_autocreate = true/' proxy-server.conf
cat >>proxy-server.conf <<X
[filter:authtoken]
# packstack, 2015
signing_dir = /var/cache/swift
paste.filter_factory = keystonemiddleware.auth_token:filter_factory
identity_uri = http://$2:35357/
auth_uri = http://$2:5000
admin_tenant_name = services
admin_user = swift
admin_password = $3
delay_auth_decision = true
cache = swift.cache
[filter:keystoneauth]
use = egg:swift#keystoneauth
operator_roles = admin, SwiftOperator
X
chown -R swift:swift /etc/swift
systemctl enable --now swift-account swift-container swift-object swift-proxy
"""
# In a container, QEMU can use neither control groups nor its own namespaces.
LIBVIRT = r"""
mkdir -p /etc/libvirt
printf '%s\n' 'security_driver = "none"' 'cgroup_controllers = [ ]' 'namespaces = [ ]' >>/etc/libvirt/qemu.conf
"""
# Open vSwitch in userspace sets a NIC's flags to values that it read earlier. Sometimes this undoes libvirt's "up", also on an
# idle machine. With this file, systemd-networkd sets the NIC up again.
TAPS = r"""
printf '[Match]\nName=tap*\n[Link]\nActivationPolicy=always-up\n[Network]\nLinkLocalAddressing=no\nIPv6AcceptRA=no\n' \
    >/etc/systemd/network/20-instances.network
networkctl reload
"""
# Open vSwitch in userspace sends the packets of a tunnel only from one of its own bridges.
# The image has the controller's packages too, and the unit of nova-compute would start them.
NODE = r"""
set -e
systemctl mask keystone mariadb rabbitmq-server
systemctl start openvswitch-switch
ovs-vsctl --may-exist add-br br-data -- set bridge br-data datapath_type=netdev -- --may-exist add-port br-data data1
cd /etc/systemd/network
printf '[Match]\nName=br-data\n[Network]\nAddress=%s/24\n' "$1" >20-br-data.network
printf '[Match]\nName=data1\n[Link]\nARP=no\n[Network]\nLinkLocalAddressing=no\n' >20-data1.network
networkctl reload
"""
# A transaction writes a row that another one has changed since its first read.
_RACE = r"""
mariadb -N <<'END'
CREATE DATABASE race;
CREATE TABLE race.t (id INT PRIMARY KEY, writer TEXT) SELECT 1 AS id, 'nobody' AS writer;
BEGIN;
SELECT writer INTO @first FROM race.t;
\! mariadb -e "UPDATE race.t SET writer = 'other'"
UPDATE race.t SET writer = 'last';
COMMIT;
SELECT writer FROM race.t;
DROP DATABASE race;
END
"""


def enter(lab: Lab, node: str, script: str, *words: str) -> str:
    """Run a script on a host, assert that it succeeds, and return its output."""
    done = lab.enter(node, "sh", "-c", script, "sh", *words)
    assert done.returncode == 0, done.stderr[-3000:]
    return done.stdout


def mask_controller_services(lab: Lab, *nodes: str) -> None:
    """Keep hosts from starting the controller's services. The image has them all, and the units of OpenStack want them."""
    for node in nodes:
        enter(lab, node, "systemctl mask keystone mariadb rabbitmq-server")


def last_writer_wins(lab: Lab, node: str) -> bool:
    """Whether this host's database behaves as Nova expects when it deletes an instance while Neutron reports its port."""
    return lab.enter(node, "sh", "-c", _RACE).stdout == "last\n"


def address(lab: Lab, node: str) -> str:
    return lab.spec.host(node).address.partition("/")[0]


def cloud(
    lab: Lab, folder: Path, roles: Mapping[str, list[str]], data: Mapping[str, Mapping[str, Any]] | None = None
) -> Nornir:
    """Return the inventory of a cloud that others installed. Its Keystone runs on c1."""
    nr = nornir(lab, roles, data)
    add_api(nr, folder / "clouds.yaml", f"http://{address(lab, 'c1')}:5000/v3", interface="internal")
    return nr


def add_api(nr: Nornir, clouds_file: Path, keystone: str, **options: str) -> None:
    """Add the host `cloud1`, which logs in as admin, and write its clouds.yaml."""
    domains = {"user_domain_name": "Default", "project_domain_name": "Default"}
    auth = {"auth_url": keystone, "username": "admin", "project_name": "admin", **domains}
    with clouds_file.open("w") as file:
        YAML().dump({"clouds": {"trial": {"region_name": "RegionOne", **options, "auth": auth}}}, file)
    extras = {"cloud": "trial", "clouds_file": str(clouds_file), "password": Secret(literal=ADMIN)}
    group = nr.inventory.groups.setdefault("cloud", Group("cloud"))
    nr.inventory.hosts["cloud1"] = Host(
        "cloud1",
        groups=ParentGroups([group]),
        data={"connection": "openstack"},
        connection_options={"openstack": ConnectionOptions(None, None, None, None, None, extras)},
        defaults=nr.inventory.defaults,
    )


def well(report: Report) -> Report:
    """Assert that a run succeeded. The assertion shows all problems."""
    problems = [f"{each.name}: {problem}" for each in report.stages for problem in each.problems]
    assert report.ok, "\n".join(problems)
    return report


def asked(nr: Nornir, look: Callable[[Any], Any]) -> Any:
    """Query the cloud without the library's tasks."""
    return get_openstack(nr.inventory.hosts["cloud1"], nr.config).change(look)


def renewed(nr: Nornir) -> None:
    """Log in again. A login keeps its old service catalog, and restarted services close its connections."""
    get_openstack(nr.inventory.hosts["cloud1"], nr.config).renew()


def endpoints(nr: Nornir) -> dict[tuple[str, str], tuple[str, str]]:
    """Map each service name and interface to the endpoint's ID and URL."""

    def look(c: Any) -> dict[tuple[str, str], tuple[str, str]]:
        names = {each.id: each.name for each in c.identity.services()}
        return {(names[each.service_id], each.interface): (each.id, each.url) for each in c.identity.endpoints()}

    found: dict[tuple[str, str], tuple[str, str]] = asked(nr, look)
    return found
