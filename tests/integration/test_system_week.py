"""The tasks of an ordinary week on two real hosts: people, units, jobs, versions, reboots, a jump host, and the examples."""

# ruff: noqa: S604  `shell` is the shell of a user

import json
import subprocess
from pathlib import Path

import pytest

import nornir_stack
from nornir_stack import Chain, Secret, Stage, bind, hosts
from nornir_stack.cli.main import main
from nornir_stack.lab.host_system import wait_for
from nornir_stack.tasks import system
from scripts.examples import people, rollout
from tests.integration.conftest import nornir
from tests.unit.scripted import reasons

NAMES = ["node1", "node2"]
DRIFT = "find /etc /home /opt -xdev -printf '%p %m %u %s %C@\n' | sha256sum; systemctl show -p MainPID shop"
HASH = Secret(literal="$6$salt$" + "x" * 86)
SHOP = """\
[Service]
ExecStart=/usr/bin/perl /usr/local/bin/serve
[Install]
WantedBy=multi-user.target
"""
# The server answers with the status that its version has brought. Version 3.0 is not healthy.
APPLICATION = r"""
set -e
cat >/usr/local/bin/serve <<'END'
use IO::Socket::INET;
$SIG{PIPE} = "IGNORE";
my $status = `cat /opt/shop/status` || 200;
my $server = IO::Socket::INET->new(LocalAddr => "127.0.0.1:8080", Listen => 5, ReuseAddr => 1) or die;
while (my $client = $server->accept) { while (<$client>) { last if /^\r$/ } print $client "HTTP/1.0 $status X\r\n\r\n" }
END
mkdir -p /srv/shop/build/DEBIAN /srv/shop/build/opt/shop; cd /srv/shop
for version in 1.0 2.0 3.0; do
    printf 'Package: shop\nVersion: %s\nArchitecture: all\nMaintainer: N <n@example.invalid>\nDescription: x\n' \
        $version >build/DEBIAN/control
    if [ $version = 3.0 ]; then printf 500; else printf 200; fi >build/opt/shop/status
    dpkg-deb -b build $version.deb
    { cat build/DEBIAN/control; echo "Filename: ./$version.deb"; echo "Size: $(stat -c %s $version.deb)"
      echo "SHA256: $(sha256sum <$version.deb | cut -d' ' -f1)"; echo; } >>Packages
done
sed -i 's/^Version.*/Version: 0.9/' build/DEBIAN/control; dpkg-deb -b build '/srv/old shop.deb'
echo 'deb [trusted=yes] file:/srv/shop ./' >/etc/apt/sources.list.d/shop.list
"""


@pytest.fixture(scope="module")
def lab(boot):
    lab = boot(*NAMES, offered=("cron",))
    for name in NAMES:
        on(lab, APPLICATION, name)
    return lab


@pytest.fixture
def nr(lab):
    with nornir(lab, {"app": NAMES}) as nr:
        yield nr


def on(lab, script, host="node1"):
    done = lab.enter(host, "sh", "-c", script)
    assert done.returncode == 0, done.stderr
    return done.stdout.strip()


def run(nr, task, /, *, where=("node1",), dry_run=False, **arguments):
    return Chain("test", Stage("it", [bind(task, **arguments)], hosts(*where))).run(nr, dry_run=dry_run, wait=0)


def first_result(report):
    return report.stages[-1].hosts[0].tasks[0]


@pytest.fixture
def converges(lab, nr):
    def converge(task, /, **arguments):
        """Assert that a dry run changes nothing and shows the diff of the run, and that a second run changes nothing."""
        before = on(lab, DRIFT)
        dry = run(nr, task, dry_run=True, **arguments)
        assert (dry.exit_code, on(lab, DRIFT)) == (3, before), reasons(dry)
        first = run(nr, task, **arguments)
        assert first.ok, reasons(first)
        assert first.changed
        if "packages" not in first_result(first).diff:  # new lists may bring more details
            assert first_result(dry).diff == first_result(first).diff
        after = on(lab, DRIFT)
        again = run(nr, task, **arguments)
        assert (again.ok, again.changed, on(lab, DRIFT)) == (True, (), after), reasons(again)
        return first.value(task, "node1")

    return converge


@pytest.fixture
def refusal(lab, nr):
    def refuse(task, /, **arguments):
        """Assert that the dry run and the run fail alike, without a change. Return the reason."""
        before = on(lab, DRIFT)
        dry, real = run(nr, task, dry_run=True, **arguments), run(nr, task, **arguments)
        assert (dry.exit_code, real.exit_code, on(lab, DRIFT)) == (1, 1, before)
        assert reasons(dry) == reasons(real)
        return reasons(real)

    return refuse


