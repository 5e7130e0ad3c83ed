"""The command `exec`: run a shell command on hosts, and show equal outputs together."""

import sys
from argparse import Namespace
from dataclasses import dataclass

from nornir.core import Nornir
from nornir.core.task import Task
from rich.console import Console
from rich.text import Text

from nornir_stack.chains.chain import Chain
from nornir_stack.cli.open_inventory import SHOW_COMMANDS, open_inventory, show_run
from nornir_stack.cli.output import print_error, print_result
from nornir_stack.cli.report_formats import format_report
from nornir_stack.command_limits import CHANGE_SECONDS
from nornir_stack.commands import Output, sh
from nornir_stack.errors import UsageError
from nornir_stack.execution.chain_parts import BoundTask, Stage, bind, interrupts_host
from nornir_stack.inventory.declared_secrets import hide_declared_secrets
from nornir_stack.lock_held_error import LockedError
from nornir_stack.node import Node
from nornir_stack.redaction.masking import redact, redact_lines
from nornir_stack.reports.report import Interrupted, Report
from nornir_stack.results.report_data import HostReport
from nornir_stack.results.task_result import Result
from nornir_stack.rollback.apply import apply_with_rollback
from nornir_stack.rollback.lockout_commands import can_stop_services, find_lockout_command, find_script_files
from nornir_stack.selection.limit_patterns import parse_selection
from nornir_stack.selection.selectors import shell_hosts

_LOCKED = 4
_NETWORK_SECONDS = 60.0  # an operator who is locked out waits that long
# Print the files that a shell would run: text whose `#!` line, if it has one, names a shell.
_READ_SCRIPTS = r"""
for file; do
    [ -f "$file" ] && grep -qI . -- "$file" || continue
    if head -n 1 -- "$file" | grep '^#!' | grep -qvE '[/ ](ba|da)?sh( |$)'; then continue; fi
    head -c 1048576 -- "$file"
    echo
done
"""


@dataclass(frozen=True)
class Answer:
    """What a command printed on a host, without passwords: stdout, then stderr."""

    exit_code: int
    output: str

    def __str__(self) -> str:
        return f"exit code {self.exit_code}"


def command(args: Namespace) -> int:
    """Run a shell command on hosts and print the outputs. The exit code is 1 if it failed on a host."""
    with open_inventory(args.inventory, args.forks) as nr:
        try:
            report = _run(args, nr)
        except LockedError as error:
            print_error(f"{error} If your command changes nothing, repeat it with --read-only.")
            return _LOCKED
        except Interrupted as interrupted:
            _print(interrupted.report, args.output)
            raise
    return _print(report, args.output)


def _print(report: Report, kind: str) -> int:
    def show() -> None:
        if kind == "table":
            print_outputs(report)
        else:
            sys.stdout.write(format_report(report, kind))

    is_printed = print_result(report.run, show)
    return report.exit_code or int(not is_printed)


def _run(args: Namespace, nr: Nornir) -> Report:
    chosen = parse_selection(args.limit, nr.inventory) if args.limit is not None else shell_hosts
    chain = Chain("exec", Stage("command", [_task(args)], chosen))
    hide_declared_secrets(nr.inventory, run_commands=True)
    with show_run(args.verbose) as listener:
        # The outputs have the results, so only a terminal shows progress, and nothing of it stays. With -vv all lines stay.
        listeners = [lambda event: None if event.kind == "part-end" else listener(event)] if sys.stderr.isatty() else []
        if args.verbose >= SHOW_COMMANDS:
            listeners = [listener]
        # A dry run takes no lock.
        return chain.run(nr, dry_run=args.read_only, wait=0.0, listeners=listeners)


def _task(args: Namespace) -> BoundTask:
    is_network, is_restart = bool(find_lockout_command(sh(args.script))), can_stop_services(sh(args.script))
    if args.read_only and (is_network or is_restart):
        raise UsageError("This command can change the hosts. Repeat it without --read-only.")
    if is_network:
        return bind(change_network, script=args.script, timeout=args.timeout or _NETWORK_SECONDS)
    task = read if args.read_only else restart if is_restart else change
    return bind(task, script=args.script, timeout=args.timeout or CHANGE_SECONDS)


def read(task: Task, *, script: str, timeout: float) -> Result[Answer]:
    """Run a shell command that changes nothing."""
    node = Node(task)
    return _result(node, node.read(sh(script), exit_codes=None, timeout=timeout))


def change(task: Task, *, script: str, timeout: float) -> Result[Answer]:
    """Run a shell command that may change the host."""
    node = Node(task)
    if files := find_script_files(sh(script)):
        texts = node.read(sh(_READ_SCRIPTS, *files, label="read the script files")).stdout
        if find_lockout_command(sh(texts)):
            return change_network(task, script=script, timeout=timeout)
    line = " ".join(script.split())
    ran = f"ran `{line}`, which may have changed the host"
    return _result(node, node.change(sh(script), exit_codes=None, timeout=timeout, description=ran))


@interrupts_host
def restart(task: Task, *, script: str, timeout: float) -> Result[Answer]:
    """Run a shell command that can stop a service, or the host. Hosts that replace each other run it one after the other."""
    return change(task, script=script, timeout=timeout)


@interrupts_host
def change_network(task: Task, *, script: str, timeout: float) -> Result[Answer]:
    """Run a shell command that can cut the connection. If the host does not answer afterwards, it restores its network."""
    node = Node(task)
    output = apply_with_rollback(node, [sh(script)], timeout=timeout, allow_losses=True)
    lines = [*redact_lines(output), "The command has succeeded, and the host still answers."]
    return node.result(Answer(0, redact("\n".join(lines))))


def _result(node: Node, output: Output) -> Result[Answer]:
    lines = [*redact_lines(output.stdout), *redact_lines(output.stderr)]
    result = node.result(Answer(output.exit_code, redact("\n".join(lines))))
    result.failed = not output.ok
    return result


def print_outputs(report: Report) -> None:
    """Print each output once, below the hosts that have it. Failures come last."""
    groups: dict[tuple[bool, str, str], list[str]] = {}
    for stage in report.stages:
        for host in stage.hosts:
            groups.setdefault(_shown(host), []).append(host.host)
    blocks = []
    for (failed, status, output), names in sorted(groups.items(), key=lambda group: group[0][0]):
        title = Text.assemble((", ".join(names), "bold"), (f": {status}" if status else "", "red" if failed else ""))
        blocks.append(Text("\n").join([title, Text(output)] if output else [title]))
    console = Console(highlight=False)
    with console.capture() as captured:
        console.print(*blocks, sep="\n\n", soft_wrap=True)
    sys.stdout.write(captured.get())


def _shown(host: HostReport) -> tuple[bool, str, str]:
    """Return whether the command failed on a host, a remark, and the output."""
    answer = host.tasks[-1].value if host.tasks else None
    if isinstance(answer, Answer):
        remarks = [str(answer)] if answer.exit_code else []
        return answer.exit_code != 0, ", ".join(remarks if answer.output else [*remarks, "no output"]), answer.output
    reason = (host.error or host.reason).removeprefix(f"{host.host}: ")
    return host.status.is_failure, f"{host.status}: {reason}" if host.status.is_failure else reason, ""
