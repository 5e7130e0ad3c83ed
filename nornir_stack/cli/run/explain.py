"""The command `explain`: show the parameters, stages, checks and hosts of a chain, without contacting a host."""

import inspect
from argparse import Namespace
from collections.abc import Callable, Iterator
from functools import partial
from typing import Any

from docstring_parser import DocstringStyle, parse
from nornir.core.inventory import Inventory

from nornir_stack.chains.chain import Chain
from nornir_stack.chains.functions import FunctionChain
from nornir_stack.cli.find_tasks import Entry, find, summary
from nornir_stack.cli.open_inventory import open_inventory
from nornir_stack.cli.output import print_line
from nornir_stack.cli.parameters import arguments, parameters
from nornir_stack.cli.run.help_text import help_text
from nornir_stack.cli.run.named_chain import build_chain, check_limit
from nornir_stack.errors import UsageError
from nornir_stack.execution.chain_parts import ChainData, Check, Plan, Stage
from nornir_stack.selection.limit_patterns import parse_selection
from nornir_stack.selection.selectors import Selector


def command(args: Namespace) -> int:
    """Print the explanation. If required parameters are missing, print the help of the chain."""
    if not args.name and args.wants_help:
        args.parser.print_help()
        return 0
    if not args.name:
        raise UsageError("Name a chain or task: nornir-stack explain NAME. `nornir-stack list` shows all names.")
    entry = find(args.name)
    given = {word.partition("=")[0].replace("-", "_") for word in args.words}
    missing = [f"{one.name}=..." for one in parameters(entry.load()) if one.required and one.name not in given]
    if args.wants_help or missing:
        print_line(help_text(entry))
        if missing:
            print_line(f"To see the stages, add {' '.join(missing)}")
        return 0
    values = arguments(entry.load(), args.words, name=entry.name)
    with open_inventory(args.inventory) as nr:
        chain = build_chain(entry, values, args.limit, nr)
        check_limit(chain, args.limit, nr)
        limit = parse_selection(args.limit, nr.inventory) if args.limit is not None else None
        print_line("\n".join(explain(entry, args.words, chain, nr.inventory, limit)))
    if chain.decides:
        check = args.command_line.replace(" explain ", " check ", 1)  # with the same inventory and limit
        print_line(f"\nThe decisions depend on the hosts. To see their stages: {check}")
    return 0


def explain(entry: Entry, words: list[str], chain: Chain, inventory: Inventory, limit: Selector | None) -> Iterator[str]:
    """List the lines of an explanation."""
    yield f"{entry.name}: {summary(entry.load())}"
    if details := parse(inspect.getdoc(entry.load()) or "", style=DocstringStyle.GOOGLE).long_description:
        yield f"\n{details}"
    known = parameters(entry.load())
    if known:
        yield "\nParameters"
        given = {word.partition("=")[0].replace("-", "_") for word in words}
        yield from (f"  {word}" for word in words)
        defaults = [one for one in known if one.name not in given]
        yield from (
            f"  {one.name}={one.shown_default} (default)" if one.shown_default else f"  {one.name}: not set" for one in defaults
        )
    yield "\nSteps"
    yield from _parts(chain, inventory, limit, "  ")


def _parts(chain: ChainData, inventory: Inventory, limit: Selector | None, indent: str) -> Iterator[str]:
    if isinstance(chain, FunctionChain):
        yield f"{indent}read {_hosts(chain.hosts, inventory)}, then decide on the next steps"
    for number, part in enumerate(chain.parts, 1):
        start, inner = f"{indent}{number}. ", f"{indent}   "
        if isinstance(part, ChainData):
            yield f"{start}{part.name}"
            yield from _parts(part, inventory, limit, inner)
        elif isinstance(part, Plan):
            yield f"{start}{part.name}: read {_hosts(part.hosts, inventory)}, then decide on the next steps"
            yield from _described(inner, "decision", part.decide)
        else:
            always = ", even after a failure" if part.always else ""
            yield f"{start}{part.name}: on {_hosts(part.hosts, inventory, limit)}{_batches(part)}{always}"
            yield from _check(inner, "before", part.before, inventory)
            for task in part.bound:
                yield f"{inner}{task.name}: {summary(task.function)}".rstrip(": ")
            yield from _check(inner, "after", part.after, inventory)


def _check(indent: str, when: str, check: Check[Any] | None, inventory: Inventory) -> Iterator[str]:
    if check:
        repeated = f", for up to {check.timeout:g} s" if check.timeout else ""
        yield f"{indent}check {when}: read {_hosts(check.hosts, inventory)}{repeated}"
        yield from _described(f"{indent}  ", "passes if there are no problems", check.find_problems)


def _described(indent: str, label: str, function: Callable[..., Any]) -> Iterator[str]:
    while isinstance(function, partial):
        function = function.func
    if getattr(function, "__name__", "<lambda>") != "<lambda>" and (text := summary(function)):
        yield f"{indent}{label}: {text}"


def _batches(stage: Stage) -> str:
    if stage.interrupts_hosts:
        return ", one host of a role after the other"
    if stage.serial is None:
        return ""
    sizes = [stage.serial] if isinstance(stage.serial, (int, str)) else stage.serial
    return f", in batches of {', then '.join(map(str, sizes))}"


def _hosts(selector: Selector, inventory: Inventory, limit: Selector | None = None) -> str:
    names = [name for name in selector.resolve(inventory) if not inventory.hosts[name].get("skip")]
    allowed = names if limit is None else [name for name in names if name in limit.resolve(inventory)]
    return ", ".join(allowed) or "no host"
