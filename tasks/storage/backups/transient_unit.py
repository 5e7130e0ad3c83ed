"""Run long work on a host in a transient systemd unit. Its cleanup always runs, whatever ends the unit.

The unit can outlive a run that was killed. The next run holds the lock of the host, so it may stop a unit that it finds.
"""

from contextlib import AbstractContextManager
from dataclasses import replace

from nornir_stack import CommandError, Node, Secret, read_script, sh, show_transfer

RUN_DIRECTORY = "/run/nornir-stack-backup"
TLS_FILE = f"{RUN_DIRECTORY}/tls.pem"
DAY_SECONDS = 86400.0
_START = read_script("transient_unit.sh")
_UNIT_BYTES = read_script("unit_bytes.sh")


def run_transient_unit(
    node: Node,
    unit: str,
    script: str,
    *values: str,
    description: str,
    cleanup: str = "",
    tls_identity: Secret | None = None,
    wait: bool = True,
    diff: str = "",
) -> None:
    """Run a script as a systemd unit. Raises CommandError with the end of its logs.

    Args:
        node: The host.
        unit: The name of the unit. A running unit with this name is stopped first.
        script: Its `$1` is a new directory for its `*.log` files. `values` are `$2` and so on.
        values: The arguments of the script.
        description: The change in words.
        cleanup: A script with the same `$1`. It also runs after the unit was killed.
        tls_identity: Written to `TLS_FILE` until the unit ends.
        wait: Return when the unit ends, not when it starts.
        diff: The diff of the change.
    """
    start = sh(_START, RUN_DIRECTORY, unit, "yes" if wait else "", script, cleanup or ":", *values, label=description)
    done = node.change(start, stdin=tls_identity or "", timeout=DAY_SECONDS, diff=diff, exit_codes=None)
    if not node.dry_run and not done.ok:
        error = done.stderr.strip() or f"{unit} was stopped by another process"
        raise CommandError(replace(done, err=error.encode("utf-8", "surrogateescape")))


def show_unit_transfer(node: Node, unit: str, program: str, total: int = 0) -> AbstractContextManager[None]:
    """Show the progress of a unit by the bytes that one of its programs has written. `total` is in bytes, or 0 if it is unknown."""
    return show_transfer(node, sh(_UNIT_BYTES, unit, program), total)
