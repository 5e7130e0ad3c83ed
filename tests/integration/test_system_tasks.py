"""The tasks of the base system on a real Debian: a dry run, a run, and a second run of each."""

from __future__ import annotations

import re
import threading
from typing import TYPE_CHECKING, Any

import pytest

from nornir_stack.chains.chain import Chain
from nornir_stack.commands import sh
from nornir_stack.connections import get_shell
from nornir_stack.execution.chain_parts import Stage, bind
from nornir_stack.node import Node
from nornir_stack.reports.report import Report
from nornir_stack.results.status import Status
from nornir_stack.results.task_result import Result
from nornir_stack.secret import Secret
from nornir_stack.selection.selectors import all_hosts
from nornir_stack.tasks.system.clock import clock
from nornir_stack.tasks.system.facts import facts
from nornir_stack.tasks.system.files.templates import template
from nornir_stack.tasks.system.hostnames import hostname, hosts_file
from nornir_stack.tasks.system.people.authorized_keys import authorized_keys
from nornir_stack.tasks.system.selinux import file_context, selinux_mode
from nornir_stack.tasks.system.software.automatic_updates import UNATTENDED_UPGRADES_FILE, exclude_from_updates
from nornir_stack.tasks.system.software.packages import download_packages, packages
from nornir_stack.tasks.system.software.repositories import package_proxy, pin_packages, remove_repository, repository
from nornir_stack.tasks.system.sysctl import sysctl
from nornir_stack.tasks.system.systemd.services import reload_service, restart_service, service, service_status
from tests.integration.conftest import nornir

if TYPE_CHECKING:
    from collections.abc import Callable

    from nornir.core import Nornir
    from nornir.core.task import Task

    from nornir_stack.commands import Command, Output

KEY = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIJ7Rk3bKZ0qgYkWwC1r3K3x0b8c5m2nq9p0QwErTyUiO"
# Print change times of files, the content of /etc, some kernel settings, and the running services.
DRIFT = (
    r"{ find /etc /root /home /usr /var/lib/dpkg /var/lib/nornir-stack /var/lib/systemd -xdev ! -path '/var/lib/systemd/[rt]*'"
    r" -printf '%p %l %m %u %s %C@\n'; find /etc -type f -exec cat {} +; } 2>/dev/null | sha256sum;"
    r"cat /proc/sys/net/ipv4/ip_forward /proc/sys/kernel/hostname; systemctl list-units --plain --no-legend '*.service' | sort"
)
CRASHES_TWICE = r"""
set -e
cat >/run/systemd/system/crashes.service <<'END'
[Unit]
StartLimitIntervalSec=1h
StartLimitBurst=3
[Service]
ExecStart=/bin/sh -c 'echo >>/run/starts; wc -l </run/starts | grep -qvx [12] && touch /run/stays && exec sleep infinity'
Restart=always
END
systemctl daemon-reload
systemctl start crashes
timeout 60 sh -c 'until [ -e /run/stays ]; do sleep 0.1; done'
"""
# A package with a service that its postinst enables and starts, as Debian's packages do.
PACKAGE = r"""
set -e
mkdir -p /tmp/p/DEBIAN /tmp/p/lib/systemd/system
cat >/tmp/p/DEBIAN/control <<END
Package: stack-sleeper
Version: 1.0
Architecture: all
Maintainer: nobody <nobody@example.invalid>
Description: a service for tests
END
cat >/tmp/p/lib/systemd/system/stack-sleeper.service <<END
[Service]
ExecStartPre=/bin/sh -c 'echo started >>/root/sleeper.log'
ExecStart=/bin/sleep infinity
[Install]
WantedBy=multi-user.target
END
cat >/tmp/p/DEBIAN/postinst <<'END'
#!/bin/sh
set -e
if [ -p /root/hold-up ]; then cat /root/hold-up; fi
if [ -e /root/die ]; then kill -9 $$; fi
deb-systemd-helper unmask stack-sleeper.service >/dev/null
if deb-systemd-helper --quiet was-enabled stack-sleeper.service; then deb-systemd-helper enable stack-sleeper.service; fi
systemctl daemon-reload
deb-systemd-invoke start stack-sleeper.service
systemctl is-enabled stack-sleeper.service >/root/sleeper.enabled || :
END
chmod 755 /tmp/p/DEBIAN/postinst
mkdir -p /srv/repo
dpkg-deb --root-owner-group -b /tmp/p /srv/repo/stack-sleeper_1.0_all.deb >/dev/null
rm -rf /tmp/p
cd /srv/repo
deb=./stack-sleeper_1.0_all.deb
{ dpkg-deb -f $deb; echo "Filename: $deb"
  echo "Size: $(stat -c %s $deb)"; echo "SHA256: $(sha256sum $deb | cut -d' ' -f1)"; } >Packages
echo 'deb [trusted=yes] file:/srv/repo ./' >/etc/apt/sources.list.d/stack-test.list
"""


