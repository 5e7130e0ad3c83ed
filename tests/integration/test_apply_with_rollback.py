"""Network changes that would lock the operator out of a real host: the host restores its previous state in time."""

from __future__ import annotations

import signal
import subprocess
import sys
import time
from typing import TYPE_CHECKING, Any

import pytest

from nornir_stack.chains.chain import Chain
from nornir_stack.changes.run_state import RunState
from nornir_stack.commands import command, sh
from nornir_stack.errors import ConnectionLostError, RefusedError, RollbackError, RolledBackError
from nornir_stack.execution.chain_parts import Stage
from nornir_stack.execution.chain_parts import bind as do_task
from nornir_stack.lab.host_system import wait_for
from nornir_stack.lock_held_error import LockedError
from nornir_stack.node import Node
from nornir_stack.paths import HOST_FOLDER, ROLLBACK_FOLDER
from nornir_stack.rollback import scripts
from nornir_stack.rollback.apply import Rollback, WriteFile, _Confirmation, apply_with_rollback
from nornir_stack.selection.selectors import role
from tests import ROOT
from tests.integration.conftest import nornir
from tests.integration.link_trials import asking_from_afar, not_forwarding

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence

    from nornir.core import Nornir
    from nornir.core.task import Task

    from nornir_stack.commands import Command
    from nornir_stack.lab import Lab
    from nornir_stack.results.task_result import Result

    Step = Command | WriteFile

WITHIN = 4.0
GRACE = 20.0  # for a machine that is busy with other tests
STATE = "ip -o address; ip -o route show table all; ip rule; nft -s list ruleset; cat /etc/systemd/network/10-host0.network"


@pytest.fixture(scope="module")
def lab(boot: Callable[..., Lab]) -> Lab:
    return boot("n1", "n2")


@pytest.fixture
def nr(lab: Lab) -> Iterator[Nornir]:
    with nornir(lab, {"network": ["n1"]}) as nr:
        yield nr


def inside(lab: Lab, script: str) -> str:
    return lab.enter("n1", "sh", "-c", script).stdout.strip()


def state(lab: Lab) -> str:
    """Return the network state of the kernel and the file of networkd."""
    text = inside(lab, STATE + r"; for d in /sys/class/net/*; do echo $d $(cat $d/flags $d/mtu) $(readlink $d/master); done")
    return "\n".join(sorted(text.replace(" tentative", "").splitlines()))


def left_over(lab: Lab) -> str:
    """Return the files and units of a pending change."""
    units = f"/etc/systemd/system/{scripts.UNIT}* /etc/systemd/system/*.wants/{scripts.UNIT}*"
    listing = f"systemctl list-units --all --no-legend --plain '{scripts.UNIT}*'"
    return inside(lab, f"ls -d {ROLLBACK_FOLDER} {ROLLBACK_FOLDER}.* {units} 2>/dev/null; {listing}")


def change(task: Task, *, steps: Sequence[Step], within: float = WITHIN, **words: Any) -> Result[str]:
    node = Node(task)
    return node.result(apply_with_rollback(node, steps, timeout=within, **words))


def do(nr: Nornir, *steps: Step, **words: Any) -> Any:
    nr.data.reset_failed_hosts()
    result = nr.run(task=change, steps=steps, raise_on_error=False, **words)["n1"][0]
    if result.exception:
        raise result.exception
    return result


def ip(*words: str) -> Command:
    return command("ip", *words)


def is_undone(lab: Lab, nr: Nornir, *steps: Step, match: str = "was rolled back", **words: Any) -> None:
    """Assert that the change is rolled back to exactly the previous state.

    No file or unit is left, and the connection still works.
    """
    before = state(lab)
    with pytest.raises(RolledBackError, match=match):
        do(nr, *steps, **words)
    assert state(lab) == before
    wait_for(lambda: left_over(lab) == "", GRACE, "nothing to be left over")
    assert inside(lab, f"ls -I written -I replaced {HOST_FOLDER}") == ""
    nr.data.reset_failed_hosts()
    assert nr.run(task=lambda task: Node(task).result(Node(task).read("hostname").text))["n1"][0].result == "n1"


def address(lab: Lab) -> str:
    return lab.spec.host("n1").address


