"""The commands `inventory check`, `inventory show`, `inventory sync` and `inventory schema`."""

import io
from argparse import Namespace
from pathlib import Path
from typing import Any

lazy from rich.console import Console
lazy from rich.table import Table
lazy from rich.text import Text
lazy from ruamel.yaml import YAML

from nornir_stack.cli import find_tasks
from nornir_stack.cli.inventory.address_tables import format_differences, format_plans
from nornir_stack.cli.inventory.sync import show_drift
from nornir_stack.cli.open_inventory import open_inventory
from nornir_stack.cli.output import print_error, print_line
from nornir_stack.errors import UsageError
from nornir_stack.inventory import HostRow, LoadedInventory, host_rows, load
from nornir_stack.inventory.address_drift import AddressProblem, address_problems
from nornir_stack.inventory.address_plan import AddressOwner, NetworkPlan, Uplink, address_plan
from nornir_stack.inventory.diagram import mermaid
from nornir_stack.inventory.show import address_owners, own_data
from nornir_stack.selection.selectors import Selector
from nornir_stack.text import did_you_mean, format_count
lazy from nornir_stack.execution.host_runner import survey
lazy from nornir_stack.inventory.json_schema import SCHEMA_FILE, schema_text

_WIDE = 4000  # columns of a table in a pipe


def command(args: Namespace) -> int:
    """Check or show the inventory, compare it with the cloud, or write its schema. Warnings go to stderr and do not change the exit code.

    Raises:
        InventoryError: The files have errors. The exception lists all of them.
    """
    if args.verb == "schema":
        return _write_schema(Path(args.inventory))
    if args.verb == "sync":
        return show_drift(args.inventory)
    loaded = load(args.inventory)
    for warning in loaded.warnings:
        print_error(f"warning: {warning}")
    rows = host_rows(loaded)
    if args.verb == "check":
        print_line(_summary(loaded, rows))
    elif args.network or args.diagram or args.observe:
        _show_networks(loaded, rows, args)
    elif args.host:
        print_line(_host(args.host, rows, loaded).rstrip())
    else:
        print_line(_table(rows))
    return 0


def _write_schema(folder: Path) -> int:
    if not folder.is_dir():
        raise UsageError(f"'{folder}' is not a folder. Name the folder with hosts.yaml: -i DIR.")
    (folder / SCHEMA_FILE).write_text(schema_text(), encoding="utf-8")
    print_line(f"Wrote {folder / SCHEMA_FILE}. Editors use it if the first line of the file is:")
    for name in ("hosts", "groups", "defaults"):
        print_line(f"  {name}.yaml: # yaml-language-server: $schema={SCHEMA_FILE}#/$defs/{name}")
    return 0


def _show_networks(loaded: LoadedInventory, rows: list[HostRow], args: Namespace) -> None:
    owners = address_owners(loaded)
    plans = address_plan(loaded.networks, owners, _uplinks(rows))
    problems, unreachable = _observe(args.inventory, plans, owners, rows) if args.observe else ([], {})
    if args.diagram:
        print_line(mermaid(plans, owners, {row.host: ", ".join(row.roles) for row in rows}, problems, unreachable))
        return
    print_line(format_plans(plans))
    if args.observe:
        notes = [*(one.text for one in problems), *(f"No answer from {host}: {why}" for host, why in unreachable.items())]
        print_line(f"\n{format_differences(notes)}")


def _uplinks(rows: list[HostRow]) -> list[Uplink]:
    """List the uplinks that hypervisors declare for `vm.deploy_uplinks`."""
    return [
        Uplink(name, row.host, uplink["interface"], uplink["bridge"])
        for row in rows
        for name, uplink in row.settings.get("uplinks", {}).get("networks", {}).items()
    ]


def _observe(
    folder: str, plans: list[NetworkPlan], owners: list[AddressOwner], rows: list[HostRow]
) -> tuple[list[AddressProblem], dict[str, str]]:
    """Read the addresses of all hosts. Return differences from the plan, and hosts without an answer."""
    linux = Selector("Linux hosts", lambda host: host.get("connection") not in {"netmiko", "openstack", "libvirt"})
    with open_inventory(folder) as nr:
        seen = survey(nr, find_tasks.find("networking.status").load(), linux)
    current = {
        host: {name: (*link.addresses, *link.dynamic) for name, link in network.links.items()} for host, network in seen.items()
    }
    network_nodes = [row.host for row in rows if "network" in row.roles]
    return address_problems(plans, owners, current, network_nodes), dict(seen.missing)


def _summary(loaded: LoadedInventory, rows: list[HostRow]) -> str:
    roles = {role for row in rows for role in row.roles}
    return f"{loaded.path}: {format_count(len(rows), 'host')} in {format_count(len(roles), 'role')}, no errors"


def _table(rows: list[HostRow]) -> str:
    table = Table(box=None, padding=(0, 2, 0, 0), header_style="bold dim")
    for title in ("host", "roles", "connection", "skipped"):
        table.add_column(title, overflow="fold")
    for row in rows:
        table.add_row(*map(Text, (row.host, ", ".join(row.roles), row.connection, row.skip)))
    console = Console(highlight=False)
    if not console.is_terminal:
        console.width = _WIDE  # do not wrap lines for grep
    with console.capture() as captured:
        console.print(table)
    return "\n".join(line.rstrip() for line in captured.get().rstrip().splitlines())


def _host(name: str, rows: list[HostRow], loaded: LoadedInventory) -> str:
    known = {row.host: row for row in rows}
    if name not in known:
        raise UsageError(f"Unknown host '{name}'{did_you_mean(name, known)}")
    row = known[name]
    about: dict[str, Any] = {"roles": list(row.roles), "connection": row.connection}
    if row.skip:
        about["skip"] = row.skip
    if data := own_data(loaded.inventory.hosts[name], loaded):
        about["own data"] = data
    stream = io.StringIO()
    yaml = YAML()
    yaml.width = 4096
    yaml.dump({name: {**about, **row.settings}}, stream)
    return stream.getvalue()
