"""The text of `run NAME --help`."""

from textwrap import fill
lazy import inspect

lazy from docstring_parser import DocstringStyle, parse

from nornir_stack import tasks
from nornir_stack.cli.find_tasks import Entry
from nornir_stack.cli.parameters import parameters

_WIDTH = 100


def help_text(entry: Entry) -> str:
    """Format the docstring and the parameters of a chain or task."""
    function = entry.load()
    about = parse(inspect.getdoc(function) or "", style=DocstringStyle.GOOGLE)
    texts = {one.arg_name: one.description or "" for one in about.params}
    known = parameters(function)
    words = [f"{one.name}={one.type}" if one.required else f"[{one.name}={one.type}]" for one in known]
    lines = [fill(f"usage: nornir-stack run {entry.name} {' '.join(words)}", _WIDTH, subsequent_indent="    ")]
    lines += [f"\n{text}" for text in (about.short_description, about.long_description) if text]
    if known:
        lines.append("\nparameters:")
    for one in known:
        note = "required" if one.required else f"default: {one.shown_default}" if one.shown_default else ""
        lines.append(f"  {one.name}={one.type}" + (f" ({note})" if note else ""))
        if text := " ".join(texts.get(one.name, "").split()):
            lines.append(fill(text, _WIDTH, initial_indent="      ", subsequent_indent="      "))
    lines.append("\nin Python:")
    lines += [f"  {line}" for line in python_lines(entry)]
    return "\n".join([*lines, "\n`nornir-stack run --help` shows the options."])


def python_lines(entry: Entry) -> tuple[str, str]:
    """Return the import and the call that run a chain or task from Python. Required parameters have the value `...`."""
    if entry.domain:
        module, function = tasks.__name__, entry.name
    else:
        module, _, function = entry.target.partition(":")
    statement = f"from {module} import {function.partition('.')[0]}"
    required = [f"{parameter.name}=..." for parameter in parameters(entry.load()) if parameter.required]
    if entry.kind == "task":
        return statement, f"nr.run({', '.join([function, *required])})"
    return statement, f"{function}({', '.join(required)}).run(nr)"
