"""Maintenance of a running cloud: health of its services, rotation of Keystone's keys, and logins to Horizon."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from nornir_stack.tasks.maintenance.check_health import check_health, host_health
from nornir_stack.tasks.maintenance.health.checks.namespaces import NAMESPACES
from nornir_stack.tasks.maintenance.health.checks.rabbitmq import RABBITMQ
from nornir_stack.tasks.openstack.keystone.fernet_keys import rotate_keys
from nornir_stack.tasks.openstack.services.common_options import AUTHORITY
from tests.integration.cloud_lab import ADMIN, asked, enter, well
from tests.integration.cloud_site import INTERNAL_NAME, PUBLIC_NAME
from tests.integration.conftest import nornir

if TYPE_CHECKING:
    from nornir.core import Nornir

    from nornir_stack.lab import Lab

AGED = "touch -d '50 days ago' /etc/keystone/fernet-keys/*"
KEYS = "cd /etc/keystone/fernet-keys && sha256sum -- * && stat -c '%a %U %n' -- *"
# A second Keystone that missed all key rotations.
BEHIND = "install -d -m 700 -o keystone -g keystone /etc/keystone/fernet-keys && printf stale >/etc/keystone/fernet-keys/0"
# Delete what Keystone and Horizon cached in memcached. Keystone must then decrypt each token, and Horizon's sessions expire.
FORGET = "systemctl restart memcached"
HOLDS = 'curl -s -o /dev/null -w "%{http_code}" --cacert "$3" -H "X-Auth-Token: $1" -H "X-Subject-Token: $1" "https://$2:5000/v3/auth/tokens"'
# Log in like a browser: with the form's CSRF token, the cookies, redirects, and the referrer that Django requires with HTTPS.
LOGIN = r"""
set -e
cd /root
url=https://$1/horizon
export CURL_CA_BUNDLE=$3
curl -s -o /dev/null -w '%{http_code} %{redirect_url}\n' -b jar -c jar "$url/project/"
curl -s -o page -b jar -c jar "$url/auth/login/"
word=$(sed -n 's/.*csrftoken[[:space:]]*//p' jar)
region=$(sed -n 's/.*name="region" value="\([^"]*\)".*/\1/p' page)
curl -s -L -o page -w '%{http_code} %{url_effective}\n' -b jar -c jar -e "$url/auth/login/" -d "csrfmiddlewaretoken=$word" \
    -d "region=$region" -d domain=Default -d username=admin -d "password=$2" "$url/auth/login/"
grep -c auth/logout page
"""


def surveyed(nr: Nornir) -> dict[str, str]:
    """Return what check_health reports about RabbitMQ, keys, namespaces and ports of a controller and a network node."""
    report = check_health().run(nr)
    rabbit = report.value(host_health, "c1").readings.get(RABBITMQ)
    assert rabbit is not None
    assert rabbit.queues
    assert "event.sample" not in {queue.name for queue in rabbit.queues}  # Ceilometer's queue has no reader
    spaces = report.value(host_health, "net1").readings.get(NAMESPACES)
    assert {one.name.partition("-")[0] for one in spaces} == {"qrouter", "qdhcp"}
    told = [one for host in ("c1", "net1") for one in report.value(host_health, host).problems]
    return {one.subject: one.text for one in told if one.subject in {"rabbitmq", "keys", "namespaces", "ports"}}


def made_and_deleted(c: Any) -> None:
    """Create and delete a volume and an image. Cinder and Glance keep their rows in the database."""
    volume = c.block_storage.create_volume(name="gone", size=1)
    c.block_storage.wait_for_status(volume, "available", ["error"], wait=300)
    c.block_storage.delete_volume(volume)
    c.block_storage.wait_for_delete(volume, wait=300)
    image = c.image.create_image(name="gone", disk_format="raw", container_format="bare", data=b"\0", os_distro="none")
    c.image.delete_image(image)


def keys_rotated(lab: Lab, nr: Nornir) -> None:
    """A dry run changes no key.

    The first run rotates the keys and copies them to the second Keystone. The second run changes nothing.

    A token from before the rotation stays valid without the cache. The report contains no key.
    """
    enter(lab, "n1", BEHIND)
    token = asked(nr, lambda c: c.session.get_token())
    pair = nornir(lab, {"controller": ["c1", "n1"]})
    before = enter(lab, "c1", KEYS)
    assert rotate_keys().run(pair, dry_run=True).exit_code == 3
    assert enter(lab, "c1", KEYS) == before
    report = well(rotate_keys().run(pair))
    assert [line.partition(": ")[0].split()[-1] for line in report.changed] == ["n1", "c1", "n1"]
    after = enter(lab, "c1", KEYS)
    assert after != before
    assert enter(lab, "n1", KEYS) == after
    assert not any(key in report.to_json() for key in enter(lab, "c1", "cat /etc/keystone/fernet-keys/*").split("=") if key)
    enter(lab, "c1", FORGET)
    assert enter(lab, "c1", HOLDS, token, INTERNAL_NAME, AUTHORITY) == "200"
    assert well(rotate_keys(days=7).run(pair)).changed == ()
    assert enter(lab, "c1", KEYS) == after
    enter(lab, "n1", "rm -r /etc/keystone/fernet-keys")


def logged_in(lab: Lab) -> None:
    """The administrator can log in to the dashboard, also with the cookie of an expired session."""
    enter(lab, "c1", "rm -f /root/jar")
    for _ in range(2):
        away, home, shown = enter(lab, "c1", LOGIN, PUBLIC_NAME, ADMIN, AUTHORITY).splitlines()
        assert away.startswith("302 ")
        assert "/auth/login/" in away
        assert home.startswith("200 ")
        assert "/auth/login/" not in home
        assert int(shown)
        enter(lab, "c1", FORGET)
