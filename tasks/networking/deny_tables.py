"""Tables of nftables that belong to this library alone. They only deny, so they work next to any other firewall."""

from collections.abc import Iterable, Mapping, Sequence

from nornir_stack import Node, RefusedError, observe, read_script, sh
from nornir_stack.tasks.system.door import drop_in_path

_COMPARE = read_script("compare_tables.sh")
# RFC 1918, RFC 6598 and RFC 3927.
PRIVATE_RANGES = ("10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "100.64.0.0/10", "169.254.0.0/16")


def format_tables(table: str, bodies: Mapping[str, Sequence[str]], *, comment: str) -> str:
    """Return a file for `nft -f` that replaces the table of each family in one transaction. An empty body only deletes."""
    deletions = [f"table {family} {table}\ndelete table {family} {table}" for family in bodies]
    tables = [f"table {family} {table} {{\n" + "\n".join(lines) + "\n}" for family, lines in bodies.items() if lines]
    return "\n".join([f"# {comment}", *deletions, *tables, ""])


def format_chain(hook: str, rules: Sequence[str], *, kind: str = "filter", priority: int = -5) -> list[str]:
    """Return the lines of a chain, or none without rules. By default it comes before the filters of other programs."""
    if not rules:
        return []
    head = f"type {kind} hook {hook} priority {priority}; policy accept;"
    return [f"    chain {hook} {{", *(f"        {line}" for line in (head, *rules)), "    }"]


def format_set(values: Iterable[object]) -> str:
    """Return an anonymous set."""
    return "{ " + ", ".join(dict.fromkeys(map(str, values))) + " }"


def format_names(devices: Iterable[str]) -> str:
    """Return a set of devices."""
    return format_set(f'"{device}"' for device in devices)


def reload_drop_in(rules_file: str) -> tuple[str, str]:
    """Return the path and the text of a drop-in that loads a file again, whenever nftables.service has flushed all tables."""
    name = rules_file.rpartition("/")[2].removesuffix(".nft")
    load = f"-/usr/sbin/nft -f {rules_file}"
    text = f"# Written by nornir_stack.\n[Service]\nExecStartPost={load}\nExecReload={load}\nExecStopPost={load}\n"
    return drop_in_path("nftables.service", f"nornir-stack-{name}"), text


def has_tables(node: Node, table: str, text: str) -> bool:
    """Tell whether the kernel has exactly the rules of a file.

    Raises:
        RefusedError: nftables is not installed, or it refuses the rules.
    """
    compare = sh(_COMPARE, table, stdin=text, label=f"compare the rules of {table}")
    output = observe(node, compare, exit_codes=(0, 3))
    if output.exit_code:
        raise RefusedError(f"{node.name}: nft refuses the rules: {output.stderr.strip()}")
    if output.text == "missing":
        if node.dry_run and node.gate.pending:  # an earlier step would install it
            return False
        raise RefusedError(f"{node.name}: nftables is not installed. Install it. Without its rules the host would be open.")
    canonical, _, loaded = output.stdout.partition("\x1e")
    return canonical == loaded
