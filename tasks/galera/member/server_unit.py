"""Start and stop a member's server, and wait as long as it makes progress."""

import time
from dataclasses import replace

from nornir_stack import (
    Command,
    CommandError,
    Node,
    Output,
    Result,
    command,
    observe,
    read_script,
    settings_of,
    sh,
    show_transfer,
)
from nornir_stack.tasks.galera.health_endpoint import DRAIN_FLAG, SCRIPT
from nornir_stack.tasks.galera.member.declared import DB
from nornir_stack.tasks.galera.member.observe import get_member_settings, read_member
from nornir_stack.tasks.galera.member.probe import PROCESSES
from nornir_stack.tasks.galera.member.time_limits import (
    NOTICE_SECONDS,
    SEEK_SECONDS,
    STILL_SECONDS,
    STUCK_SECONDS,
    UPGRADE_SECONDS,
)
from nornir_stack.tasks.galera.planning.member import Member
from nornir_stack.tasks.galera.settings import Galera

NO_PROGRESS = 124  # exit code of run_while_progressing.sh
_CHECK_SECONDS = 30.0
_LONGEST_SECONDS = 7 * 86400.0
_LOGIN_SECONDS = 15
_RUN_WHILE_PROGRESSING = read_script("run_while_progressing.sh")
_WAIT_FOR_UPGRADE = PROCESSES + read_script("wait_for_mariadb_upgrade.sh")
_TABLES_OUTDATED = "mariadb-upgrade --check-if-upgrade-is-needed --silent >/dev/null 2>&1"
# --skip-write-binlog: each member upgrades its own tables.
_UPGRADE_TABLES = "mariadb-upgrade --skip-write-binlog --silent || exit; ! " + _TABLES_OUTDATED
_FINGERPRINT = read_script("fingerprint.sh")
_SST_BYTES = read_script("sst_bytes.sh")
_START_WITH_RSYNC = read_script("start_with_rsync.sh")
_READ_ERRORS = read_script("read_errors.sh")


def wait_for_mariadb_upgrade(node: Node) -> None:
    """Wait until the upgrade of the system tables ends, which a start may have begun in the background.

    Debian's start script runs it after an SST and after a new release. A GRANT that another member replicates meanwhile can wait for
    it, while it waits for the GRANT.

    Seen with 11.8.9: a client of the upgrade connected just before the member was Synced, and waited for the end of its login
    forever. Such an upgrade has no statement running, so it is ended and repeated.
    """
    if node.dry_run:
        return
    wait = sh(_WAIT_FOR_UPGRADE, str(_LOGIN_SECONDS), label="wait for mariadb-upgrade")
    if hanging := node.read(wait, timeout=UPGRADE_SECONDS).text.split():
        # The upgrade ends first. It ignores some failures of its client, and would mark the tables as upgraded.
        node.change("kill", *hanging, diff="-mariadb-upgrade, which hangs at its login")
        node.read(wait, timeout=UPGRADE_SECONDS)
        upgrade_system_tables(node)


def upgrade_system_tables(node: Node) -> None:
    """Run mariadb-upgrade on this member alone, if its server needs it. No other upgrade may be running."""
    if node.read(sh(_TABLES_OUTDATED, label="check the system tables"), exit_codes=None).ok:
        node.change(sh(_UPGRADE_TABLES, label="mariadb-upgrade --skip-write-binlog"), idempotent=True)


def run_while_progressing(
    node: Node,
    work: Command,
    *,
    diff: str = "",
    drained: bool = False,
    idempotent: bool = False,
    check: bool = True,
    stuck_seconds: int = STUCK_SECONDS,
) -> Output:
    """Run a command that starts, stops or reads this member's server. Abort it only if the data directory stops changing.

    systemd waits too, because the server extends TimeoutStartSec meanwhile (EXTEND_TIMEOUT_USEC, MariaDB 10.3 and later).

    Args:
        drained: Set the drain flag meanwhile, so that load balancers send clients elsewhere.
        check: Raise CommandError if the command fails. Else the caller reads the exit code, which is `NO_PROGRESS` after an abort.
        stuck_seconds: How long the data directory may stay the same.
    """
    datadir = get_member_settings(node)[0].datadir
    flag, notice = (DRAIN_FLAG, f"{NOTICE_SECONDS:g}") if drained else ("", "0")
    times = (str(stuck_seconds), f"{_CHECK_SECONDS:.0f}")
    script = sh(_RUN_WHILE_PROGRESSING, *times, datadir, _FINGERPRINT, flag, notice, SCRIPT, *work.argv, label=work.line)
    done = node.change(script, exit_codes=None, timeout=_LONGEST_SECONDS, diff=diff, idempotent=idempotent)
    if check and not node.dry_run:
        done.check()
    return done