@pytest.fixture(scope="module")
def nr(boot: Callable[..., Any]) -> Nornir:
    lab = boot("node1")
    nr = nornir(lab, {"system": ["node1"]})
    on_node(nr, PACKAGE)
    return nr


@pytest.fixture
def bare(nr: Nornir) -> Nornir:
    """Remove socat, which the tests install as a small package. Other packages may have installed it."""
    on_node(nr, "apt-mark unhold socat; dpkg --purge --force-all socat")
    return nr


@pytest.fixture
def sleeper(bare: Nornir) -> Nornir:
    """Remove the tests' own package with all of its files."""
    nr = bare
    on_node(
        nr,
        "systemctl unmask stack-sleeper 2>/dev/null; systemctl stop stack-sleeper 2>/dev/null;"
        "dpkg --purge --force-all stack-sleeper;"
        "rm -rf /root/hold-up /root/die /root/sleeper.log /usr/sbin/policy-rc.d /var/lib/nornir-stack/no-start"
        " /etc/systemd/system-preset/00-nornir-stack-no-start.preset"
        " /etc/systemd/system/*/stack-sleeper* $(find /var/lib/systemd/deb-systemd-helper* -name 'stack-sleeper*');"
        "systemctl daemon-reload",
    )
    return nr


def on_node(nr: Nornir, script: str, *values: str) -> str:
    """Run a script on the host without a task, and return its output."""
    return get_shell(nr.inventory.hosts["node1"], nr.config).run(sh(script, *values), timeout=120).check().text


def run(nr: Nornir, function: Callable[..., Any], *, dry_run: bool = False, **arguments: Any) -> Report:
    return Chain("test", Stage("it", [bind(function, **arguments)], all_hosts)).run(nr, dry_run=dry_run)


def status(report: Report) -> Status:
    return report.hosts["node1"]


def error(report: Report) -> str:
    return report.stages[-1].hosts[0].error


def converges(nr: Nornir, function: Callable[..., Any], *, drift: str = DRIFT, **arguments: Any) -> Report:
    """Assert that a dry run changes nothing, the first run changes something, and a second run changes nothing."""
    before = on_node(nr, drift)
    dry = run(nr, function, dry_run=True, **arguments)
    assert on_node(nr, drift) == before
    assert dry.exit_code == 3, error(dry)
    first = run(nr, function, **arguments)
    assert status(first) is Status.CHANGED, error(first)
    after = on_node(nr, drift)
    again = run(nr, function, **arguments)
    assert status(again) is Status.OK, again.changed
    assert on_node(nr, drift) == after
    assert run(nr, function, dry_run=True, **arguments).exit_code == 0
    return first


def test_facts(nr: Nornir) -> None:
    """The facts of a container have its name, address and distribution, and the kind of container."""
    seen = run(nr, facts).value(facts, "node1")
    assert (seen.os, seen.family, seen.hostname, seen.init) == ("debian", "debian", "node1", "systemd")
    assert seen.virtualization == "systemd-nspawn"
    assert any(address.startswith("10.77.") for many in seen.addresses.values() for address in many)
    root = seen.find_mount("/etc/fstab")
    assert root is not None
    assert root.target == "/"
    assert root.free > 0
    assert len(seen.boot_id) == 36


