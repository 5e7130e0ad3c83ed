"""The command `list`: show what users can run."""

import json
from argparse import Namespace
from textwrap import fill
from typing import Any

from nornir_stack.cli.find_tasks import entries, summary
from nornir_stack.cli.output import print_line
from nornir_stack.errors import UsageError
from nornir_stack.text import did_you_mean
lazy from nornir_stack.cli.find_tasks import Entry
lazy from nornir_stack.cli.parameters import parameters

# In the order of the list. Groups of other packages follow.
GROUPS = {
    "networking": "links, bridges and routes of hosts",
    "galera": "database cluster",
    "maintenance": "health, updates, backups and logs",
    "loadbalancer": "HAProxy and keepalived",
    "monitoring": "Prometheus, its exporters and alerts",
    "site": "several domains in one run",
    "web": "a test page behind the load balancer",
    "ceph": "storage for images, volumes and instances",
    "vm": "libvirt VMs and their hypervisors",
    "openstack": "services of a cloud",
    "keystone": "endpoints, keys and LDAP users",
    "nova": "compute nodes, instances and consoles",
    "neutron": "provider networks and projects",
    "cinder": "volumes",
    "octavia": "load balancers of a cloud",
    "swift": "object storage and S3",
    "horizon": "dashboard",
    "gnocchi": "archive policies of measurements",
    "ceilometer": "old telemetry in MongoDB",
    "packstack": "installation by packstack",
    "config": "configuration files of services",
    "system": "packages, services, disks and firewall of one host",
    "storage": "LVM and NFS",
}
# What most people need, in the order in which they need it.
COMMON = (
    "site.deploy_cloud",
    "site.status",
    "site.backup",
    "site.deploy_database",
    "galera.deploy",
    "galera.status",
    "galera.backup",
    "galera.restore",
    "galera.recover",
    "galera.rolling_restart",
    "nova.drain_node",
    "maintenance.check_health",
    "maintenance.patch",
    "maintenance.shutdown",
    "maintenance.startup",
)
_WIDTH = 100


def command(args: Namespace) -> int:
    """Print a line per name. With a part of a name, print the parameters too."""
    if not (args.part or args.all or args.json):
        print_line(_overview())
        return 0
    found = [describe(entry) for entry in entries() if args.part in entry.name]
    if not found and args.part:
        raise UsageError(f"No name contains '{args.part}'{did_you_mean(args.part, _words())}")
    if args.json:
        print_line(json.dumps(found, indent=1))
        return 0
    groups: dict[str, list[dict[str, Any]]] = {name: [] for name in GROUPS}
    for one in found:
        groups.setdefault(one["name"].partition(".")[0], []).append(one)
    for name, members in groups.items():
        if members:
            print_line(f"{name}: {GROUPS[name]}" if name in GROUPS else f"{name}:")
            print_line("\n".join(_lines(members, with_parameters=bool(args.part))))
            print_line("")
    if not found:
        print_line("No chains or tasks are installed.\n")
    print_line("`nornir-stack list galera` shows parameters, `nornir-stack run NAME --help` explains them.")
    return 0


def _overview() -> str:
    """List the common commands and the domains. This imports neither them nor the engine."""
    by_name = {entry.name: entry for entry in entries()}
    width = max(map(len, COMMON)) + 2
    lines = [f"  {name:{width}}{by_name[name].read_summary()}" for name in COMMON if name in by_name]
    installed = [name.partition(".")[0] for name in by_name]
    domains = [name for name in dict.fromkeys([*GROUPS, *installed]) if name in installed]
    return "\n".join(
        [
            "Common commands:",
            *lines,
            "\nDomains:",
            fill(", ".join(domains), _WIDTH, initial_indent="  ", subsequent_indent="  "),
            "\n`nornir-stack list galera` shows the commands of a domain, and `nornir-stack list --all` those of all.",
            "`nornir-stack run NAME --help` explains a command.",
        ]
    )


def _words() -> list[str]:
    return [word for entry in entries() for word in (entry.name, entry.name.partition(".")[0])]


def describe(entry: Entry) -> dict[str, Any]:
    """Describe a chain or task as plain data."""
    about: dict[str, Any] = {"name": entry.name, "kind": entry.declared_kind or "chain", "target": entry.target}
    try:
        function = entry.load()
        known = parameters(function)
    except UsageError as error:
        return {**about, "error": str(error), "summary": "", "parameters": []}
    return {
        **about,
        "kind": entry.kind,
        "summary": summary(function),
        "parameters": [
            {"name": one.name, "type": one.type, "required": one.required, "default": one.shown_default} for one in known
        ],
    }


def _lines(members: list[dict[str, Any]], *, with_parameters: bool) -> list[str]:
    """Chains first, then the tasks that work on one host."""
    width = max(len(one["name"].partition(".")[2]) for one in members) + 2
    lines = []
    for kind in ("chain", "task"):
        of_kind = [one for one in members if one["kind"] == kind]
        if kind == "task" and of_kind and len(of_kind) < len(members):
            lines.append("  tasks:")
        for one in of_kind:
            about = f"unusable: {one['error']}" if "error" in one else one["summary"]
            lines.append(f"  {one['name'].partition('.')[2]:{width}}{about}".rstrip())
            if with_parameters:
                lines += [f"  {'':{width}}{_parameter(parameter)}" for parameter in one["parameters"]]
    return lines


def _parameter(one: dict[str, Any]) -> str:
    note = " (required)" if one["required"] else f" (default: {one['default']})" if one["default"] else ""
    return f"  {one['name']}={one['type']}{note}"
