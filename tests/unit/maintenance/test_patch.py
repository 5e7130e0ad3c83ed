"""`maintenance.patch`: which hosts are patched, in which order, and how they leave service."""

from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from nornir_stack.chains.chain import Chain
from nornir_stack.errors import ConnectError, RefusedError
from nornir_stack.execution.chain_parts import Stage
from nornir_stack.reports.survey import Survey
from nornir_stack.tasks.galera.planning.member import Member
from nornir_stack.tasks.galera.steps.maintenance_hooks import rejoin_problems
from nornir_stack.tasks.loadbalancer.keepalived import VirtualIpStatus
from nornir_stack.tasks.loadbalancer.maintenance_hooks import balancer_state, virtual_ip_blockers
from nornir_stack.tasks.maintenance.patching import upgrade_host
from nornir_stack.tasks.maintenance.patching.order_and_blockers import (
    manual_work_warnings,
    patch_blockers,
    patch_order,
    select_pending,
)
from nornir_stack.tasks.maintenance.patching.pending_updates import PatchState, PendingUpdates, parse_patch_state
from nornir_stack.tasks.maintenance.patching.steps import patch_host, service_problems
from nornir_stack.tasks.system.hook_definition import RoleState
from tests.unit.fleets import fleet
from tests.unit.waiting import waiting_node

NEWER = ("openssl 3.0.15",)
SHOWN = """\
\x1eupdates
Inst libssl3 [3.0.14-1] (3.0.15-1~deb12u1 Debian-Security:12/stable-security [amd64])
Inst linux-base (4.9 Debian:12.9/stable [all])
newer tzdata.noarch                     2024b-1.el9         baseos
newer Obsoleting Packages
newer tzdata.noarch                     2024b-1.el9         baseos
newer     tzdata-old.noarch             2023a-1.el9         @System
\x1ekernel
6.1.0-9-amd64
/boot/vmlinuz-6.1.0-9-amd64
/boot/vmlinuz-6.1.0-18-amd64
\x1ereboot-packages
\x1eboot-id
b-1
\x1efailed
\x1estate
starting
\x1eactive
cron.service
ssh.service
"""

TASK = Mock(nornir=fleet({"web": ["web1"]}))


def state(packages=(), reboot_reason="", *, virtual_ip=None, unfinished="", blocker="", **fields):
    """Return the state of a host. One with the role db is a member of a cluster of three."""
    domains = {"loadbalancer": balancer_state(virtual_ip)} if virtual_ip else {}
    if fields.get("role") == "db":
        domains["galera"] = RoleState(takes_turns=True, unfinished=unfinished, blocker=blocker)
    return PatchState(updates=PendingUpdates(packages, reboot_reason), domains=domains, **fields)


def takeover_blockers(survey, order):
    return virtual_ip_blockers({host: balancer.domains["loadbalancer"] for host, balancer in survey.items()}, order, ())


def test_the_wait_for_a_reboot_is_limited(monkeypatch: pytest.MonkeyPatch) -> None:
    """The time limit includes failed logins."""
    clock = iter(range(0, 10**6, 10))
    logins = []

    def silent(task: object) -> None:
        logins.append(task)
        raise ConnectError("no answer")

    node = waiting_node(monkeypatch, lambda: next(clock))
    monkeypatch.setattr(upgrade_host, "Node", lambda _: node)
    monkeypatch.setattr(upgrade_host, "patch_state", silent)
    with pytest.raises(RefusedError, match="no answer 20 minutes after the reboot"):
        upgrade_host._wait_for_reboot(TASK, "b-1")
    assert len(logins) == 121


def test_a_reboot_ends_when_all_services_have_started(monkeypatch: pytest.MonkeyPatch) -> None:
    """After the first login, services may need minutes. After the time limit, the services are checked anyway."""
    clock = iter(range(0, 10**6, 10))
    looks = iter(
        [
            PatchState(boot_id="b-1"),
            PatchState(boot_id="b-2", booting=True),
            ConnectError("busy"),
            PatchState(boot_id="b-2"),
        ]
    )

    def looked(_: object) -> SimpleNamespace:
        seen = next(looks, PatchState(boot_id="b-3", booting=True))
        if isinstance(seen, ConnectError):
            raise seen
        return SimpleNamespace(value=seen)

    node = waiting_node(monkeypatch, lambda: next(clock))
    monkeypatch.setattr(upgrade_host, "Node", lambda _: node)
    monkeypatch.setattr(upgrade_host, "patch_state", looked)
    assert upgrade_host._wait_for_reboot(TASK, "b-1") == PatchState(boot_id="b-2")
    assert upgrade_host._wait_for_reboot(TASK, "b-2") == PatchState(boot_id="b-3", booting=True)