def test_packages_come_and_go(bare: Nornir) -> None:
    """A package is installed, held, released and removed. A second run of each step changes nothing."""
    nr = bare
    installed = converges(nr, packages, present=["socat"], held=["socat"])
    assert re.match(r"\d", installed.value(packages, "node1")["socat"])
    assert on_node(nr, "apt-mark showhold") == "socat"
    converges(nr, packages, released=["socat"])
    converges(nr, packages, absent=["socat"])


def test_a_downloaded_package_needs_no_repository(bare: Nornir) -> None:
    """The download installs nothing. Afterwards apt has all that the installation needs, and then nothing is downloaded again."""

    def download(task: Task) -> Result[None]:
        node = Node(task)
        download_packages(node, ["socat", "bash"])
        return node.result()

    on_node(bare, "sed -i s/file:/copy:/ /etc/apt/sources.list && apt-get update")  # apt does not download from `file:`
    try:
        assert run(bare, download).changed == ("it node1: download socat",)
        assert on_node(bare, "command -v socat || :") == ""
        on_node(bare, "apt-get -y --no-download install socat")
        assert run(bare, download).changed == ()
    finally:
        on_node(bare, "sed -i s/copy:/file:/ /etc/apt/sources.list && apt-get update")


def test_nothing_to_do_is_one_round_trip(nr: Nornir, monkeypatch: pytest.MonkeyPatch) -> None:
    """If the connection is open and the package is installed, the task runs one command."""
    run(nr, packages, present=["bash"])
    shell = get_shell(nr.inventory.hosts["node1"], nr.config)
    commands: list[str] = []
    send = shell.run

    def counted(command: Command, **how: Any) -> Output:
        commands.append(command.line)
        return send(command, **how)

    monkeypatch.setattr(shell, "run", counted)
    nr.run(task=packages, present=["bash"])
    assert len(commands) == 1


def test_a_package_that_does_not_exist(bare: Nornir) -> None:
    """The error names the unknown package. The other packages are not installed either."""
    nr = bare
    report = run(nr, packages, present=["no-such-thing", "socat"])
    assert status(report) is Status.FAILED
    assert "node1: no repository has no-such-thing" in error(report)
    assert on_node(nr, "dpkg-query -W -f '${db:Status-Abbrev}' socat 2>/dev/null || true").strip() in {"", "un", "rc"}


def test_a_busy_dpkg_is_waited_for(sleeper: Nornir) -> None:
    """The task waits while another dpkg changes packages, and then installs its own."""
    nr = sleeper
    on_node(nr, "mkfifo /root/hold-up; dpkg -i /srv/repo/stack-sleeper_1.0_all.deb >/root/dpkg.log 2>&1 & sleep 0; exit 0")
    on_node(nr, "until pgrep -f '[s]tack-sleeper.postinst' >/dev/null; do sleep 0.1; done")
    found: list[Report] = []
    waiting = threading.Thread(target=lambda: found.append(run(nr, packages, present=["socat"])))
    waiting.start()
    other = nornir_beside(nr)
    on_node(other, "until pgrep -x -f 'sleep 1' >/dev/null; do sleep 0.1; done")
    assert waiting.is_alive()
    on_node(other, "echo on >/root/hold-up; rm -f /root/hold-up")
    waiting.join(60)
    assert status(found[0]) is Status.CHANGED, error(found[0])
    other.close_connections()
    run(nr, packages, absent=["socat"])


def nornir_beside(nr: Nornir) -> Nornir:
    """Return the same host with another connection."""
    host = nr.inventory.hosts["node1"]
    from nornir.core.inventory import Host, Hosts, Inventory  # noqa: PLC0415  only here

    twin = Host("node1", hostname=host.hostname, username=host.username, connection_options=host.connection_options)
    return nr.__class__(
        Inventory(Hosts({"node1": twin}), nr.inventory.groups, nr.inventory.defaults), nr.config, runner=nr.runner
    )


