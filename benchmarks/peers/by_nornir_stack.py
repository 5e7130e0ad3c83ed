"""This library: a survey for the commands, and a chain for the file, with its locks, checksums and report."""

import os
from itertools import chain
from pathlib import Path

from common import JOB, serve
from nornir.core.task import Task

import nornir_stack
from nornir_stack import Chain, Node, Result, Stage, all_hosts, bind, survey

SSH = {"known_hosts": JOB.known_hosts, "client_keys": [JOB.key], "config": [], "sudo": False}


def inventory() -> Path:
    folder = Path(JOB.folder)
    (folder / "hosts.yaml").write_text("".join(f"h{host}: {{hostname: {host}}}\n" for host in JOB.hosts))
    (folder / "groups.yaml").write_text("{}\n")
    options = f"{{ssh: {{extras: {SSH}}}}}"
    (folder / "defaults.yaml").write_text(f"{{username: {JOB.user}, port: {JOB.port}, connection_options: {options}}}\n")
    return folder


def commands(task: Task, *, times: int) -> Result[list[str]]:
    node = Node(task)
    return node.result([node.read(*JOB.command.split()).text for _ in range(times)])


def write(task: Task, *, content: bytes) -> Result[bool]:
    node = Node(task)
    return node.result(node.write_file(f"{JOB.target}{node.host.hostname}", content))


def copy() -> None:
    content = Path(JOB.source).read_bytes()
    report = Chain("copy", Stage("write", [bind(write, content=content)], all_hosts)).run(nr)
    if not report.ok:
        raise SystemExit(report.to_json())


def kernels() -> list[str]:
    from nornir_stack.tasks.system.facts import facts  # noqa: PLC0415  the other jobs do not need it

    return [one.kernel for one in survey(nr, facts, all_hosts).values()]


os.environ["XDG_STATE_HOME"] = JOB.folder
nr = nornir_stack.open(inventory())
nr.config.runner.options["num_workers"] = JOB.parallel
serve(lambda times: chain(*survey(nr, bind(commands, times=times), all_hosts).values()), copy, kernels)
nr.close_connections()
