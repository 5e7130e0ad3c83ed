"""ansible-playbook at its fastest: `raw` for commands, pipelining for modules, and facts only if the job asks for them.

A second run uses the open connections of OpenSSH.
"""

import json
import os
import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

from common import JOB, serve

LOGIN = {
    "ansible_port": JOB.port,
    "ansible_user": JOB.user,
    "ansible_ssh_private_key_file": JOB.key,
    "ansible_ssh_common_args": f"-F none -oUserKnownHostsFile={JOB.known_hosts}",
    "ansible_python_interpreter": "/usr/bin/python3",
}
SETTINGS = {
    "ANSIBLE_HOME": JOB.folder,
    "ANSIBLE_PIPELINING": "1",
    "ANSIBLE_FORKS": str(JOB.parallel),
    "ANSIBLE_SSH_CONTROL_PATH_DIR": JOB.folder,
}


def play(tasks: list[object]) -> str:
    folder = Path(JOB.folder)
    (folder / "hosts.json").write_text(json.dumps({"all": {"hosts": dict.fromkeys(JOB.hosts), "vars": LOGIN}}))
    (folder / "play.json").write_text(json.dumps([{"hosts": "all", "gather_facts": False, "tasks": tasks}]))
    command = [f"{sys.prefix}/bin/ansible-playbook", "-v", "-i", f"{folder}/hosts.json", f"{folder}/play.json"]
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True, env=os.environ | SETTINGS).stdout


def run(times: int) -> Iterator[str]:
    output = play([{"raw": JOB.command}] * times)
    return (JOB.answer for _ in range(output.count(f'"stdout_lines": ["{JOB.answer}"]')))


def kernels() -> list[str]:
    output = play([{"setup": {}}, {"debug": {"msg": "kernel {{ ansible_facts.kernel }}"}}])
    return re.findall(r'"msg": "kernel (.*)"', output)


serve(run, lambda: play([{"copy": {"src": JOB.source, "dest": JOB.target + "{{ inventory_hostname }}"}}]), kernels)
