"""The jobs of files.py with rsync for a tree, and with scp for a large file."""

import shlex
import subprocess
import sys

from common import JOB

OPTIONS = ["-F", "none", "-i", JOB.key, f"-oPort={JOB.port}", f"-oUserKnownHostsFile={JOB.known_hosts}"]
if JOB.name == "large":
    COMMAND = ["scp", "-q", "-r", *OPTIONS, JOB.source]
else:
    COMMAND = ["rsync", "-a", "-e", shlex.join(["ssh", *OPTIONS]), f"{JOB.source}/"]
processes = [subprocess.Popen([*COMMAND, f"{JOB.user}@{host}:{JOB.folder}/{host}/tree"]) for host in JOB.hosts]
sys.exit(max(process.wait() for process in processes))
