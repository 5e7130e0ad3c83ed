"""The jobs of files.py with this library, as a chain with its locks and its report."""

import json
import os
from pathlib import Path

from common import JOB
from nornir.core.task import Task

import nornir_stack
from nornir_stack import Chain, Node, Stage, all_hosts
from nornir_stack.tasks import system
lazy from nornir_stack.tasks.system.files.templates import render


def work(task: Task) -> None:
    node = Node(task)
    top = f"{JOB.folder}/{node.host.hostname}"
    if JOB.name == "large":
        node.run_task(system.upload, source=f"{JOB.source}/bundle", path=f"{top}/tree/bundle")
        return
    rendered = {}
    if JOB.name in {"site", "loop"}:
        for number in range(4):
            node.make_directory(f"{top}/etc{number}")
        template = Path(JOB.template).read_text()
        for number in range(20):
            values = {"address": node.host.hostname, "number": number}
            rendered[f"{top}/etc{number % 4}/{number}.conf"] = render("template", template, values)
    if JOB.name != "loop":
        node.write_files(rendered)
        node.run_task(system.tree, source=JOB.source, path=f"{top}/tree")
        return
    for path, text in rendered.items():
        node.write_file(path, text)
    for folder in Path(JOB.source).iterdir():
        node.make_directory(f"{top}/tree/{folder.name}")
        for file in folder.iterdir():
            node.write_file(f"{top}/tree/{folder.name}/{file.name}", file.read_bytes())


os.environ["XDG_STATE_HOME"] = JOB.folder
ssh = {"known_hosts": JOB.known_hosts, "client_keys": [JOB.key], "config": [], "sudo": False}
login = {"username": JOB.user, "port": JOB.port, "connection_options": {"ssh": {"extras": ssh}}}
Path(JOB.folder, "hosts.yaml").write_text(json.dumps({f"h{host}": {"hostname": host, **login} for host in JOB.hosts}))
with nornir_stack.open(JOB.folder) as nr:
    report = Chain("files", Stage("write", [work], all_hosts)).run(nr)
if not report.ok:
    raise SystemExit(report.to_json())