def test_a_right_change_stays_and_leaves_nothing(lab: Lab, nr: Nornir) -> None:
    """A confirmed change stays after the timeout. No timer, unit or file of the rollback is left."""
    path = "/etc/systemd/network/10-host0.network.d/more.conf"
    steps: list[Step] = [
        command("mkdir", "-p", path.rpartition("/")[0]),
        WriteFile(path, "[Network]\nAddress=10.99.0.1/24\n"),
        command("networkctl", "reload"),
        command("echo", "reloaded"),
    ]

    def there(node: Node) -> list[str]:
        return [] if "10.99.0.1/24" in node.read("ip", "-o", "address", "show", "dev", "host0").stdout else ["no address"]

    result = do(nr, *steps, check=there)
    assert (result.changed, result.value) == (True, "reloaded\n")
    assert left_over(lab) == ""
    assert inside(lab, f"ls -I written -I replaced {HOST_FOLDER}") == ""
    time.sleep(WITHIN)  # nothing must happen in this time
    assert "10.99.0.1/24" in inside(lab, "ip -o address")
    assert inside(lab, f"cat {path}") == "[Network]\nAddress=10.99.0.1/24"
    is_undone(lab, nr, command("rm", path), ip("link", "set", "host0", "down"), rollback=Rollback([path]))


def test_the_task_of_the_documentation(lab: Lab, nr: Nornir) -> None:
    """The task in docs/explanation/rollback.md works, and its change stays."""
    page = (ROOT / "docs/explanation/rollback.md").read_text()
    names: dict[str, Any] = {"__name__": "snippet"}
    exec(compile(page.partition("```python\n")[2].partition("```")[0], "snippet", "exec"), names)  # noqa: S102  the point of it
    other = lab.spec.host("n2").address.partition("/")[0]
    result = nr.run(task=names["second_address"], address="10.97.0.1/24", reaches=other)["n1"][0]
    assert not result.failed
    assert "10.97.0.1/24" in inside(lab, "ip -o address show dev host0")
    assert left_over(lab) == ""


def test_a_wrong_address(lab: Lab, nr: Nornir) -> None:
    """The host's address is replaced by a wrong one. The library cannot log in again, and the host restores the old address."""
    steps = [ip("address", "flush", "dev", "host0"), ip("address", "add", "192.0.2.7/24", "dev", "host0")]
    is_undone(lab, nr, *steps)


def test_a_wrong_address_in_the_file(lab: Lab, nr: Nornir) -> None:
    """networkd's file gets a wrong address, and networkd applies it. The host restores the file and the kernel's state."""
    path = "/etc/systemd/network/10-host0.network"
    text = inside(lab, f"cat {path}").replace(address(lab), "192.0.2.7/24") + "\n"
    steps: list[Step] = [WriteFile(path, text), command("networkctl", "reload"), command("networkctl", "reconfigure", "host0")]
    restore = [command("networkctl", "reload"), command("networkctl", "reconfigure", "host0")]
    is_undone(lab, nr, *steps, rollback=Rollback(restore=restore))


def test_a_wrong_default_route(lab: Lab, nr: Nornir) -> None:
    """A wrong default route cuts off a controller behind the gateway. The host restores the old route."""
    not_forwarding(lab, "n2")  # n2 would forward the answers
    with asking_from_afar(lab, "n1"):
        inside(lab, f"ip route replace default via {lab.spec.gateway}")
        is_undone(lab, nr, ip("route", "replace", "default", "via", str(lab.spec.host("n2").address.partition("/")[0])))


def test_a_check_that_finds_problems(lab: Lab, nr: Nornir) -> None:
    """The login works, but the check finds a problem. The change is rolled back, and the error has the problem."""
    gateway = str(lab.spec.host("n2").address.partition("/")[0])
    is_undone(lab, nr, ip("route", "add", "10.98.0.0/16", "via", gateway), check=lambda _: ["no way out"], match="no way out")


def test_a_loss_that_was_not_announced(lab: Lab, nr: Nornir) -> None:
    """A step removes a route of the operator by the way. With its name in the dry run, the change stays."""
    inside(lab, f"ip route add 10.94.0.0/16 via {lab.spec.gateway}")
    careless = sh("ip route delete 10.94.0.0/16", label="restart the network")
    is_undone(lab, nr, careless, match="did not announce: the route to 10.94.0.0/16 via")
    do(nr, careless, why=["10.94.0.0/16 is no longer needed"])
    assert inside(lab, "ip route show 10.94.0.0/16") == ""