def test_installed_without_a_start(sleeper: Nornir) -> None:
    """With `no_start` the service does not start, now or at boot. The host's own policy-rc.d stays unchanged."""
    nr = sleeper
    on_node(nr, "printf '#!/bin/sh\\nexit 0\\n' >/usr/sbin/policy-rc.d; chmod 755 /usr/sbin/policy-rc.d")
    converges(nr, packages, present=["stack-sleeper"], no_start=True)
    assert on_node(nr, "cat /root/sleeper.enabled") == "disabled"  # what a boot after a power cut would have found
    assert on_node(nr, "cat /root/sleeper.log 2>/dev/null; systemctl is-enabled stack-sleeper; :") == "disabled"
    assert (
        on_node(
            nr,
            "cat /usr/sbin/policy-rc.d; rm /usr/sbin/policy-rc.d; ls -A -I written -I replaced /var/lib/nornir-stack 2>/dev/null; :",
        )
        == "#!/bin/sh\nexit 0"
    )


def test_a_database_server_without_a_start(nr: Nornir) -> None:
    """With `no_start`, Debian's mariadb-server never runs, and its unit is disabled. Its dependencies are installed."""
    report = run(nr, packages, present=["mariadb-server", "galera-4"], no_start=True)
    assert status(report) is Status.CHANGED, error(report)
    seen = run(nr, service_status, unit="mariadb.service").value(service_status, "node1")
    assert (seen.running, seen.enabled, seen.active_since) == (False, False, 0)
    assert "rsync" in on_node(nr, "dpkg-query -W rsync")
    run(nr, packages, absent=["mariadb-server", "galera-4"])


def test_without_no_start_debian_starts_it(sleeper: Nornir) -> None:
    """Without `no_start`, the tests' package starts its service. This shows that the tests above prove something."""
    run(sleeper, packages, present=["stack-sleeper"])
    assert on_node(sleeper, "cat /root/sleeper.log; systemctl is-enabled stack-sleeper") == "started\nenabled"


def test_an_installation_that_was_cut_is_finished_without_a_start(sleeper: Nornir) -> None:
    """If dpkg is killed during an installation with `no_start`, the next one completes it without starting the service."""
    nr = sleeper
    on_node(nr, "touch /root/die")
    cut = run(nr, packages, present=["stack-sleeper"], no_start=True)
    assert status(cut) is Status.FAILED
    assert on_node(nr, "ls /usr/sbin/policy-rc.d 2>/dev/null; :") == ""
    on_node(nr, "rm /root/die")
    later = run(nr, packages, present=["socat"])
    assert status(later) is Status.CHANGED, error(later)
    assert on_node(nr, "cat /root/sleeper.log 2>/dev/null; systemctl is-enabled stack-sleeper; dpkg --audit; :") == "disabled"
    assert on_node(nr, "ls -A -I written -I replaced /var/lib/nornir-stack /usr/sbin/policy-rc.d 2>/dev/null; :") in {
        "",
        "/var/lib/nornir-stack:",
    }
    run(nr, packages, absent=["socat"])


def test_nothing_goes_that_was_not_named(nr: Nornir) -> None:
    """A package is not removed while others need it. The error names them."""
    report = run(nr, packages, absent=["openssh-client"])
    assert status(report) is Status.FAILED
    assert "would be removed" in error(report)
    assert "openssh-server" in error(report)


def test_the_life_of_a_service(sleeper: Nornir) -> None:
    """A service is enabled, started, restarted, stopped and masked. A masked service cannot be started by mistake."""
    nr = sleeper
    run(nr, packages, present=["stack-sleeper"], no_start=True)
    up = converges(nr, service, unit="stack-sleeper.service", state="started", enabled=True).value(service, "node1")
    assert (up.running, up.enabled, up.pid > 1) == (True, True, True)
    again = run(nr, restart_service, unit="stack-sleeper.service").value(restart_service, "node1")
    assert again.active_since > up.active_since
    assert "Restart it instead" in error(run(nr, reload_service, unit="stack-sleeper.service"))
    converges(nr, service, unit="stack-sleeper.service", state="stopped", enabled=False)
    converges(nr, service, unit="stack-sleeper.service", masked=True)
    refused = run(nr, service, unit="stack-sleeper.service", state="started")
    assert "is masked" in error(refused)
    converges(nr, service, unit="stack-sleeper.service", masked=False, state="started")


