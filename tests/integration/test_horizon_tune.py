"""Horizon behind a real Apache: its MPM, PHP, the dashboard's processes and the login page."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from nornir_stack.results.status import Status
from nornir_stack.tasks.openstack.horizon.sessions import SESSIONS
from nornir_stack.tasks.openstack.horizon.tune import tune, tune_host
from tests.integration.conftest import nornir

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from nornir_stack.lab import Lab
    from nornir_stack.reports.report import Report

pytestmark = pytest.mark.cloud
SETTINGS = "/etc/openstack-dashboard/local_settings.py"
LOGIN = "http://localhost/horizon/auth/login/"
CONF = "/etc/apache2/conf-enabled/nornir-stack-mpm.conf"
# Print the number of threads of each process that loaded Python's libraries. Apache's own processes have 25 threads and a few,
# the dashboard's have more than 50.
SERVING = r"""
for p in $(pgrep apache2); do
    if grep -q 'dist-packages/.*\.so' /proc/$p/maps; then sed -n 's/^Threads:[[:space:]]*//p' /proc/$p/status; fi
done
"""
PHP = """
export DEBIAN_FRONTEND=noninteractive
apt-get -q update && apt-get -q -y --no-install-recommends install libapache2-mod-php php-fpm
"""
# The state after an installation of PHP, and the settings that the dashboard needs for its login page.
BEFORE = f"""
rm -f {CONF}
a2dissite -q default-ssl; a2disconf -q php8.2-fpm
a2dismod -q -f mpm_event mpm_worker; a2enmod -q mpm_prefork; a2enmod -q php8.2
sed -i "s/^ALLOWED_HOSTS = .*/ALLOWED_HOSTS = ['*']/" {SETTINGS}
sed -i "s#^OPENSTACK_KEYSTONE_URL = .*#OPENSTACK_KEYSTONE_URL = 'http://10.0.0.1:5000/v3'#" {SETTINGS}
systemctl restart apache2
"""


@pytest.fixture(scope="module")
def lab(boot: Callable[..., Lab]) -> Lab:
    lab = boot("web1", image="cloud", suite="bookworm")  # the command also maintains older clouds
    assert lab.enter("web1", "sh", "-c", PHP).returncode == 0
    return lab


@pytest.fixture(autouse=True)
def before(lab: Lab) -> Iterator[None]:
    inside(lab, BEFORE)
    yield
    inside(lab, "rm -f /etc/apache2/conf-enabled/zz-broken.conf")


def inside(lab: Lab, script: str) -> str:
    return lab.enter("web1", "sh", "-c", script).stdout.strip()


def run(lab: Lab, *, dry_run: bool = False, **words: str) -> Report:
    with nornir(lab, {"controller": ["web1"]}, {"controller": {"horizon": {"login": LOGIN}}}) as nr:
        return tune(**words).run(nr, dry_run=dry_run)  # type: ignore[arg-type]


def mpms(lab: Lab) -> str:
    """Return the MPM that Apache would load."""
    return inside(lab, "apache2ctl -M 2>/dev/null | grep -o 'mpm_[a-z]*'")


def test_php_within_apache_is_refused(lab: Lab) -> None:
    """PHP within Apache needs the prefork MPM. The chain refuses, changes nothing, and suggests `php=fpm`."""
    report = run(lab)
    assert report.stage("apache").host("web1").status is Status.FAILED
    assert "php=fpm" in report.stage("apache").host("web1").error
    assert report.changed == ()
    assert mpms(lab) == "mpm_prefork"


def test_event_mpm_with_php_fpm(lab: Lab) -> None:
    """With `php=fpm` the chain enables the event MPM, and php-fpm serves PHP. The login page answers before and after.

    A dry run and a second run change nothing.
    """
    plan = run(lab, dry_run=True, php="fpm")
    assert plan.exit_code == 3, plan
    assert mpms(lab) == "mpm_prefork"

    done = run(lab, php="fpm")
    assert done.ok, done
    seen = done.value(tune_host, "web1")
    assert (seen.mpm, seen.before.status, seen.after.status) == ("event", 200, 200)
    assert seen.after.seconds > 0
    assert mpms(lab) == "mpm_event"
    assert f"MaxRequestWorkers {seen.workers}" in inside(lab, f"cat {CONF}")
    assert "memcached" in inside(lab, f"cat {SESSIONS}")
    threads = [int(count) for count in inside(lab, SERVING).split()]
    assert threads
    assert min(threads) > 50, threads
    inside(lab, "echo '<?php echo 6*7;' >/var/www/html/x.php")
    assert inside(lab, "curl -s http://localhost/x.php") == "42"

    pid = inside(lab, "systemctl show -p MainPID --value apache2")
    again = run(lab, php="fpm")
    assert again.ok, again
    assert again.changed == ()
    assert inside(lab, "systemctl show -p MainPID --value apache2") == pid


def test_second_mpm_is_disabled(lab: Lab) -> None:
    """Apache does not start with two enabled MPMs. The chain disables all but one."""
    inside(lab, "a2dismod -q -f php8.2; ln -s ../mods-available/mpm_worker.load /etc/apache2/mods-enabled/")
    done = run(lab)
    assert done.ok, done
    assert inside(lab, "ls /etc/apache2/mods-enabled | grep mpm_.*load") == "mpm_event.load"
    assert mpms(lab) == "mpm_event"


def test_invalid_configuration_restores_the_old_mpm(lab: Lab) -> None:
    """If Apache rejects its configuration, the chain enables the old MPM again and does not restart Apache."""
    pid = inside(lab, "systemctl show -p MainPID --value apache2")
    inside(lab, "a2dismod -q -f php8.2; echo Nonsense >/etc/apache2/conf-enabled/zz-broken.conf")
    report = run(lab)
    assert report.exit_code == 1
    assert "Invalid command 'Nonsense'" in report.stage("apache").host("web1").error
    assert inside(lab, "ls /etc/apache2/mods-enabled | grep mpm_.*load") == "mpm_prefork.load"
    assert inside(lab, "systemctl show -p MainPID --value apache2") == pid
