"""HAProxy's file of server states, which it loads at each start.

Between reloads the file has only the servers that are drained or in maintenance. The health of the others would be outdated.
"""

from nornir_stack import Node, read_text, write_own_file
from nornir_stack.stored_formats import StoredFormat
from nornir_stack.tasks.loadbalancer.haproxy_config import STATE_FILE

NO_STATE = "1\n# be_id be_name srv_id srv_name\n"
_FORMAT = StoredFormat("HAProxy's file of server states", version=1)  # HAProxy writes the version into the first line
_FORCED = 0x01 | 0x08  # the bits of srv_admin_state that `set server` sets: maintenance and drain (management guide 9.3)


def parse_states(text: str) -> list[dict[str, str]]:
    """Parse the rows of `show servers state`. The header has the names of the columns."""
    lines = [line for line in text.splitlines() if line.strip()]
    header = next((line for line in lines if line.startswith("# be_id")), "")
    names = header.removeprefix("# ").split()
    return [dict(zip(names, line.split(), strict=False)) for line in lines if header and line[0].isdigit() and " " in line]


def forced_states(states: str) -> str:
    """Reduce the output of `show servers state` to the servers that are drained or in maintenance."""
    rows = [" ".join(row.values()) for row in parse_states(states) if int(row["srv_admin_state"]) & _FORCED]
    return "\n".join([*states.splitlines()[:2], *rows, ""]) if rows else NO_STATE


def read_saved_states(node: Node) -> str:
    """Return the text of the file, or an empty text if there is none.

    Raises:
        LaterFormatError: The file has a later format.
    """
    text = read_text(node, STATE_FILE)
    version = text.partition("\n")[0]
    if version.isdigit():
        _FORMAT.check_version(int(version), where=f"{node.name}: {STATE_FILE}")
    return text


def save_forced_states(node: Node, states: str) -> None:
    """Let the next start of HAProxy keep the servers that are drained or in maintenance in this output of `show servers state`."""
    saved, forced = read_saved_states(node), forced_states(states)
    if not saved or _admin_states(saved) != _admin_states(forced):  # other columns count seconds
        write_own_file(node, STATE_FILE, forced)


def _admin_states(states: str) -> set[tuple[str, str, int]]:
    return {(row["be_name"], row["srv_name"], int(row.get("srv_admin_state", 0)) & _FORCED) for row in parse_states(states)}