def stop_service(node: Node, *units: str, verb: tuple[str, ...] = ("stop",), diff: str = "") -> None:
    """Stop units, however long the server takes to write all pages and, before a new release, to merge and purge everything."""
    run_while_progressing(node, command("systemctl", *verb, *units), diff=diff)


def wait_for_transition(node: Node, *, has_primary: bool = True) -> Member:
    """Wait while the member starts, receives data or catches up. Return its state when this ends, or makes no progress.

    Args:
        has_primary: A Primary component exists. Without one, a server that looks for it gets less time.
    """
    last, since, pause = "", time.monotonic(), 0.125  # after a restart, a member has only a few write sets to apply
    while (now := read_member(node)).starting and not node.dry_run:
        if now.wsrep:
            progress = f"{now.wsrep.state} {now.wsrep.position.seqno} {now.wsrep.receive_queue}"
            limit = STILL_SECONDS
        else:
            galera, _ = get_member_settings(node)
            progress = node.read(sh(_FINGERPRINT, galera.datadir, label="check that the data change")).text
            limit = galera.join_timeout
        if progress != last:
            last, since = progress, time.monotonic()
        if time.monotonic() - since > (SEEK_SECONDS if now.seeks_component and not has_primary else limit):
            break
        if now.upgrading_tables:
            wait_for_mariadb_upgrade(node)
        node.gate.wait(pause, "wait until the server has started")
        pause = min(1.25 * pause, 1.0)
    return now


def start_service(
    node: Node, unit: str, *, verb: str = "start", diff: str = "", drained: bool = False, by_rsync: bool = False
) -> Result[Member]:
    """Start a unit, or with the verb `restart` restart it. Return the state of the member when it has caught up.

    A unit that fails is stopped. systemd would start it again every few seconds (Restart=on-abnormal), and each time the member would
    join and leave the cluster, and perhaps request an SST.

    Args:
        drained: Set the drain flag until the server is ready.
        by_rsync: The server is down, and takes this one SST by rsync instead of mariabackup.

    Raises:
        CommandError: The start failed. The error has the last errors of the server.
    """
    galera, _ = get_member_settings(node)
    if galera.vendor.boot_delay:
        _wait_after_boot(node, galera.vendor.boot_delay)
    start = command("systemctl", verb, unit)
    if by_rsync:
        script = sh(_START_WITH_RSYNC, unit, *galera.vendor.client.split(), label=start.line)
        # systemd completes the start after an interruption. In its own session, the script still restores the method then.
        start = replace(script, argv=("setsid", "--fork", "--wait", *script.argv))
    with show_transfer(node, sh(_SST_BYTES, galera.datadir, "joiner"), _donor_size_commands(node)):
        done = run_while_progressing(node, start, diff=diff, drained=drained, check=False, stuck_seconds=galera.join_timeout)
    if node.dry_run or done.ok:
        wait_for_mariadb_upgrade(node)
        return node.result(lambda: wait_for_transition(node))
    errors = node.read(sh(_READ_ERRORS, unit, galera.datadir, label=f"journal of {unit}"), exit_codes=None).stdout.strip()
    node.change("systemctl", "stop", unit, exit_codes=None, diff=f"-{node.name} keeps trying to start")
    first = done.stderr.strip().partition("\n")[0]
    raise CommandError(replace(done, err=f"{first}\n{errors}".encode("utf-8", "surrogateescape")))


def _donor_size_commands(node: Node) -> dict[str, Command]:
    """Return for each other member a command that prints the bytes of an SST from it."""
    others = [name for name in DB.resolve(node.inventory) if name != node.name]
    return {name: sh(_SST_BYTES, settings_of(node.inventory.hosts[name], Galera).datadir, "donor") for name in others}


def _wait_after_boot(node: Node, seconds: int) -> None:
    """Wait until the host has been up for so long, if the unit would refuse a member without a seqno until then."""
    now = read_member(node)
    if now.running or (now.grastate and now.grastate.position.is_known):
        return

    def read_uptime() -> float:
        return float(observe(node, "cat", "/proc/uptime").text.split()[0])

    what = f"the host has been up for {seconds} s, before which the unit refuses to start"
    node.wait_until(what, read_uptime, lambda uptime: uptime > seconds, timeout=2 * seconds, pause=5)
