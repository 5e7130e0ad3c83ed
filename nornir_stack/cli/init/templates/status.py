#!/usr/bin/env python3
"""Show the system, the memory and the free disk space of each host."""

import sys
from pathlib import Path

import nornir_stack
from nornir_stack import format_size
from nornir_stack.tasks import system

with nornir_stack.open(Path(__file__).parent / "inventory") as nr:  # closes all connections at the end
    survey = nornir_stack.survey(nr, system.facts, nornir_stack.shell_hosts)

for host, found in survey.items():
    root = found.find_mount("/")
    free = format_size(root.free) if root else "unknown"
    print(f"{host}: {found.os} {found.version}, {format_size(found.memory)} memory, {free} free on /")
for host, reason in survey.missing.items():
    print(f"{host}: no answer: {reason}")
sys.exit(1 if survey.unreachable else 0)  # the same exit codes as nornir-stack
