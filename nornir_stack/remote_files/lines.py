"""Edit a text file line by line."""

from collections.abc import Callable


def edit_lines(text: str, edit: Callable[[list[str]], list[str]]) -> str:
    """Edit the lines of a text with a function. Only LF and CRLF end a line, and the text keeps its kind."""
    end = "\r\n" if text.endswith("\r\n") else "\n"
    lines = text.removesuffix(end).split(end) if text else []
    new = edit([*lines])
    return text if new == lines else "".join(f"{line}{end}" for line in new)