def names(chain: Chain) -> list[str]:
    return [part.name for part in chain.parts]


def order(seen: Survey[PatchState], *nodes: str, reboot: bool = True) -> list[str]:
    return patch_order(select_pending(seen, nodes, reboot=reboot), reboot=reboot)


def test_what_the_look_prints() -> None:
    """The output has updates of apt and dnf, and a newer kernel than the running one."""
    assert parse_patch_state(SHOWN) == state(
        ("libssl3 3.0.15-1~deb12u1", "linux-base 4.9", "tzdata 2024b-1.el9"),
        "kernel 6.1.0-18-amd64 is installed, 6.1.0-9-amd64 is running",
        boot_id="b-1",
        active_services=("cron.service", "ssh.service"),
        booting=True,
    )


def test_a_broken_apt_is_an_error() -> None:
    """A broken apt lists no updates, so the host would seem up to date."""
    with pytest.raises(RefusedError, match="cannot list updates: Unmet dependencies"):
        parse_patch_state("\x1eupdates\nE: Unmet dependencies.\n\x1ekernel\n")


def test_order_of_hosts() -> None:
    """Hosts without a role come first, and controllers last. Only a hypervisor follows them, whatever its role."""
    seen = Survey(
        {
            "ctl1": state(NEWER, role="controller"),
            "lb1": state(NEWER, role="loadbalancer"),
            "db1": state(reboot_reason="libc6", role="db"),
            "db2": state(role="db"),
            "any": state(NEWER),
            "hv1": state(NEWER, reboot_reason="libc6", is_hypervisor=True),
        }
    )
    assert order(seen) == ["any", "db1", "lb1", "ctl1", "hv1"]
    assert all(patch_host(host, seen[host], reboot=True).uninterruptible for host in order(seen))
    assert order(seen, reboot=False) == ["any", "lb1", "ctl1", "hv1"]
    assert order(seen, "ctl1") == ["ctl1"]


def test_a_drained_member_returns_to_service() -> None:
    """The member has no pending updates, but an interrupted run left it drained."""
    assert order(Survey({"db1": state(role="db", unfinished="still drained")})) == ["db1"]


@pytest.mark.parametrize(
    ("seen", "words"),
    [
        (Survey({"a": state(NEWER)}, {"b": "unreachable"}), "no answer from b: unreachable"),
        (Survey({"a": state(NEWER), "b": state(failed_units=("x.service",))}), "b: x.service failed"),
        (
            Survey({"db1": state(NEWER, role="db", blocker="Run galera.upgrade first")}),
            "Run galera.upgrade first",
        ),
    ],
)
def test_nothing_is_patched(seen: Survey[PatchState], words: str) -> None:
    """An unreachable host, a failed unit and a new release of the database are refused."""
    (blocker,) = patch_blockers(seen, ())
    assert words in blocker


def held(*peers: str, **words: bool) -> VirtualIpStatus:
    return VirtualIpStatus(
        "10.0.0.9", **{"shared": True, "has_address": False, "keepalived": True, "haproxy": True, **words}, peers=peers
    )


def test_how_each_role_leaves_service() -> None:
    """Each step of a database member starts with a check. A load balancer gives up its virtual IP if another can take it."""
    member = patch_host("db1", state(NEWER, role="db"), reboot=True)
    steps = ["drain", "stop", "upgrade", "start", "undrain"]
    assert names(member) == [*steps, "check services"]
    stages = {part.name: part for part in member.parts if isinstance(part, Stage)}
    assert all(stages[name].before for name in ("drain", "stop", "start"))
    assert stages["undrain"].always
    pair = patch_host("lb1", state(NEWER, role="loadbalancer", virtual_ip=held("lb2")), reboot=True)
    away, back = "stop keepalived", "start keepalived"
    assert names(pair) == [away, "upgrade", back, "check services"]
    stages = {part.name: part for part in pair.parts if isinstance(part, Stage)}
    assert (stages["upgrade"].after, bool(stages[away].before and stages[away].after)) == (None, True)
    assert stages[back].always
    assert names(patch_host("db1", state(NEWER, role="db", virtual_ip=held("lb2")), reboot=True)) == [
        away,
        *steps,
        back,
        "check services",
    ]
    assert names(patch_host("lb1", state(NEWER, role="loadbalancer", virtual_ip=held()), reboot=True)) == ["upgrade"]
    idle = held("lb2", keepalived=False, haproxy=False)  # declared, but not deployed yet
    assert names(patch_host("lb1", state(NEWER, role="loadbalancer", virtual_ip=idle), reboot=True)) == ["upgrade"]
    assert order(Survey({"lb1": state(role="loadbalancer", virtual_ip=idle)})) == []
    (upgrade,) = patch_host("any", state(NEWER), reboot=False).parts
    assert isinstance(upgrade, Stage)
    assert [bound.name for bound in upgrade.bound] == ["upgrade_packages"]