def test_a_service_that_dies_says_why(nr: Nornir) -> None:
    """The error has the unit's status and the end of its journal, with redacted secrets."""
    word = Secret(literal="hunter2-hunter2")
    script = "echo the password is hunter2-hunter2; exit 7"
    word.reveal()
    on_node(
        nr,
        'printf \'[Service]\\nExecStart=/bin/sh -c "%s"\\n\' "$1" >/run/systemd/system/dies.service;systemctl daemon-reload',
        script,
    )
    report = run(nr, service, unit="dies.service", state="started")
    assert status(report) is Status.FAILED
    assert "status=7" in error(report)
    assert "the password is ********" in error(report)
    assert "hunter2" not in report.to_json()


def test_a_service_that_has_used_up_its_starts(nr: Nornir) -> None:
    """A service that crashed twice runs on the last start that systemd allows. It can still be restarted."""
    on_node(nr, CRASHES_TWICE)
    report = run(nr, restart_service, unit="crashes.service")
    assert status(report) is Status.CHANGED, report
    assert report.value(restart_service, "node1").running
    converges(nr, service, unit="crashes.service", state="stopped")


def test_an_unknown_unit(nr: Nornir) -> None:
    """A run refuses an unknown unit. A dry run accepts it, because an earlier task may install it."""
    assert "the service nope.service does not exist" in error(run(nr, service, unit="nope.service", state="started"))
    assert status(run(nr, service, unit="nope.service", state="started", dry_run=True)) is Status.CHANGED
    assert not run(nr, service_status, unit="nope.service").value(service_status, "node1").exists


def test_names(nr: Nornir) -> None:
    """The task manages its own block in /etc/hosts, keeps other lines, and removes the host's name from 127.0.1.1.

    `hostname` changes the name in the file and in the kernel.
    """
    on_node(nr, "printf '127.0.0.1 localhost\\n127.0.1.1 node1\\n# mine\\n' >/etc/hosts")
    converges(nr, hosts_file, entries={"10.77.9.9": ["node1", "dbcluster1"]})
    assert on_node(nr, "cat /etc/hosts") == (
        "127.0.0.1 localhost\n# mine\n# BEGIN nornir-stack: names of the inventory\n"
        "10.77.9.9 node1 dbcluster1\n# END nornir-stack"
    )
    assert "10.77.9.9" in on_node(nr, "getent hosts dbcluster1")
    converges(nr, hosts_file)
    assert "dbcluster1" not in on_node(nr, "cat /etc/hosts")
    converges(nr, hostname, to="other1")
    assert on_node(nr, "cat /etc/hostname; uname -n") == "other1\nother1"
    run(nr, hostname, to="node1")


def test_names_on_a_cloud_image(nr: Nornir) -> None:
    """cloud-init writes /etc/hosts from a template at each boot. So the task adds the hosts to the template too."""
    template = "/etc/cloud/templates/hosts.debian.tmpl"
    on_node(
        nr, 'mkdir -p "${1%/*}"; echo "127.0.1.1 {{fqdn}} {{hostname}}" >"$1"; echo "# a.) change $1" >/etc/hosts', template
    )
    converges(nr, hosts_file, entries={"10.77.9.9": ["node1"]})
    written = on_node(nr, 'cat "$1"; rm -r /etc/cloud; echo "127.0.0.1 localhost" >/etc/hosts', template)
    assert "10.77.9.9 node1" in written
    assert "{{hostname}}" not in written


def test_kernel_settings(nr: Nornir) -> None:
    """The settings apply immediately and are saved in a file. An unknown setting is refused, and nothing changes."""
    on_node(nr, "echo 0 >/proc/sys/net/ipv4/ip_forward; rm -f /etc/sysctl.d/90-nornir-stack*")
    converges(nr, sysctl, values={"net.ipv4.ip_forward": 1, "net.ipv4.tcp_rmem": "4096 131072 6000000"})
    assert on_node(nr, "cat /proc/sys/net/ipv4/ip_forward") == "1"
    before = on_node(nr, DRIFT)
    report = run(nr, sysctl, values={"net.ipv4.no_such_key": 1, "net.ipv4.ip_forward": 0})
    assert "has no setting net/ipv4/no_such_key" in error(report)
    assert on_node(nr, DRIFT) == before


