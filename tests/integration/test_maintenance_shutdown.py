"""Shut down and start real hosts: three members of a cluster, and a controller with simulated services."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from nornir_stack.execution.host_runner import survey
from nornir_stack.tasks.galera.deploy import deploy
from nornir_stack.tasks.galera.health_endpoint import DRAIN_FLAG
from nornir_stack.tasks.galera.member.declared import DB as DB_ROLE
from nornir_stack.tasks.galera.member.observe import member_status
from nornir_stack.tasks.maintenance.patch import patch
from nornir_stack.tasks.maintenance.power import shutdown, startup
from nornir_stack.tasks.maintenance.service_state import STATE_FILE
from tests.integration import security_updates
from tests.integration.cluster_lab import GALERA
from tests.integration.conftest import nornir

if TYPE_CHECKING:
    from collections.abc import Callable

    from nornir.core import Nornir

    from nornir_stack.lab import Lab

DB = ["db1", "db2", "db3"]
UNITS = ("keystone", "nova-api", "memcached")
UNIT = r"[Service]\nExecStart=/bin/sleep infinity\n[Install]\nWantedBy=multi-user.target\n"


@pytest.fixture(scope="module")
def lab(boot: Callable[..., Lab]) -> Lab:
    made = boot(*DB, "ctl1", image=dict.fromkeys(DB, "db"))
    inside(
        made,
        "ctl1",
        f"for unit in {' '.join(UNITS)}; do printf '{UNIT}' >/etc/systemd/system/$unit.service; done;"
        f" systemctl daemon-reload; systemctl start {' '.join(UNITS)}",
    )
    with fleet(made) as nr:
        assert deploy().run(nr).ok
    return made


def inside(lab: Lab, name: str, script: str) -> str:
    return lab.enter(name, "sh", "-c", script).stdout.strip()


def fleet(lab: Lab) -> Nornir:
    return nornir(lab, {"db": DB, "controller": ["ctl1"]}, {"db": {"galera": GALERA}})


def running(lab: Lab) -> list[str]:
    found = [name for name in DB if inside(lab, name, "systemctl is-active mariadb") == "active"]
    return found + [unit for unit in UNITS if inside(lab, "ctl1", f"systemctl is-active {unit}") == "active"]


def test_shutdown_and_startup(lab: Lab) -> None:
    """startup starts what shutdown stopped. The second run of each changes nothing."""
    with fleet(lab) as nr:
        everything = [*DB, *UNITS]
        assert running(lab) == everything
        plan = shutdown().run(nr, dry_run=True)
        assert plan.exit_code == 3, plan
        assert running(lab) == everything

        down = shutdown().run(nr)
        assert down.ok, down
        assert running(lab) == []
        (last,) = down.stage("database/last member").decided
        assert last.startswith("db3 stopped last, at ")
        assert "keystone.service" in inside(lab, "ctl1", f"cat {STATE_FILE}")
        again = shutdown().run(nr)
        assert again.ok, again
        assert again.changed == ()

        up = startup().run(nr)
        assert up.ok, up
        assert running(lab) == everything
        assert all(up.value(member_status, name).synced for name in DB)
        assert inside(lab, "ctl1", f"ls {STATE_FILE}") == ""
        once_more = startup().run(nr)
        assert once_more.ok, once_more
        assert once_more.changed == ()


def test_startup_after_an_unplanned_power_cut(lab: Lab) -> None:
    """All members were killed together. The cluster starts from the most advanced one."""
    for name in DB:
        inside(lab, name, "systemctl kill -s KILL mariadb; systemctl stop mariadb")
    with fleet(lab) as nr:
        up = startup().run(nr)
    assert up.ok, up
    assert running(lab) == [*DB, *UNITS]


def test_a_member_is_patched(lab: Lab) -> None:
    """The chain drains, stops, upgrades, starts and undrains the member while the others run.

    The second run changes nothing.
    """
    security_updates.make(lab, "db2")
    others = [inside(lab, name, "systemctl show -p MainPID --value mariadb") for name in ("db1", "db3")]
    with fleet(lab) as nr:
        done = patch().run(nr)
        assert done.ok, done
        stages = [stage.name.rpartition("/")[2] for stage in done.stages if stage.name.startswith("db2/")]
        assert stages == ["drain", "stop", "upgrade", "start", "undrain", "check services"]
        assert inside(lab, "db2", "dpkg-query -W -f '${Version}' iputils-ping").endswith(".1")
        assert survey(nr, member_status, DB_ROLE)["db2"].synced
        assert inside(lab, "db2", f"ls {DRAIN_FLAG}") == ""
        again = patch().run(nr)
        assert again.ok, again
        assert again.changed == ()
    assert [inside(lab, name, "systemctl show -p MainPID --value mariadb") for name in ("db1", "db3")] == others