def test_the_owner_of_the_virtual_ip_is_patched_last() -> None:
    """The other load balancers are patched before the virtual IP moves to them. If none can take it, the run is refused."""
    has = state(NEWER, role="loadbalancer", virtual_ip=held("lb2", has_address=True))
    waits = state(NEWER, role="loadbalancer", virtual_ip=held("lb1"))
    assert order(Survey({"lb1": has, "lb2": waits})) == ["lb2", "lb1"]
    ill = state(NEWER, role="loadbalancer", virtual_ip=held("lb1", haproxy=False))
    words = "no load balancer would take the virtual IP 10.0.0.9 from lb1: lb2 does not run both HAProxy and keepalived"
    assert takeover_blockers(Survey({"lb1": has, "lb2": waits}), ["lb2", "lb1"]) == []
    assert words in takeover_blockers(Survey({"lb1": has, "lb2": ill}), ["lb2", "lb1"])[0]
    skipped = Survey({"lb1": has}, {"lb2": "skipped: disk"}, skipped=frozenset({"lb2"}))
    assert "lb2 does not answer" in takeover_blockers(skipped, ["lb1"])[0]


def test_this_machine_is_not_rebooted() -> None:
    """A reboot would end the run. The packages are upgraded, and a warning names the pending reboot."""
    here = state(NEWER, "libc6", is_this_machine=True)
    seen = Survey({"here": here, "a": state(reboot_reason="libc6")})
    assert order(seen) == ["here", "a"]
    assert manual_work_warnings(seen) == ["here: reboot by hand, because this command runs there (libc6)."]
    (upgrade,) = patch_host("here", here, reboot=True).parts
    assert isinstance(upgrade, Stage)
    assert [bound.name for bound in upgrade.bound] == ["upgrade_packages"]
    assert order(Survey({"here": state((), "libc6", is_this_machine=True)})) == []


def test_a_load_balancer_with_a_stopped_keepalived() -> None:
    """The load balancer has no pending updates, but an interrupted run left its keepalived stopped."""
    aside = state(role="loadbalancer", virtual_ip=held("lb1", keepalived=False))
    has = state(NEWER, role="loadbalancer", virtual_ip=held("lb2", has_address=True))
    assert order(Survey({"lb1": has, "lb2": aside})) == ["lb2", "lb1"]
    assert takeover_blockers(Survey({"lb1": has, "lb2": aside}), ["lb2", "lb1"]) == []
    assert "no load balancer would take" in takeover_blockers(Survey({"lb1": has, "lb2": aside}), ["lb1"])[0]


def test_services_after_the_upgrade() -> None:
    """Services that ran before must run again. No unit may have failed."""
    before = ("cron.service",)
    assert service_problems(Survey({"a": PatchState(active_services=("cron.service",))}), name="a", active_before=before) == []
    assert service_problems(Survey({"a": state(failed_units=("y.service",))}), name="a", active_before=before) == [
        "a: y.service failed",
        "a: cron.service stopped running",
    ]
    assert service_problems(Survey({}, {"a": "gone"}), name="a", active_before=()) == ["No answer from a: gone"]


def test_a_member_that_starts_after_a_reboot() -> None:
    """The chain waits for a member that is starting. It starts a member that is stopped or fails repeatedly."""
    under_way, failing = Member(unit="activating", sub_state="start"), Member(unit="activating", sub_state="auto-restart")
    assert rejoin_problems(Survey({"a": Member()}), name="a") == []
    assert rejoin_problems(Survey({"a": failing}), name="a") == []
    assert "a is starting, not Synced." in rejoin_problems(Survey({"a": under_way}), name="a")
    assert rejoin_problems(Survey({}, {"a": "gone"}), name="a") != []
