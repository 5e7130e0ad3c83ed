"""Copy a file between two hosts that have no login at each other. It travels in pieces through the machine that runs the task."""

from nornir_stack import Node, RefusedError, format_size, sh
from nornir_stack.tasks.site.settings import RELAY_PIECE_BYTES, RELAY_PIECE_SECONDS

_READ_PIECE = 'dd if="$1" bs=1M iflag=skip_bytes,count_bytes skip="$2" count="$3" status=none'
_CREATE = 'install -d -m 700 -- "${1%/*}" && : >"$1" && df -B1 --output=avail -- "$1"'


def copy_from(node: Node, host: str, source: str, target: str) -> None:
    """Copy a file of another host to this one. That host is only read, and is not trusted.

    Raises:
        RefusedError: The file would take more than half of the free space, or has not arrived whole.
    """
    other = node.task.copy()
    other.host, other.parent_task = node.inventory.hosts[host], node.task
    node.gate.change(f"copy {source} from {host}", lambda: _copy(Node(other), source, node, target), idempotent=True)


def _copy(sender: Node, source: str, receiver: Node, target: str) -> None:
    size = int(sender.read("stat", "-c", "%s", "--", source).text)
    create = sh(_CREATE, target, label=f"create {target}")
    free = int(receiver.connection.run(create, timeout=RELAY_PIECE_SECONDS).check(0).lines[-1])
    if size > free // 2:
        raise RefusedError(
            f"{receiver.name}: {sender.name}:{source} has {format_size(size)}, more than half of the free space for {target}."
            " Make room there."
        )
    for offset in range(0, size, RELAY_PIECE_BYTES):
        length = min(RELAY_PIECE_BYTES, size - offset)
        read = sh(_READ_PIECE, source, str(offset), str(length), label=f"read a piece of {source}", secret_output=True)
        piece = sender.read(read, timeout=RELAY_PIECE_SECONDS).out
        if len(piece) != length:
            raise RefusedError(f"{sender.name}: {source} has changed while it was copied. Run the command again.")
        append = sh('cat >>"$1"', target, stdin=piece, label=f"write a piece of {target}")
        receiver.connection.run(append, timeout=RELAY_PIECE_SECONDS).check(0)