def create_key(path):
    subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", path], check=True)
    return path.with_suffix(".pub").read_text().strip()


def log_in(lab, user, key, *argv):
    options = ["-F/dev/null", "-oIdentitiesOnly=yes", "-oBatchMode=yes", f"-oUserKnownHostsFile={lab.spec.state}/known_hosts"]
    address = lab.container("node1").address
    done = subprocess.run(["ssh", *options, "-i", key, f"{user}@{address}", *argv], capture_output=True, text=True, check=False)
    return done.stdout.strip() if done.returncode == 0 else None


def end_sessions(lab, user):
    on(lab, f"loginctl terminate-user {user}; while pgrep -u {user}; do sleep 0.1; done")


def test_the_life_of_a_user(lab, converges, refusal, tmp_path):
    """Real logins show each step."""
    laptop, phone = create_key(tmp_path / "laptop"), create_key(tmp_path / "phone")
    assert converges(system.group, group="dev", gid=2000) == system.Group(name="dev", gid=2000)
    lee = converges(system.user, user="lee", groups=["dev"], keys=[laptop], comment="Lee O'Neil", password_hash=HASH)
    assert (lee.uid, lee.group, lee.groups, lee.shell) == (1000, "lee", ("dev",), "/bin/bash")
    assert log_in(lab, "lee", tmp_path / "laptop", "id -Gn") == "lee dev"
    assert HASH.reveal() in on(lab, "getent shadow lee")
    assert converges(system.user, user="lee", groups=["adm"], shell="/bin/sh").groups == ("adm", "dev")
    assert converges(system.user, user="lee", groups=["adm"], exclusive=True, comment="").groups == ("adm",)
    converges(system.authorized_keys, user="lee", keys=[phone])
    assert converges(system.authorized_keys, user="lee", revoked=[laptop.rpartition(" ")[0]]) == (phone,)
    assert log_in(lab, "lee", tmp_path / "laptop", "true") is None
    assert converges(system.user, user="lee", locked=True).locked
    assert log_in(lab, "lee", tmp_path / "phone", "true") is None
    converges(system.user, user="lee", locked=False)
    assert log_in(lab, "lee", tmp_path / "phone", "setsid -f sleep 600 >/dev/null 2>&1") == ""
    assert "still has processes" in refusal(system.user, user="lee", present=False)
    end_sessions(lab, "lee")
    assert converges(system.user, user="lee", present=False) is None
    assert on(lab, "stat -c '%U %a' /home/lee") == "root 700"
    assert converges(system.user, user="next").uid > 1000
    assert on(lab, "find /home/lee -user next -o -group next") == ""
    converges(system.user, user="next", present=False, remove_home=True)
    assert "set uid=1000" in refusal(system.user, user="lee")
    converges(system.user, user="lee", uid=1000, group="dev")
    assert on(lab, "stat -c %U /home/lee") == "lee"
    assert "primary group of lee" in refusal(system.group, group="dev", present=False)
    converges(system.user, user="lee", present=False, remove_home=True)
    converges(system.group, group="dev", present=False)
    assert converges(system.user, user="daemon2", system=True).uid < 1000
    assert on(lab, "ls /home; ls /nonexistent 2>/dev/null; getent group dev lee; :") == ""


def test_a_login_by_sudo_keeps_its_rights(lab, converges, refusal):
    """Wrong rules are not written. Rules and a shell that lock the run out are restored."""
    own_key = (lab.spec.state / "id_ed25519.pub").read_text().strip()
    converges(system.user, user="ops", keys=[own_key])
    converges(system.sudoers, label="ops", rules="Cmnd_Alias LOOK = /bin/ls\nops ALL=(ALL) NOPASSWD: ALL")
    assert "sudoers.d/web:1" in refusal(system.sudoers, label="web", rules="ops ALL=(ALL")
    assert "LOOK" in refusal(system.sudoers, label="web", rules="Cmnd_Alias LOOK = /bin/cat")
    assert "not defined" in refusal(system.sudoers, label="web", rules="ops ALL=LOK")
    converges(system.sudoers, label="web", rules="www-data ALL=LOOK")
    converges(system.sudoers, label="web", present=False)
    with nornir(lab, {"app": NAMES}) as by_sudo:
        by_sudo.inventory.hosts["node1"].username = "ops"
        assert "so it was restored" in reasons(run(by_sudo, system.sudoers, label="ops", present=False))
        assert "so it was restored" in reasons(run(by_sudo, system.sudoers, label="ops", rules="ops ALL=/bin/ls"))
        assert "so it was restored" in reasons(run(by_sudo, system.user, user="ops", shell="/usr/sbin/nologin"))
        assert "logs in as ops" in reasons(run(by_sudo, system.user, user="ops", locked=True))
        assert run(by_sudo, system.user, user="ops", shell="/bin/sh", password_hash=HASH).ok
    assert log_in(lab, "ops", lab.spec.state / "id_ed25519", "sudo -n id -un") == "root"


