"""Make the chain that a command line names."""

from nornir.core import Nornir

from nornir_stack.cli.find_tasks import Entry
from nornir_stack.errors import UsageError
lazy from nornir_stack.chains.chain import Chain
lazy from nornir_stack.execution.chain_parts import Stage, bind
lazy from nornir_stack.execution.executor import selected_hosts
lazy from nornir_stack.selection.limit_patterns import parse_selection
lazy from nornir_stack.selection.selectors import all_hosts


def build_chain(entry: Entry, given: dict[str, object], limit: str | None, nr: Nornir) -> Chain:
    """Call the function of a chain, or make a chain of one task on the hosts of `limit`."""
    if entry.kind == "task":
        chosen = parse_selection(limit, nr.inventory) if limit else all_hosts
        return Chain(entry.name, Stage(entry.name.rpartition(":")[2], [bind(entry.load(), **given)], chosen))
    chain = entry.load()(**given)
    if not isinstance(chain, Chain):
        raise UsageError(f"{entry.target} returned {type(chain).__name__}, not a Chain")
    return chain


def check_limit(chain: Chain, limit: str | None, nr: Nornir) -> None:
    """Raise UsageError if `--limit` excludes all hosts of the chain. A chain that decides can still choose others."""
    if limit and not chain.decides:
        wanted = selected_hosts(chain, nr)
        if not set(wanted) & set(parse_selection(limit, nr.inventory).resolve(nr.inventory)):
            hint = f" {chain.name} runs on {', '.join(wanted)}." if wanted else ""
            raise UsageError(f"--limit {limit} leaves no host.{hint}")
