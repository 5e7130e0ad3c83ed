"""Convert an Ansible inventory.

Ansible itself reads the files. So ranges, group_vars, vaults, folders and plugins have their usual meaning.
"""

import json
import os
import subprocess
from collections import defaultdict
from collections.abc import Collection, Mapping
from dataclasses import replace
from typing import Any

from nornir_stack.errors import UsageError
from nornir_stack.inventory.roles import EVERYONE, known_roles
from nornir_stack.inventory.writer import InventoryData, format_yaml, to_host_names
from nornir_stack.redaction.masking import redact_lines
from nornir_stack.text import join_words
from nornir_stack.value_parsers import parse_port

# The later name wins, as in Ansible's ssh plugin.
_LOGIN = {
    "ansible_host": "hostname",
    "ansible_ssh_host": "hostname",
    "ansible_port": "port",
    "ansible_ssh_port": "port",
    "ansible_user": "username",
    "ansible_ssh_user": "username",
}
_KEYS = ("ansible_private_key_file", "ansible_ssh_private_key_file")
_SSH = {"ssh", "smart", "paramiko", "paramiko_ssh", "ansible.builtin.ssh", "ansible.builtin.paramiko_ssh"}
_LOCAL = {"local", "ansible.builtin.local"}
# This library needs no Python on the hosts, and always works as root.
_NOT_NEEDED = {
    "ansible_connection",
    "ansible_python_interpreter",
    "ansible_become",
    "ansible_become_user",
    "ansible_become_method",
}


def read_ansible(path: str) -> InventoryData:
    """Read an Ansible inventory with `ansible-inventory`.

    Raises:
        UsageError: The program is not installed, or cannot read the inventory.
    """
    command = ["ansible-inventory", "--inventory", path, "--list"]
    # Otherwise a file with errors is an inventory without hosts.
    environment = {**os.environ, "ANSIBLE_INVENTORY_UNPARSED_FAILED": "1", "ANSIBLE_NOCOLOR": "1"}
    environment |= {"PYTHONWARNINGS": "ignore", "ANSIBLE_DEPRECATION_WARNINGS": "0"}  # they are not about the inventory
    try:
        done = subprocess.run(command, env=environment, capture_output=True, text=True, check=False)
    except FileNotFoundError:
        raise UsageError(
            "Ansible reads its inventory, but is not installed here. Install it: apt install ansible-core"
        ) from None
    if done.returncode:
        raise UsageError(f"Ansible cannot read {path}:\n{done.stderr.strip()}")
    data = convert(json.loads(done.stdout), f"Ansible's inventory {path}")
    # Ansible only warns if it skips a misspelled key, or one file of a folder.
    if warnings := "\n".join(redact_lines(done.stderr.strip())):
        return replace(data, notes=(*data.notes, f"Ansible may have skipped parts of its inventory:\n{warnings}"))
    return data


def convert(listed: Mapping[str, Any], origin: str) -> InventoryData:
    """Convert the output of `ansible-inventory --list`, in which each host has its final variables.

    Raises:
        UsageError: Two hosts would have the same name.
    """
    parents, members = _parents(listed)
    host_names = to_host_names(sorted(members))
    taken = {*known_roles()[0], EVERYONE, *host_names.values()}
    group_names = {group: f"ansible-{group}" if group in taken or group.startswith("_") else group for group in parents}
    variables = listed["_meta"]["hostvars"]
    hosts = {
        name: {"hostname": host, **_with_groups(members[host], group_names), **_entry(variables.get(host, {}))}
        for host, name in host_names.items()
    }
    defaults = _move_common(hosts)
    groups = {group_names[group]: _with_groups(above, group_names) for group, above in parents.items()}
    left_out = {key for own in variables.values() for key in _left_out(own)}
    return InventoryData(origin=origin, hosts=hosts, groups=groups, defaults=defaults, notes=_notes(group_names, left_out))


def _with_groups(groups: Collection[str], names: Mapping[str, str]) -> dict[str, Any]:
    return {"groups": [names[group] for group in groups]} if groups else {}


def _parents(listed: Mapping[str, Any]) -> tuple[dict[str, list[str]], dict[str, list[str]]]:
    """Return the parents of each group, and the groups of each host. Ansible lists the children instead."""
    parents: defaultdict[str, list[str]] = defaultdict(list)
    members: defaultdict[str, list[str]] = defaultdict(list)
    for group, content in listed.items():
        if group == "_meta":
            continue
        is_own = group not in {"all", "ungrouped"}
        for host in content.get("hosts", ()):
            members[host] += [group] if is_own else []
        if is_own:
            parents[group] += []
            for child in content.get("children", ()):
                parents[child].append(group)
    return dict(parents), dict(members)


def _entry(variables: Mapping[str, Any]) -> dict[str, Any]:
    """Convert the variables of a host, without its groups."""
    entry: dict[str, Any] = {key: variables[name] for name, key in _LOGIN.items() if name in variables}
    if isinstance(entry.get("port"), str):
        entry["port"] = _port(entry["port"])
    if key := next((variables[name] for name in reversed(_KEYS) if name in variables), None):
        entry["connection_options"] = {"ssh": {"extras": {"client_keys": [key]}}}
    data: dict[str, Any] = {}
    connection = variables.get("ansible_connection", "ssh")
    templates = [name for name in (*_LOGIN, *_KEYS) if "{{" in str(variables.get(name, ""))]
    if connection in _LOCAL:
        data["connection"] = "local"
    elif connection not in _SSH:
        data["skip"] = f"Ansible connects to it by {connection}"
    elif templates:
        data["skip"] = f"{templates[0]} is a template in Ansible. Write its value here"
    left_out = _left_out(variables)
    if own := {key: value for key, value in variables.items() if not key.startswith("ansible_") and key not in left_out}:
        data["vars"] = own
    return {**entry, "data": data} if data else entry


def _port(text: str) -> int | str | None:
    """Convert a port. The host of a template is skipped, and the check of the inventory reports any other text."""
    try:
        return parse_port(text)
    except ValueError:
        return None if "{{" in text else text


def _left_out(variables: Mapping[str, Any]) -> list[str]:
    """List the variables that are not converted: settings of Ansible, and secrets."""
    known = {*_LOGIN, *_KEYS, *_NOT_NEEDED}
    return [
        key for key, value in variables.items() if (key.startswith("ansible_") and key not in known) or _is_secret(key, value)
    ]


def _is_secret(key: str, value: Any) -> bool:
    lines = format_yaml({key: value}).splitlines()
    return "__ansible_vault" in str(value) or redact_lines("\n".join(lines)) != lines


def _move_common(hosts: Mapping[str, dict[str, Any]]) -> dict[str, Any]:
    """Remove the login data that all hosts have in common, and return them."""
    first = next(iter(hosts.values()), {})
    defaults: dict[str, Any] = {}
    for key in ("username", "port", "connection_options"):
        if key in first and all(host.get(key) == first[key] for host in hosts.values()):
            defaults[key] = first[key]
    for host in hosts.values():
        for key in defaults:
            del host[key]
    return defaults


def _notes(group_names: Mapping[str, str], left_out: Collection[str]) -> tuple[str, ...]:
    notes = []
    if renamed := [f"{group} is now {name}" for group, name in group_names.items() if name != group]:
        notes.append(
            f"Groups with the name of a role or a host have new names: {', '.join(renamed)}."
            " Add a role such as 'db' to the groups of a host to manage it here."
        )
    if left_out:
        notes.append(f"Not converted: {join_words(sorted(left_out))}. Write passwords as references: !secret env:NAME")
    return tuple(notes)
