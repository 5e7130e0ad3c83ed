"""Keep a member that ran last, and may have been given up since, from making itself Primary at boot."""

from shlex import quote

from nornir_stack import Node, read_script, write_own_file
from nornir_stack.tasks.galera.member.observe import get_member_settings
from nornir_stack.tasks.system.door import write_drop_in

SCRIPT = "/usr/local/sbin/galera-check-view"
_HEADER = "# Written by nornir_stack (galera.deploy)."
_CHECK = read_script("view_check.sh")


def install_view_check(node: Node, state_folder: str) -> None:
    """Let systemd run view_check.sh before each start of the server. `state_folder` has its gvwstate.dat."""
    _, product = get_member_settings(node)
    script = f"#!/bin/sh\n{_HEADER}\nset -- {quote(product.config)} {quote(state_folder)}\n{_CHECK}"
    write_own_file(node, SCRIPT, script, mode="0755")
    drop_in = f"{_HEADER}\n[Service]\nExecStartPre=/bin/sh {SCRIPT}\n"
    write_drop_in(node, product.unit, drop_in, name="nornir-stack-view")
