"""`horizon.tune` on scripted hosts, and its real script: Apache restarts only with a configuration that works."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from nornir_stack import bind, hosts
from nornir_stack.tasks.openstack.horizon.apache_mpm import REDHAT
from nornir_stack.tasks.openstack.horizon.tune import _MEASURE_PAGE, _READ_STATE, _SWITCH_MPM, apache_mpm, tune
from tests.unit.fleets import fleet
from tests.unit.maintenance.models import Systemd, plain_changes, run_script
from tests.unit.scripted import Reply, reasons
from tests.unit.system.models import STALE

if TYPE_CHECKING:
    from pathlib import Path

    from nornir_stack.commands import Command
    from tests.unit.scripted import Script, ScriptedHost, Site

STEPS = [
    "write /etc/apache2/conf-enabled/nornir-stack-mpm.conf",
    "enable mpm_event, disable mpm_prefork",
    "systemctl restart -- apache2.service",
]
FIRST, SECOND = ([f"{name}: {step}" for step in STEPS] for name in ("ctl1", "ctl2"))
MPM_CONF = "LoadModule mpm_prefork_module a.so\n#LoadModule mpm_event_module b.so\n"


class Apache:
    """Apache with the MPM prefork. `modules` are Debian's links, or Red Hat's lines."""

    def __init__(self, host: ScriptedHost) -> None:
        self._host = host
        self.modules = ""
        Systemd(host, "apache2.service", "httpd.service")
        host.answer(_READ_STATE, self._read)
        host.answer(_MEASURE_PAGE, "200 0.1\n")
        host.answer("a2enconf", lambda _: setattr(self, "modules", ""))

    def _read(self, _: Command) -> str:
        enabled = "event" if self._host.commands(_SWITCH_MPM) else "prefork"
        running = "event" if self._host.commands("systemctl restart") else "prefork"
        sections = {
            "names": f"mpm_{enabled}.load\n{self.modules}",
            "mpm": self._host.files.get(REDHAT.mpm_conf, ""),
            "modules": self.modules,
            "maps": f"mod_mpm_{running}.so",
        }
        return "".join(f"\x1e{name}\n{text}" for name, text in sections.items())


def controllers(scripted: Script, *, is_red_hat: bool = False) -> tuple[Site, Apache]:
    site = scripted(fleet({"controller": ["ctl1", "ctl2"]}))
    Apache(site["ctl2"])
    if is_red_hat:
        site["ctl1"].files |= {"/etc/os-release": 'ID=rocky\nID_LIKE=rhel\nVERSION_ID="9.4"\n', REDHAT.mpm_conf: MPM_CONF}
    return site, Apache(site["ctl1"])


def test_one_controller_restarts_after_the_other(scripted: Script) -> None:
    """A second run changes nothing."""
    site, _ = controllers(scripted)
    assert site.run(tune()).ok
    assert site.run(tune()).ok
    assert site.changes == [*FIRST, *SECOND]


def test_a_lost_restart_is_made_up_for(scripted: Script) -> None:
    """An earlier run has written the numbers of workers."""
    site, _ = controllers(scripted)
    site.run(tune())
    site["ctl2"].answer("and the times of its files", STALE)
    assert site.run(tune()).changed == ("apache ctl2: systemctl restart -- apache2.service",)


def test_php_keeps_its_mpm_unless_it_may_move(scripted: Script) -> None:
    """Apache would not start with PHP and the MPM event."""
    site, apache = controllers(scripted)
    apache.modules = "php8.4.load\n"
    assert "only works with prefork" in site.refusal(tune())
    assert "only works with prefork" in site.refusal(apache_mpm, on=hosts("ctl1"))
    assert site.run(tune(php="fpm"), limit="ctl1").ok
    assert site.changes == [FIRST[0], "ctl1: run php8.4 in php-fpm", "ctl1: systemctl start -- php8.4-fpm.service", *FIRST[1:]]


@pytest.mark.parametrize(
    ("fault", "reason", "changes"),
    [("switch", "Syntax error", FIRST[:2]), ("page", "now returns 500", FIRST), ("MPM", "but Apache has prefork", FIRST)],
)
def test_a_failure_spares_the_next_controller(scripted: Script, fault: str, reason: str, changes: list[str]) -> None:
    """Apache does not restart after a failed switch."""
    site, _ = controllers(scripted)
    faults = {
        "switch": (_SWITCH_MPM, Reply(exit_code=1, err="Syntax error")),
        "page": (_MEASURE_PAGE, lambda _: "500 0.1\n" if site.changes else "200 0.1\n"),
        "MPM": (_READ_STATE, "\x1enames\nmpm_prefork.load\n"),
    }
    site["ctl1"].answer(*faults[fault])  # type: ignore[arg-type]
    assert reason in reasons(site.run(tune()))
    assert site.changes == changes


def test_red_hat_s_file_is_tested_before_the_restart(scripted: Script) -> None:
    """A rejected file is restored. A dry run cannot test the file."""
    site, _ = controllers(scripted, is_red_hat=True)
    site["ctl1"].answer("apachectl configtest", Reply(exit_code=1))
    assert site.run(apache_mpm, on=hosts("ctl1"), dry_run=True).exit_code == 3
    assert "was restored" in reasons(site.run(apache_mpm, on=hosts("ctl1")))
    assert (site["ctl1"].files[REDHAT.mpm_conf], site["ctl1"].commands("systemctl restart")) == (MPM_CONF, [])
    site["ctl1"].answer("apachectl configtest")
    assert site.run(apache_mpm, on=hosts("ctl1")).ok
    assert plain_changes(site)[-2:] == [f"ctl1: write {REDHAT.mpm_conf}", "ctl1: systemctl restart -- httpd.service"]


def test_red_hat_s_modules_that_cannot_change(scripted: Script) -> None:
    """The file does not have the MPM, or PHP is loaded for all MPMs."""
    site, apache = controllers(scripted, is_red_hat=True)
    assert "has no line for mpm_worker" in site.refusal(bind(apache_mpm, mpm="worker"), on=hosts("ctl1"))
    apache.modules = "LoadModule php_module php.so\n"
    assert "install php-fpm" in site.refusal(bind(apache_mpm, php="fpm"), on=hosts("ctl1"))


@pytest.mark.parametrize(("exit_code", "enabled"), [(0, "mpm_event"), (1, "mpm_prefork")])
def test_debian_s_old_mpm_returns_after_a_failed_test(tmp_path: Path, exit_code: int, enabled: str) -> None:
    """So a later restart of Apache succeeds."""
    (tmp_path / "mpm_prefork").touch()
    programs = {"a2enmod": 'touch "$2"', "a2dismod": 'rm "$3"', "apache2ctl": f"exit {exit_code}"}
    assert run_script(_SWITCH_MPM, "event", "prefork", folder=tmp_path, **programs) == (exit_code, "")
    assert [path.name for path in tmp_path.glob("mpm_*")] == [enabled]


def test_the_wanted_mpm_is_not_disabled(scripted: Script) -> None:
    """Two MPMs are enabled."""
    site, apache = controllers(scripted)
    apache.modules = "mpm_event.load\n"
    assert site.run(apache_mpm, on=hosts("ctl1")).ok
    assert site["ctl1"].commands(_SWITCH_MPM)[0].argv[4:] == ("event", "prefork")
