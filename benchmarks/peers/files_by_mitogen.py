"""The jobs of files.py with Ansible and Mitogen. No host waits for the others, and the tree goes by rsync, as with `synchronize`."""

import json
import os
import subprocess
import sys
from pathlib import Path

import ansible_mitogen
from common import JOB

SSH = f"-F none -oUserKnownHostsFile={JOB.known_hosts}"
LOGIN = {
    "ansible_port": JOB.port,
    "ansible_user": JOB.user,
    "ansible_ssh_private_key_file": JOB.key,
    "ansible_ssh_common_args": SSH,
    "ansible_python_interpreter": "/usr/bin/python3",
    "address": "{{ inventory_hostname }}",
}
SETTINGS = {
    "ANSIBLE_FORKS": str(len(JOB.hosts)),
    "ANSIBLE_STRATEGY": "mitogen_free",
    "ANSIBLE_STRATEGY_PLUGINS": f"{ansible_mitogen.__path__[0]}/plugins/strategy",
    "ANSIBLE_DEPRECATION_WARNINGS": "0",
    "LC_ALL": "C.UTF-8",
}
TOP = JOB.folder + "/{{ address }}"

tasks: list[object] = [
    {"file": {"path": TOP + "/etc{{ item }}", "state": "directory"}, "loop": list(range(4))},
    {
        "template": {"src": JOB.template, "dest": TOP + "/etc{{ number % 4 }}/{{ number }}.conf"},
        "loop": list(range(20)),
        "loop_control": {"loop_var": "number"},
    },
]
if JOB.name == "site":
    shell = f"ssh {SSH} -i {JOB.key} -p {JOB.port}"
    rsync = ["rsync", "-a", "-e", shell, f"{JOB.source}/", JOB.user + "@{{ address }}:" + f"{TOP}/tree"]
    tasks.append({"command": {"argv": rsync}, "delegate_to": "localhost"})
else:
    folders = [path.name for path in Path(JOB.source).iterdir()]
    names = [str(path.relative_to(JOB.source)) for path in Path(JOB.source).glob("*/*")]
    tasks.append({"file": {"path": TOP + "/tree/{{ item }}", "state": "directory"}, "loop": folders})
    tasks.append({"copy": {"src": JOB.source + "/{{ item }}", "dest": TOP + "/tree/{{ item }}"}, "loop": names})
Path(JOB.folder, "hosts.json").write_text(json.dumps({"web": {"hosts": dict.fromkeys(JOB.hosts), "vars": LOGIN}}))
Path(JOB.folder, "play.json").write_text(json.dumps([{"hosts": "web", "gather_facts": False, "tasks": tasks}]))
command = [f"{sys.prefix}/bin/ansible-playbook", "-i", f"{JOB.folder}/hosts.json", f"{JOB.folder}/play.json"]
done = subprocess.run(command, check=False, stdin=subprocess.DEVNULL, capture_output=True, text=True, env=os.environ | SETTINGS)
if done.returncode:
    sys.exit(done.stdout + done.stderr)
