"""`loadbalancer.haproxy` writes only a configuration that HAProxy accepts. `set_server` drains only the named backend."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any
from unittest.mock import Mock

import pytest

from nornir_stack import ConnectError, ConnectReason, bind
from nornir_stack.tasks.loadbalancer.backend_states import backend_status, set_server
from nornir_stack.tasks.loadbalancer.haproxy import haproxy, install_on_new_host
from nornir_stack.tasks.loadbalancer.haproxy_config import CONFIG, STATE_FILE
from nornir_stack.tasks.loadbalancer.settings import LOADBALANCER
from tests.unit.loadbalancer.model import LISTENERS, create_site, declare
from tests.unit.scripted import Reply, reasons
from tests.unit.system.models import RUNNING, Apt, list_changes, run_with_stubs

if TYPE_CHECKING:
    from pathlib import Path

    from tests.unit.loadbalancer.model import Balancer
    from tests.unit.scripted import Script, Site

FOREIGN = "frontend shop\n    bind :80\n"
OTHER_PORT = {**LISTENERS, "reads": {"port": 3308}}
REJECTED = Reply(exit_code=1, err="[ALERT]    (7) : config : unknown keyword")


@pytest.fixture
def deployed(scripted: Script) -> tuple[Site, Balancer]:
    """Return a site whose one load balancer serves."""
    site, (balancer,) = create_site(scripted, "lb1")
    assert site.run(haproxy, on=LOADBALANCER).ok
    balancer.has_address = True
    balancer.host.sockets["/run/haproxy/admin.sock"]()  # the model loads its file for the first client
    site.changes.clear()
    balancer.host.sent.clear()
    return site, balancer


def test_a_rejected_configuration_is_not_written(deployed: tuple[Site, Balancer]) -> None:
    """HAProxy keeps the file with which it can start."""
    site, _ = deployed
    declare(site, listeners=OTHER_PORT)
    site["lb1"].answer("haproxy -c", REJECTED)
    assert "keeps the old one: unknown keyword" in site.refusal(haproxy, on=LOADBALANCER)


@pytest.mark.parametrize("reply", [REJECTED, Reply(exit_code=127)])
def test_the_first_configuration_is_checked_too(scripted: Script, reply: Reply) -> None:
    """Only a dry run continues without the program."""
    site, _ = create_site(scripted, "lb1")
    site["lb1"].files[CONFIG] = "global\n"
    site["lb1"].answer("haproxy -c", reply)
    assert "HAProxy rejects the new configuration" in site.refusal(haproxy, on=LOADBALANCER)


def test_a_file_that_haproxy_has_not_loaded_is_checked(deployed: tuple[Site, Balancer]) -> None:
    """The file is as declared, but HAProxy is stopped. So nothing shows that the file is valid."""
    site, balancer = deployed
    balancer.systemd.units["haproxy"]["ActiveState"] = "inactive"
    site["lb1"].answer("haproxy -c", REJECTED)
    assert "HAProxy rejects" in site.refusal(haproxy, on=LOADBALANCER)


def test_haproxy_checks_the_text_that_is_written(deployed: tuple[Site, Balancer], tmp_path: Path) -> None:
    """The real script passes the text to HAProxy, and ends with its exit code. Sections of others stay in the file."""
    site, _ = deployed
    site["lb1"].files[CONFIG] += FOREIGN
    assert site.run(haproxy, on=LOADBALANCER).ok
    (check,) = site["lb1"].commands("haproxy -c")
    assert run_with_stubs(check, tmp_path, {"haproxy": "cat >checked; exit 1"}) == (1, ["haproxy -c -f /dev/stdin"])
    assert (tmp_path / "checked").read_text() == site["lb1"].files[CONFIG]
    assert FOREIGN in site["lb1"].files[CONFIG]


def test_the_port_of_another_section_is_not_taken(deployed: tuple[Site, Balancer]) -> None:
    """HAProxy would accept both, and the kernel would divide the clients between them."""
    site, _ = deployed
    site["lb1"].files[CONFIG] += FOREIGN.replace(":80", ":3306")
    assert "'frontend shop' listens on :3306" in site.refusal(haproxy, on=LOADBALANCER)


def test_an_unchanged_load_balancer_is_not_reloaded(deployed: tuple[Site, Balancer]) -> None:
    """A reload would end the sessions of the writer."""
    site, _ = deployed
    assert site.run(haproxy, on=LOADBALANCER).ok
    assert site.changes == []


def test_a_reload_keeps_a_backend_drained(deployed: tuple[Site, Balancer]) -> None:
    """The new process loads the states, and so does a later start. Only the sessions of the writer end."""
    site, balancer = deployed
    balancer.admin_state = 8
    declare(site, listeners=OTHER_PORT)
    assert site.run(haproxy, on=LOADBALANCER).ok
    assert list_changes(site)[1:] == [f"lb1: write {CONFIG}", "lb1: reload haproxy.service and keep server states"]
    (states,) = balancer.loaded_states
    assert "1 writes 1 db1 10.0.0.11 8 3306" in states
    assert site["lb1"].files[STATE_FILE] == states
    assert balancer.orders == ["shutdown session 0x2"]


def test_a_later_start_loads_no_old_health(deployed: tuple[Site, Balancer]) -> None:
    """The reload needs it, but it would be outdated after a reboot."""
    site, balancer = deployed
    declare(site, listeners=OTHER_PORT)
    assert site.run(haproxy, on=LOADBALANCER).ok
    assert "db1" in balancer.loaded_states[0]
    assert "db1" not in site["lb1"].files[STATE_FILE]


def test_the_saved_states_follow_set_server(deployed: tuple[Site, Balancer]) -> None:
    """A deployment keeps them while HAProxy is stopped."""
    site, balancer = deployed
    balancer.admin_state = 1
    assert site.run(bind(set_server, server="db1", state="maint"), on=LOADBALANCER).ok
    saved = site["lb1"].files[STATE_FILE]
    assert "1 writes 1 db1 10.0.0.11 1 3306" in saved
    balancer.systemd.units["haproxy"]["ActiveState"] = "inactive"
    assert site.run(haproxy, on=LOADBALANCER).ok
    assert site["lb1"].files[STATE_FILE] == saved
    balancer.admin_state = 0
    assert site.run(bind(set_server, server="db1", state="ready"), on=LOADBALANCER).ok
    assert "db1" not in site["lb1"].files[STATE_FILE]


def test_states_of_a_later_format_are_refused(deployed: tuple[Site, Balancer]) -> None:
    site, _ = deployed
    site["lb1"].files[STATE_FILE] = "2\n"
    assert "has format 2" in site.refusal(haproxy, on=LOADBALANCER)


def test_a_socket_that_cannot_be_asked_is_not_a_stopped_haproxy(deployed: tuple[Site, Balancer]) -> None:
    """HAProxy may still send clients to a member."""
    site, _ = deployed
    site["lb1"].sockets["/run/haproxy/admin.sock"] = Mock(side_effect=ConnectError("timed out", ConnectReason.TIMEOUT))
    report = site.run(backend_status, on=LOADBALANCER)
    assert (report.exit_code, "timed out" in reasons(report)) == (1, True)


def test_a_configuration_that_haproxy_does_not_load_is_removed(deployed: tuple[Site, Balancer]) -> None:
    """The old file comes back, and no session ends."""
    site, balancer = deployed
    old = site["lb1"].files[CONFIG]
    declare(site, listeners=OTHER_PORT)
    site["lb1"].answer("systemctl reload -- haproxy")
    assert "still runs with the old configuration" in reasons(site.run(haproxy, on=LOADBALANCER))
    assert site["lb1"].files[CONFIG] == old
    assert balancer.orders == []


@pytest.mark.parametrize(
    ("failing", "commands"), [("systemctl reload -- haproxy", 1), ('cat >"$1.new"', 0)], ids=["reload", "states"]
)
def test_a_failed_command_ends_the_reload(deployed: tuple[Site, Balancer], failing: str, commands: int) -> None:
    """Without its saved states, HAProxy would send clients to a drained backend."""
    site, _ = deployed
    declare(site, listeners=OTHER_PORT)
    site["lb1"].answer(failing, Reply(exit_code=1, err="the cause"))
    assert "the cause" in reasons(site.run(haproxy, on=LOADBALANCER))
    assert len(site["lb1"].commands("systemctl reload")) == commands


def test_a_haproxy_of_others_is_reloaded(scripted: Script) -> None:
    """It does not have our socket. A restart would end the connections of its clients."""
    site, (balancer,) = create_site(scripted, "lb1")
    balancer.systemd.units["haproxy"] = dict(RUNNING)
    site["lb1"].files[CONFIG] = FOREIGN
    site["lb1"].sockets.clear()
    assert site.run(haproxy, on=LOADBALANCER).ok
    assert [change for change in site.changes if "haproxy.service" in change] == ["lb1: systemctl reload haproxy.service"]


def test_a_drain_ends_only_the_sessions_of_the_writer(deployed: tuple[Site, Balancer]) -> None:
    """A backend that is drained already gets no command."""
    site, balancer = deployed
    drain = bind(set_server, server="db1", state="drain")
    assert site.run(drain, on=LOADBALANCER).ok
    balancer.admin_state = 8
    assert site.run(drain, on=LOADBALANCER).ok
    assert site.run(bind(set_server, server="db1", state="ready"), on=LOADBALANCER).ok
    assert balancer.orders == [
        "set server reads/db1 state drain",
        "set server writes/db1 state drain",
        "shutdown sessions server writes/db1",
        "set server reads/db1 state ready",
        "set server writes/db1 state ready",
    ]


@pytest.mark.parametrize(
    ("arguments", "active_state", "reason"),
    [
        ({"server": "db9", "state": "drain"}, "active", "no listener has the backend 'db9'"),
        ({"server": "db1", "state": "drain; disable frontend reads"}, "active", "expected 'ready' or"),
        ({"server": "db1", "state": None}, "active", "is invalid"),
        ({"server": "db1", "state": "drain"}, "inactive", "HAProxy does not answer"),
    ],
)
def test_a_drain_that_cannot_work_is_refused(
    deployed: tuple[Site, Balancer], arguments: dict[str, Any], active_state: str, reason: str
) -> None:
    """The caller would otherwise stop a member that still has clients."""
    site, balancer = deployed
    balancer.systemd.units["haproxy"]["ActiveState"] = active_state
    assert reason in site.refusal(lambda task: set_server(task, **arguments), on=LOADBALANCER)


@pytest.mark.parametrize(("active_state", "reason"), [("active", "Permission denied"), ("inactive", "no answer")])
def test_a_drain_that_haproxy_does_not_accept_fails(
    deployed: tuple[Site, Balancer], monkeypatch: pytest.MonkeyPatch, active_state: str, reason: str
) -> None:
    """HAProxy shows its backends, and then it rejects the command or stops."""
    site, balancer = deployed
    show = balancer.answer

    def answer(line: str) -> str:
        balancer.systemd.units["haproxy"]["ActiveState"] = active_state
        return show(line) or "Permission denied"

    monkeypatch.setattr(balancer, "answer", answer)
    report = site.run(bind(set_server, server="db1", state="drain"), on=LOADBALANCER)
    assert f"HAProxy rejects 'set server reads/db1 state drain': {reason}" in reasons(report)


@pytest.mark.parametrize("task", [haproxy, install_on_new_host])
def test_the_package_does_not_start_haproxy(scripted: Script, task: Any) -> None:
    """It would run with a configuration that nobody has checked."""
    site, _ = create_site(scripted, "lb1")
    apt = Apt(site["lb1"])
    assert site.run(task, on=LOADBALANCER).ok
    assert apt.not_started == {"haproxy"}