def test_people_join_and_leave(lab, converges, tmp_path, monkeypatch):
    """The dry run of the example shows all changes, although each needs the one before."""
    monkeypatch.chdir(tmp_path)
    Path("keys").mkdir()
    for name in ("ada", "kim"):
        create_key(Path("keys", name))
    converges(people.staff)
    assert log_in(lab, "kim", "keys/kim", "sudo -n id -un") == "root"
    end_sessions(lab, "kim")
    Path("former").mkdir()
    Path("keys/kim.pub").rename("former/kim.pub")
    converges(people.staff)
    assert log_in(lab, "kim", "keys/kim", "true") is None
    assert log_in(lab, "ada", "keys/ada", "id -un") == "ada"


def test_a_unit_runs_with_its_files(lab, nr, converges, refusal):
    """This holds also if an earlier run ended after the write."""

    def limit():
        return on(lab, "awk '/open files/ {print $4}' /proc/$(systemctl show -p MainPID --value shop)/limits")

    assert "ExecStrat" in refusal(system.unit, unit="shop.service", text=SHOP.replace("[Install]", "ExecStrat=x\n[Install]"))
    assert "no ExecStart" in refusal(system.unit, unit="shop.service", text="[Service]\nUser=root")
    converges(system.unit, unit="shop.service", text="[Service]\nExecStart=/opt/missing\nUser=nobody")
    assert converges(system.unit, unit="shop.service", text=SHOP, start=True).enabled
    assert run(nr, system.wait_for, port=8080).ok
    assert "is not ready after 1 s" in reasons(run(nr, system.wait_for, port=8081, timeout=1))
    assert "status 200 instead of 204" in reasons(run(nr, system.wait_for, url="http://localhost:8080", status=204, timeout=0))
    assert run(nr, system.wait_for, port=8081, dry_run=True).ok
    limits = {"unit": "shop.service", "drop_in": "limits"}
    assert "many" in refusal(system.unit, text="[Service]\nLimitNOFILE=many", **limits)
    converges(system.unit, text="[Service]\nLimitNOFILE=500", **limits)
    assert limit() == "500"
    on(lab, "sed -i s/500/600/ /etc/systemd/system/shop.service.d/limits.conf")
    converges(system.unit, text="[Service]\nLimitNOFILE=600", **limits)
    assert limit() == "600"
    converges(system.unit, present=False, **limits)
    assert limit() != "600"
    assert not converges(system.unit, unit="shop.service", present=False).exists
    assert on(lab, "pgrep -x perl; find /etc/systemd -name shop.service") == ""


def test_jobs_run_their_command_as_written(lab, nr, converges, refusal):
    """Quotes, `$`, `%` and backslashes reach the shell."""
    command = r"""printf '%s\n' "$(id -un) 5%" 'a\b' >/var/tmp/"""
    job = {"label": "report", "user": "daemon"}
    assert "Choose another label" in refusal(system.timer, label="ssh", command="true", schedule="daily")
    assert "will come" in refusal(system.timer, command="true", schedule="nightly", **job)
    assert "cron does not run" in refusal(system.cron_job, command="true", schedule="@daily", **job)
    assert run(nr, system.packages, present=["cron"]).ok
    assert run(nr, system.service, unit="cron", state="started").ok
    converges(system.cron_job, command=f"{command}cron", schedule="* * * * *", **job)
    assert "03:30:00" in converges(system.timer, command="true", schedule="Mon..Fri 03:30", **job).next_run
    converges(system.timer, command=f"{command}timer", schedule="*:*:0/5", **job)
    wait_for(lambda: on(lab, "cat /var/tmp/cron /var/tmp/timer; :") == "daemon 5%\na\\b\ndaemon 5%\na\\b", 130, "both jobs")
    converges(system.timer, label="report", present=False)
    converges(system.cron_job, label="report", present=False)
    assert on(lab, "systemctl list-units --all --no-legend 'report.*'; find /etc -name 'report*'") == ""


def test_versions_files_and_holds(lab, nr, converges, refusal):
    """A held package changes only together with its hold."""
    for version in ("2.0", "3.0", "1.0"):
        assert converges(system.packages, present=[f"shop={version}"]) == {"shop": version}
    assert "no repository has shop=4.0" in reasons(run(nr, system.packages, present=["shop=4.0"]))
    converges(system.packages, held=["shop"])
    assert "is held at 1.0" in refusal(system.packages, present=["shop=2.0"])
    converges(system.packages, present=["shop=2.0"], held=["shop"])
    assert on(lab, "apt-mark showhold; dpkg-query -W shop") == "shop\nshop\t2.0"
    converges(system.packages, present=["shop=1.0"], released=["shop"])
    assert converges(system.package_file, path="/srv/old shop.deb") == {"shop": "0.9"}
    on(lab, "echo text >/srv/text.deb")
    assert "is not a package" in refusal(system.package_file, path="/srv/text.deb")
    assert "does not exist" in refusal(system.package_file, path="/srv/none.deb")