def test_a_firewall_that_drops_ssh(lab: Lab, nr: Nornir) -> None:
    """Rules that drop new connections prevent the confirmation, even if the old connection works. The old rules return."""
    inside(lab, "nft add table inet mine; nft 'add chain inet mine input { type filter hook input priority 0; }'")
    inside(lab, "nft 'add rule inet mine input tcp dport 3306 counter reject'")
    drop = "add rule inet mine input ct state established accept; add rule inet mine input tcp dport 22 drop"
    is_undone(lab, nr, command("nft", drop))
    is_undone(
        lab,
        nr,
        command(
            "nft",
            "-f",
            "-",
            stdin="flush ruleset\ntable ip x { chain i { type filter hook input priority 0; policy drop; }\n}\n",
        ),
    )
    inside(lab, "nft delete table inet mine")


def test_a_firewall_of_iptables_that_drops_ssh(lab: Lab, nr: Nornir) -> None:
    """iptables restores its own rules, because nft cannot load some of them."""
    install = "apt-get update -q && DEBIAN_FRONTEND=noninteractive apt-get install -qy iptables"
    assert lab.enter("n1", "sh", "-c", install).returncode == 0
    inside(lab, "iptables -A INPUT -p tcp -m multiport --dports 3306,4567 -m comment --comment mine -j REJECT")
    inside(lab, "iptables-save | iptables-restore")  # this creates all chains of the table, as a rollback does
    before = inside(lab, "iptables-save | grep -v '^[#:]'")
    assert "mine" in before
    is_undone(lab, nr, command("iptables", "-I", "INPUT", "-p", "tcp", "--dport", "22", "-j", "DROP"))
    is_undone(lab, nr, command("iptables", "-F"), command("iptables", "-P", "INPUT", "DROP"))
    assert inside(lab, "iptables-save | grep -v '^[#:]'") == before
    inside(lab, "iptables -F")


def test_an_interface_set_down(lab: Lab, nr: Nornir) -> None:
    """The rollback restores a link with the addresses and routes that it lost."""
    is_undone(lab, nr, ip("link", "set", "dev", "host0", "down"))


def test_a_bridge_that_swallows_the_nic(lab: Lab, nr: Nornir) -> None:
    """The only NIC becomes a port of a bridge without an address. The rollback removes it from the bridge."""
    inside(lab, "ip link add br0 type bridge")
    is_undone(lab, nr, ip("link", "set", "dev", "host0", "master", "br0"))
    inside(lab, "ip link delete br0")


def test_a_bridge_that_was_deleted(lab: Lab, nr: Nornir) -> None:
    """The rollback creates a deleted bridge again, with its settings, port, address and route."""
    make = "ip link add br1 type bridge forward_delay 300 && ip link set br1 up && ip link add v1 type veth peer name v2"
    inside(lab, f"{make}; ip link set v1 master br1 up; ip link set v2 up; ip address add 10.96.0.1/24 dev br1")
    inside(lab, "ip route add 10.95.0.0/16 via 10.96.0.9")
    with pytest.raises(RolledBackError, match="was rolled back"):
        do(nr, ip("link", "delete", "br1"), ip("link", "delete", "v1"), check=lambda _: ["no bridge"])
    assert "10.96.0.1/24" in inside(lab, "ip -o address show dev br1")
    assert "via 10.96.0.9 dev br1" in inside(lab, "ip route show 10.95.0.0/16")
    assert "forward_delay 300 " in inside(lab, "ip -d link show br1")
    assert "master br1" in inside(lab, "ip link show v1")
    wait_for(lambda: left_over(lab) == "", GRACE, "nothing to be left over")
    inside(lab, "ip link delete br1; ip link delete v1")


def test_an_undo_that_fails_is_told(lab: Lab, nr: Nornir) -> None:
    """If a command of the rollback fails, the error names it. The record on the host names it too."""
    steps = [ip("address", "add", "192.0.2.31/24", "dev", "host0")]
    with pytest.raises(RollbackError, match="`false` ended with exit code 1") as failed:
        do(nr, *steps, check=lambda _: ["no way out"], rollback=Rollback(restore=[command("false")]))
    assert "no way out" in str(failed.value)
    assert "192.0.2.31" not in inside(lab, "ip -o address")
    wait_for(lambda: left_over(lab) == "", GRACE, "nothing to be left over")
    assert "`false` ended with exit code 1" in inside(lab, f"cat {scripts.RECORD}/problems")


