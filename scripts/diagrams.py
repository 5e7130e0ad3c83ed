"""Draw the changed diagrams of docs/diagrams with Graphviz. scripts/docs runs this program.

The pictures are in the repository, so that a Git server shows them and only their authors need Graphviz.
"""

import hashlib
import shutil
import subprocess
import sys
from pathlib import Path

FOLDER = Path(__file__).resolve().parents[1] / "docs/diagrams"
_FONT = {"fontname": "Helvetica", "fontsize": "12", "color": "#667085"}
# By the option of dot that sets the defaults of graphs, nodes and edges.
_STYLE = {
    "-G": {**_FONT, "style": "rounded", "labeljust": "l", "pad": "0.15", "ranksep": "0.3"},
    "-N": {**_FONT, "shape": "box", "style": "rounded,filled", "fillcolor": "#e3e9fb", "height": "0.35"},
    "-E": {**_FONT, "arrowsize": "0.7"},
}


def stamp(source: Path) -> str:
    """Return the last line of a picture. The rest differs between releases of Graphviz, so it cannot be compared."""
    digest = hashlib.sha256(source.read_bytes() + repr(_STYLE).encode()).hexdigest()
    return f"<!-- Drawn by scripts/docs from {source.name}: {digest} -->\n"


def is_drawn(source: Path) -> bool:
    """Return whether the picture shows the present source."""
    picture = source.with_suffix(".svg")
    return picture.exists() and picture.read_text("utf-8").endswith(stamp(source))


def draw(source: Path) -> None:
    """Write the picture next to its source."""
    if not shutil.which("dot"):
        sys.exit(f"{source.name} has changed. Install the package graphviz to draw it.")
    options = [f"{option}{name}={value}" for option, defaults in _STYLE.items() for name, value in defaults.items()]
    picture = subprocess.check_output(["dot", "-Tsvg", *options, str(source)], encoding="utf-8")
    source.with_suffix(".svg").write_text(picture + stamp(source), "utf-8")


if __name__ == "__main__":
    for path in FOLDER.glob("*.dot"):
        if not is_drawn(path):
            draw(path)
