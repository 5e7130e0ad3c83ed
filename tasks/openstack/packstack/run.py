"""Run packstack as a systemd unit on the controller, and follow its progress."""

import hashlib
import re
import shlex
from dataclasses import dataclass
from typing import ClassVar

from nornir.core.task import Task

from nornir_stack import Node, RefusedError, Result, Survey, observe, read_script, settings_of, sh
from nornir_stack.stored_formats import StoredFormat
from nornir_stack.tasks.openstack.packstack.answers import format_answer_file, get_answers
from nornir_stack.tasks.openstack.packstack.settings import PackstackSettings
from nornir_stack.text import shorten_list

UNIT = "nornir-stack-packstack"
FOLDER = "/etc/nornir-stack/packstack"
ANSWERS = f"{FOLDER}/answers.txt"
STATE = "/var/lib/nornir-stack/packstack"
_OUTPUT_LINES = 12
_FORMAT = StoredFormat("the result of packstack")
_RUN = f"format={shlex.quote(_FORMAT.format_text(''))}\n" + read_script("run_packstack.sh")
_START = read_script("start_packstack.sh")
_READ = read_script("read_progress.sh")
_STEP = re.compile(r"^(?P<name>.*?)\s*\[ (?P<state>DONE|ERROR) \]$")


@dataclass(frozen=True)
class Progress:
    """The progress of packstack.

    Attributes:
        running: Whether packstack is running.
        status: Its exit code. None: it did not end yet.
        sha256: Checksum of its answers.
        steps: Finished steps.
        failed: Failed steps.
        at: The current step.
        output: Lines of its output.
        log: Path of its log.
        logged: Errors and warnings in the log.
    """

    COLUMNS: ClassVar = ("running", "status", "failed", "log")

    running: bool = False
    status: int | None = None
    sha256: str = ""
    steps: tuple[str, ...] = ()
    failed: tuple[str, ...] = ()
    at: str = ""
    output: tuple[str, ...] = ()
    log: str = ""
    logged: tuple[str, ...] = ()

    def succeeded_with(self, sha256: str) -> bool:
        """Return whether packstack succeeded with these answers."""
        return self.status == 0 and self.sha256 == sha256


def write_answers(task: Task) -> None:
    """Write the answer file to the controller. Only root can read it."""
    node = Node(task)
    if node.file_state(FOLDER) is None:
        node.make_directory(FOLDER, mode="0700")
    node.write_file(ANSWERS, format_answer_file(get_answers(task.nornir.inventory)), mode="0600")


def start(task: Task) -> Result[Progress]:
    """Start packstack, unless it is running or has succeeded with the same answers."""
    node = Node(task)
    checksum = _get_checksum(task)
    progress = _read_progress(node)
    if progress.running or progress.succeeded_with(checksum):
        return node.result(progress)
    program = settings_of(task.host, PackstackSettings).program
    label = f"{program} --answer-file={ANSWERS}, as {UNIT}"
    node.change(
        sh(_START, STATE, ANSWERS, program, checksum, _RUN, UNIT, label=label), diff=f"+{UNIT}.service runs {program}\n"
    )
    return node.result(lambda: _read_progress(node))


def _get_checksum(task: Task) -> str:
    return hashlib.sha256(format_answer_file(get_answers(task.nornir.inventory)).encode()).hexdigest()


def status(task: Task) -> Result[Progress]:
    """Show the progress or the result of packstack."""
    node = Node(task)
    return node.result(_read_progress(node))


def check_end(task: Task) -> Result[Progress]:
    """Check the result of packstack.

    Raises:
        RefusedError: packstack failed. The error has the end of its output.
    """
    node = Node(task)
    progress = _read_progress(node)
    if not node.dry_run and (failure := find_failure(progress, _get_checksum(task))):
        raise RefusedError(failure)
    return node.result(progress)


def _read_progress(node: Node) -> Progress:
    script = sh(_READ, STATE, UNIT, label="read the progress of packstack")
    return parse_progress(observe(node, script).stdout)


def parse_progress(text: str) -> Progress:
    """Parse the output of read_progress.sh. A finished step ends in `[ DONE ]`. A manifest has an `Applying` line before."""
    lines = [line.partition(" ") for line in text.splitlines()]

    def find(word: str) -> tuple[str, ...]:
        return tuple(rest.rstrip() for name, _, rest in lines if name == word)

    output = tuple(line for line in find("output") if line)
    steps = [found for line in output if (found := _STEP.match(line.strip()))]
    done = tuple(found["name"].rstrip(":") for found in steps if found["state"] == "DONE")
    failed = tuple(found["name"].rstrip(":") for found in steps if found["state"] == "ERROR")
    exit_code, _, sha256 = _FORMAT.parse_text("\n".join(find("ended")), where=f"{STATE}/status").partition(" ")
    applying = [line.removeprefix("Applying ") for line in output if line.startswith("Applying ")]
    current = [name for name in applying if name not in {*done, *failed}]
    return Progress(
        running="running" in text.splitlines(),
        status=int(exit_code) if exit_code else None,
        sha256=sha256,
        steps=done,
        failed=failed,
        at=shorten_list(current) if current else done[-1] if done else "",
        output=output,
        log=next(iter(find("log")), ""),
        logged=find("logged"),
    )


def running_messages(controllers: Survey[Progress]) -> list[str]:
    """Return the progress while packstack is running, and nothing when it has ended."""
    return controllers.missing_problems() + [
        f"{host}: packstack is running. {len(progress.steps)} steps are done. Current step: {progress.at or 'the first'}"
        for host, progress in controllers.items()
        if progress.running
    ]


def find_failure(progress: Progress, sha256: str) -> str:
    """Return why packstack did not succeed with these answers, or an empty text."""
    if progress.running:
        return "packstack is still running. Run this again to follow it."
    if progress.status is None:
        return f"packstack was stopped, or never started. Read `journalctl -u {UNIT}`, and run this again."
    if progress.status == 0 and progress.sha256 != sha256:
        return "packstack succeeded with other answers than those of the inventory. Run this again."
    if progress.status == 0 and not progress.failed:
        return ""
    steps = f" in {shorten_list(progress.failed)}" if progress.failed else ""
    log = f" Its log is {progress.log}." if progress.log else ""
    output = [*progress.logged, *progress.output[-_OUTPUT_LINES:]]
    return "\n".join([f"packstack failed with exit code {progress.status}{steps}.{log}", *output])
