"""Hand metrics to Prometheus, through the textfile collector of node_exporter."""

from nornir_stack import Node, RefusedError


def write_textfile(node: Node, folder: str, name: str, text: str) -> None:
    """Write metrics in Prometheus' text format. Raise RefusedError if the folder does not exist."""
    if node.file_state(folder) is None:
        raise RefusedError(
            f"{node.name}: the folder {folder} does not exist. Use the folder of node_exporter's textfile collector."
        )
    node.write_file(f"{folder}/{name}", text)