def test_a_confirmation_whose_answer_is_lost(lab: Lab, nr: Nornir, monkeypatch: pytest.MonkeyPatch) -> None:
    """The host accepts the confirmation, but the answer is lost. The change stays, and the task reports no error."""
    ask = _Confirmation._run_script
    lost: list[int] = []

    def losing(self: _Confirmation, shell: Any, script: str) -> Any:
        output = ask(self, shell, script)
        if script == scripts.CONFIRM and not lost:
            lost.append(output.exit_code)
            raise ConnectionLostError("n1: the connection was lost")
        return output

    monkeypatch.setattr(_Confirmation, "_run_script", losing)
    do(nr, ip("address", "add", "192.0.2.30/24", "dev", "host0"))
    assert lost == [0]
    assert left_over(lab) == ""
    time.sleep(WITHIN)  # nothing must happen in this time
    assert "192.0.2.30" in inside(lab, "ip -o address")
    inside(lab, "ip address delete 192.0.2.30/24 dev host0")


def test_the_next_change_waits_until_the_last_is_tidied_up(lab: Lab, nr: Nornir, monkeypatch: pytest.MonkeyPatch) -> None:
    """A confirmation lost its connection, and still runs on the host. It does not disturb the next change."""
    ask = _Confirmation._run_script
    slow = scripts.CONFIRM.replace('\nfinish_change "$STATE.old"\n', '\nfinish_change "$STATE.old"\nsleep 3\n')
    assert slow != scripts.CONFIRM

    def losing(self: _Confirmation, shell: Any, script: str) -> Any:
        if script != scripts.CONFIRM:
            return ask(self, shell, script)
        monkeypatch.setattr(_Confirmation, "_run_script", ask)
        inside(lab, f"cat >/run/slow <<'END'\n{slow}\nEND\nsystemd-run --quiet --collect sh /run/slow")
        wait_for(lambda: inside(lab, f"[ -d {ROLLBACK_FOLDER} ] || echo gone") == "gone", GRACE, "the change to be over")
        raise ConnectionLostError("n1: the connection was lost")

    monkeypatch.setattr(_Confirmation, "_run_script", losing)
    do(nr, ip("address", "add", "192.0.2.32/24", "dev", "host0"))
    do(nr, command("sleep", "4"), ip("address", "delete", "192.0.2.32/24", "dev", "host0"), within=GRACE)
    assert "192.0.2.32" not in inside(lab, "ip -o address")
    assert left_over(lab) == ""


def test_a_step_that_fails(lab: Lab, nr: Nornir) -> None:
    """If a step fails, the change is rolled back without waiting for the timer. The error has the step's message."""
    started, timer = time.monotonic(), 600
    is_undone(
        lab,
        nr,
        ip("address", "add", "192.0.2.9/24", "dev", "host0"),
        ip("link", "set", "nosuch", "up"),
        within=timer,
        match="nosuch",
    )
    assert time.monotonic() < started + timer


KILLED = """
import sys
from ipaddress import IPv4Network
from nornir_stack.lab import Lab, LabSpec, HostSpec
from tests.integration.conftest import nornir
from tests.integration.test_apply_with_rollback import do, ip
network, first, second = sys.argv[1:4]
lab = Lab(LabSpec(sys.argv[4], IPv4Network(network), (HostSpec("n1", first), HostSpec("n2", second))))
def forever(node):
    print("applied", flush=True)
    sys.stdin.read()
steps = [ip("address", "add", "192.0.2.8/24", "dev", "host0")]
do(nornir(lab, {"network": ["n1"]}), *steps, check=forever, within=float(sys.argv[5]))
"""


@pytest.fixture
def killed(lab: Lab) -> Callable[[float], None]:
    """Return a function that starts another controller, and kills it after the steps, before the confirmation."""

    def start(within: float) -> None:
        words = [str(lab.spec.network), *(node.address for node in lab.spec.hosts), lab.spec.name, str(within)]
        with subprocess.Popen(
            [sys.executable, "-c", KILLED, *words], stdin=subprocess.PIPE, stdout=subprocess.PIPE
        ) as controller:
            assert controller.stdout is not None
            assert controller.stdout.readline() == b"applied\n"
            assert "192.0.2.8" in inside(lab, "ip -o address")
            controller.kill()

    return start


def test_the_controller_killed_before_it_confirmed(lab: Lab, nr: Nornir, killed: Callable[[float], None]) -> None:
    """If the controller is killed before the confirmation, the host rolls the change back after the timeout.

    Until then the host is locked, and other network changes are refused.
    """
    before = state(lab)
    killed(8)
    with pytest.raises(LockedError, match="n1 is locked by"):
        do(nr, ip("address", "add", "192.0.2.10/24", "dev", "host0"))
    wait_for(lambda: lab.enter("n1", "flock", "-n", scripts.LOCK, "true").returncode == 1, 2, "the lock")
    wait_for(lambda: left_over(lab) == "", 8 + GRACE, "nothing to be left over")
    assert state(lab) == before
    assert lab.enter("n1", "flock", "-n", scripts.LOCK, "true").returncode == 0
    assert "rolled back (timer)" in inside(lab, f"cat {scripts.RECORD}/log")


