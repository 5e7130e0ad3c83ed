"""The jobs of files.py with pyinfra, which runs rsync for the tree. No host waits for the others (`--no-wait`)."""

# ruff: noqa: E402  the patch comes before the imports of pyinfra
from gevent import monkey

monkey.patch_all()  # as pyinfra's command does. Otherwise each host blocks the others while it waits

from pathlib import Path

from common import JOB
from pyinfra.api import Config, Inventory, State
from pyinfra.api.connect import connect_all
from pyinfra.api.operation import add_op
from pyinfra.api.operations import run_ops
from pyinfra.operations import files

LOGIN = {"ssh_port": JOB.port, "ssh_user": JOB.user, "ssh_key": JOB.key, "ssh_known_hosts_file": JOB.known_hosts}
# Without check_for_changes, as with `--yes`, it reads each fact only once.
state = State(Inventory((JOB.hosts, LOGIN)), Config(PARALLEL=len(JOB.hosts)), check_for_changes=False)
state.cwd = "/"
connect_all(state)
for host in state.inventory:
    top = f"{JOB.folder}/{host.name}"
    for number in range(4):
        add_op(state, files.directory, path=f"{top}/etc{number}", host=host)
    for number in range(20):
        path = f"{top}/etc{number % 4}/{number}.conf"
        values = {"address": host.name, "number": number}
        add_op(state, files.template, src=JOB.template, dest=path, create_remote_dir=False, host=host, **values)
    if JOB.name == "site":
        add_op(state, files.rsync, src=f"{JOB.source}/", dest=f"{top}/tree", flags=["-a"], host=host)
        continue
    for folder in Path(JOB.source).iterdir():
        add_op(state, files.directory, path=f"{top}/tree/{folder.name}", host=host)
        for file in folder.iterdir():
            path = f"{top}/tree/{folder.name}/{file.name}"
            add_op(state, files.put, src=str(file), dest=path, create_remote_dir=False, host=host)
run_ops(state, no_wait=True)