def test_an_application_rolls_out_and_goes_back(lab, nr):
    """The second host never gets the bad version."""

    def versions():
        return [on(lab, "dpkg-query -W shop", name).split()[1] for name in NAMES]

    assert run(nr, system.packages, where=NAMES, present=["shop=1.0"]).ok
    assert run(nr, system.unit, where=NAMES, unit="shop.service", text=SHOP, start=True).ok
    assert run(nr, rollout.shop, where=NAMES, version="2.0", dry_run=True).exit_code == 3
    assert run(nr, rollout.shop, where=NAMES, version="2.0").ok
    assert run(nr, rollout.shop, where=NAMES, version="2.0").changed == ()
    untouched = on(lab, DRIFT, "node2")
    assert "status 500 instead of 200" in reasons(run(nr, rollout.shop, where=NAMES, version="3.0", timeout=2))
    assert (versions(), on(lab, DRIFT, "node2")) == (["2.0", "2.0"], untouched)
    assert run(nr, system.wait_for, where=NAMES, url="http://localhost:8080/health", timeout=0).ok
    assert run(nr, system.packages, present=["shop=1.0"]).ok
    direct = {"package": "shop", "version": "1.0", "unit": "shop", "port": 8080, "min_uptime": 1}
    assert run(nr, system.roll_out, **direct).changed == ("it node1: systemctl restart -- shop.service",)
    assert run(nr, system.roll_out, **direct).changed == ()
    on(lab, "systemctl stop shop")
    assert run(nr, system.roll_out, dry_run=True, **direct).exit_code == 3
    assert run(nr, system.roll_out, **direct).value(system.roll_out, "node1").restarted
    assert run(nr, system.unit, unit="shop.service", drop_in="short", text="[Service]\nRuntimeMaxSec=5").ok
    assert "after its start" in reasons(run(nr, rollout.shop, version="2.0"))
    assert run(nr, system.unit, unit="shop.service", drop_in="short", present=False, start=True).ok


def test_plain_hosts_behind_a_jump_host(lab, tmp_path):
    """The inventory is that of `init`. The second host sees the address of the first."""
    first, second = (lab.container(name).address for name in NAMES)
    assert main(["init", str(tmp_path), "--hosts", f"gate=root@{first},web=root@{second}:22"]) == 0
    extras = {"known_hosts": f"{lab.spec.state}/known_hosts", "client_keys": [f"{lab.spec.state}/id_ed25519"]}
    defaults = {"connection_options": {"ssh": {"extras": extras}}, "data": {"jump_host": "gate"}}
    (tmp_path / "inventory/defaults.yaml").write_text(json.dumps(defaults))
    inventory = str(tmp_path / "inventory")
    assert main(["exec", "echo $SSH_CLIENT >/run/client", "--limit", "w*&username=root", "-i", inventory]) == 0
    assert on(lab, "cat /run/client", "node2").split()[0] == first
    with nornir_stack.open(inventory) as nr:
        assert run(nr, system.facts, where=["gate", "web"]).ok


def test_hosts_reboot_in_turn(lab, nr):
    """A service that does not come back stops the run. A host that is switched off stays off."""

    def boots():
        return [on(lab, "cat /proc/sys/kernel/random/boot_id", name) for name in NAMES]

    before = boots()
    assert run(nr, system.reboot, where=NAMES, dry_run=True).exit_code == 3
    report = run(nr, system.reboot, where=NAMES, timeout=90)
    assert report.ok, reasons(report)
    after = boots()
    assert [report.value(system.reboot, name).boot_id for name in NAMES] == after
    assert not set(before) & set(after)
    on(lab, "touch /run/once")
    once = "[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=/bin/cat /run/once\n[Install]\nWantedBy=multi-user.target"
    assert run(nr, system.unit, unit="once.service", text=once, start=True).ok
    assert "once.service failed after the reboot" in reasons(run(nr, system.reboot, where=NAMES, timeout=90))
    assert boots()[1] == after[1]
    lab.enter("node2", "systemctl", "poweroff")
    wait_for(lambda: not lab.container("node2").running, 60, "the end of node2")
    assert run(nr, system.reboot, timeout=90).ok
    assert not lab.container("node2").running