def test_who_was_killed_before_the_timer_ran(lab: Lab, nr: Nornir) -> None:
    """A change that was killed before its timer started has changed nothing. The next change removes its files."""
    killed = scripts.start_script(scripts.NetworkChange([ip("link", "set", "host0", "down")], [], [], WITHIN, "somebody"))
    killed = killed.replace("systemd-run ", "kill -KILL $$; ", 1)
    assert lab.enter("n1", "sh", "-c", killed).returncode == -signal.SIGKILL
    assert inside(lab, f"ls {ROLLBACK_FOLDER}/owner") != ""
    before = state(lab)
    do(nr, command("true"))
    assert (state(lab), left_over(lab)) == (before, "")


def test_in_a_chain_the_lock_is_kept(lab: Lab, nr: Nornir) -> None:
    """A run holds the host's lock before, during and after a change with a rollback. Then the next run can start."""
    seen: list[str] = []

    def look(node: Node) -> list[str]:
        seen.append(inside(lab, f"flock -n {scripts.LOCK} true || cat {scripts.LOCK}"))
        return []

    def twice(task: Task) -> Result[None]:
        look(Node(task))
        change(task, steps=[ip("address", "add", "192.0.2.20/24", "dev", "host0")], check=look)
        look(Node(task))
        change(task, steps=[ip("address", "delete", "192.0.2.20/24", "dev", "host0")], check=look)
        return Node(task).result()

    chain = Chain("network.try", Stage("change", [do_task(twice)], role("network")))
    for _ in range(2):
        assert chain.run(nr).ok
    assert len(seen) == 8
    assert all("(network.try)" in line for line in seen)
    assert inside(lab, f"flock -n {scripts.LOCK} true; echo $?") == "0"


@pytest.mark.parametrize("end", ["stop", "kill"])
def test_a_reboot_before_it_was_confirmed(lab: Lab, nr: Nornir, end: str) -> None:
    """After a reboot, the host restores the files before the network starts, and then runs the restore commands."""
    lab.stop("n1")
    lab.start("n1")  # the state that its files create
    path = "/etc/systemd/network/10-host0.network"
    before = state(lab)
    wrong = inside(lab, f"cat {path}").replace(address(lab), "192.0.2.7/24") + "\n"

    def reboot(_: Node) -> list[str]:
        getattr(lab, end)("n1")
        lab.start("n1")  # waits until the host answers at its old address
        return []

    with pytest.raises(RolledBackError, match="was rolled back"):
        do(
            nr,
            WriteFile(path, wrong),
            check=reboot,
            rollback=Rollback(restore=[sh("echo restored >/tmp/restored")]),
            within=120,
        )
    assert inside(lab, "cat /tmp/restored") == "restored"
    wait_for(lambda: state(lab) == before, GRACE, "the state of before")
    wait_for(lambda: left_over(lab) == "", GRACE, "nothing to be left over")


def test_a_dry_run(lab: Lab, nr: Nornir) -> None:
    """A dry run shows the diff of the file, the reasons and the commands. It does not change the host."""
    nr.data = RunState(dry_run=True)
    before = state(lab)
    result = do(nr, WriteFile("/etc/x.conf", "a\n"), ip("link", "set", "host0", "down"), why=["host0: it is up"])
    assert result.changed
    file, network = result.diff.split("--- network\n")
    assert file == "--- /dev/null\n+++ /etc/x.conf\n@@ -0,0 +1 @@\n+a\n"
    assert network == "+++ network\n-host0: it is up\n+ip link set host0 down"
    assert state(lab) == before
    assert left_over(lab) == ""


def test_what_can_cut_is_refused_outside(nr: Nornir) -> None:
    """`change` refuses commands that can cut the connection, also in a script. `keeps_connection` allows a harmless one."""

    def outside(task: Task) -> Result[str]:
        node = Node(task)
        for wanted in (ip("link", "set", "host0", "up"), sh("if true; then ip link set host0 up; fi")):
            with pytest.raises(RefusedError, match="Make the change with a rollback"):
                node.change(wanted)
        node.change("ip", "link", "set", "lo", "up", keeps_connection=True)
        return node.result(node.read("ip", "-o", "link", "show", "lo").text)

    assert "LOOPBACK" in nr.run(task=outside)["n1"][0].result
