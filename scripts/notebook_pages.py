"""Show notebooks on pages of the documentation site. zensical.toml switches this on.

A page has the line `<!-- notebook: first-look.ipynb -->`. The site shows the notebook there, as docs/notebooks/ has it.
"""

from __future__ import annotations

import json
import re
from pathlib import Path
from typing import TYPE_CHECKING, Any

from markdown.extensions import Extension  # type: ignore[import-untyped]
from markdown.preprocessors import Preprocessor  # type: ignore[import-untyped]

if TYPE_CHECKING:
    from collections.abc import Iterator

    from markdown import Markdown  # type: ignore[import-untyped]

_FOLDER = Path("docs/notebooks")
_LINE = re.compile(r"<!-- notebook: ([\w-]+\.ipynb) -->")
# After Python-Markdown has normalized the text (30), which destroys placeholders, and before it reads code blocks (25).
_PRIORITY = 28


class _Notebooks(Preprocessor):  # type: ignore[misc]
    def run(self, lines: list[str]) -> list[str]:
        return [new for line in lines for new in self._notebook(line)]

    def _notebook(self, line: str) -> Iterator[str]:
        found = _LINE.fullmatch(line)
        if not found:
            yield line
            return
        for cell in json.loads((_FOLDER / found[1]).read_text("utf-8"))["cells"]:
            source = "".join(cell["source"])
            if cell["cell_type"] == "markdown":
                yield from re.sub(r"^# .*\n", "", source).splitlines()  # the page has the title
            else:
                yield from ("", "```python", *source.splitlines(), "```", "")
            for output in cell.get("outputs", []):
                yield from self._output(output)
            yield ""

    def _output(self, output: dict[str, Any]) -> Iterator[str]:
        data = output.get("data", {})
        if "text/html" in data:
            # A shadow root keeps the styles of the site away from the report.
            html = "".join(data["text/html"])
            shadow = f'<div class="output"><template shadowrootmode="open">{html}</template></div>'
            yield from ("", self.md.htmlStash.store(shadow), "")
        else:
            text = "".join(data.get("text/plain", output.get("text", [])))
            yield from ("", "```text", *text.splitlines(), "```", "")


class NotebookExtension(Extension):  # type: ignore[misc]
    """The extension for Python-Markdown."""

    def extendMarkdown(self, md: Markdown) -> None:  # noqa: N802  the name is given
        """Register the extension."""
        md.preprocessors.register(_Notebooks(md), "notebooks", _PRIORITY)


def makeExtension(**_: Any) -> Extension:  # noqa: N802  likewise
    """Create the extension."""
    return NotebookExtension()