def test_authorized_keys(nr: Nornir) -> None:
    """A key is added with the correct file modes. Other keys stay unless `exclusive` is set."""
    on_node(nr, "id kim 2>/dev/null || useradd -m kim; rm -rf /home/kim/.ssh")
    converges(nr, authorized_keys, user="kim", keys=[f"{KEY} one", f"{KEY[:-1]}P two"])
    assert on_node(nr, "stat -c '%a %U' /home/kim/.ssh /home/kim/.ssh/authorized_keys") == "700 kim\n600 kim"
    kept = converges(nr, authorized_keys, user="kim", keys=[f"{KEY} renamed"]).value(authorized_keys, "node1")
    assert kept == (f"{KEY} renamed", f"{KEY[:-1]}P two")
    converges(nr, authorized_keys, user="kim", keys=[f"{KEY} renamed"], exclusive=True)
    assert "the user nobody-here does not exist" in error(run(nr, authorized_keys, user="nobody-here", keys=[KEY]))


def test_repositories_and_what_goes_with_them(nr: Nornir) -> None:
    """apt accepts the files for a repository, a pin, a proxy and the blacklist.

    The tasks can also remove the repository and the proxy.
    """
    key = "/usr/share/keyrings/debian-archive-keyring.gpg"
    converges(nr, repository, label="extra", uri="http://deb.example.invalid/x", suite="bookworm", key=key, preferred=True)
    converges(nr, pin_packages, label="mariadb", packages=["mariadb-*"], to="version 1:1*")  # 10.11 or 11.8
    converges(nr, package_proxy, uri="http://proxy.example.invalid:3128")
    on_node(nr, "echo 'Acquire::http::Proxy \"http://other.example.invalid\";' >/etc/apt/apt.conf.d/95proxies")
    assert "apt reads Acquire::http::Proxy" in error(run(nr, package_proxy, uri="http://proxy.example.invalid:3128"))
    on_node(nr, "rm /etc/apt/apt.conf.d/95proxies")
    converges(nr, exclude_from_updates)
    dumped = on_node(nr, "apt-config dump")
    assert 'Acquire::http::Proxy "http://proxy.example.invalid:3128";' in dumped
    assert 'Unattended-Upgrade::Package-Blacklist:: "mariadb";' in dumped
    assert "deb.example.invalid" in on_node(nr, "apt-get --print-uris update")
    converges(nr, remove_repository, names=["extra"])
    converges(nr, package_proxy)
    on_node(nr, 'rm "$1" /etc/apt/preferences.d/mariadb.pref', UNATTENDED_UPGRADES_FILE)


def test_templates(nr: Nornir) -> None:
    """The file has the secret, the report does not. The error for a missing variable has its line, and nothing is written."""
    text = "host={{ host.name }}\n{% if on %}\npassword={{ word }}\n{% endif %}\n"
    values = {"on": True, "word": Secret(literal="opensesame")}
    report = converges(nr, template, path="/etc/thing.conf", text=text, values=values, mode="0600", source="thing.j2")
    assert on_node(nr, "cat /etc/thing.conf; stat -c %a /etc/thing.conf") == "host=node1\npassword=opensesame\n600"
    assert "opensesame" not in report.to_json()
    before = on_node(nr, DRIFT)
    broken = run(nr, template, path="/etc/thing.conf", text=text, values={"on": True}, source="thing.j2")
    assert "thing.j2:3: 'word' is undefined" in error(broken)
    assert on_node(nr, DRIFT) == before


def test_what_a_container_has_not(nr: Nornir) -> None:
    """In a container SELinux is absent, so its task is skipped. The clock is the one of this machine."""
    assert run(nr, selinux_mode).value(selinux_mode, "node1") == "absent"
    assert status(run(nr, file_context, path="/srv/mysql", type="mysqld_db_t")) is Status.SKIPPED
    seen = run(nr, clock).value(clock, "node1")
    assert (seen.service, seen.is_synchronized) == ("the host", True)
    assert abs(seen.offset) <= seen.uncertainty + 0.1
