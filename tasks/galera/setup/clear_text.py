"""Find members that replicate in clear text, although the inventory does not say so."""

from collections.abc import Sequence

from nornir.core.task import Task

from nornir_stack import Node, RefusedError, Result, Run, hosts, join_words, settings_of
from nornir_stack.tasks.galera.check_tls import is_dynamic, is_encrypted, read_provider_options
from nornir_stack.tasks.galera.member.declared import get_vendor, has_one_vote
from nornir_stack.tasks.galera.settings import Galera


def clear_text_problems(run: Run, running: Sequence[str]) -> list[str]:
    """Name those of these members that send rows in clear text, or admit members that do.

    A member that is the whole cluster sends none. Percona encrypts unless the inventory switches that off.
    """
    if has_one_vote(run.inventory) or get_vendor(run.inventory).is_experimental:
        return []
    names = [name for name in running if settings_of(run.inventory.hosts[name], Galera).tls is not False]
    if not names:
        return []
    survey = run.read(admits_clear_text, hosts(*names), name="clear text", allow_missing=True)
    run.refuse([] if run.dry_run else survey.missing_problems())
    plain = [name for name, admits in survey.items() if admits]
    if not plain:
        return []
    problem = (
        f"Replication without TLS is possible on {join_words(plain)}, so others in the network can read all rows."
        " Run galera.enable_tls, or set galera.tls to false to keep it so."
    )
    return [problem]


def require_encryption(run: Run, running: Sequence[str]) -> None:
    """Fail at the end of a deployment whose members do not encrypt. `galera.enable_tls` needs all that it has done."""
    if problems := clear_text_problems(run, running):
        raise RefusedError(problems[0], run="galera.enable_tls")


def admits_clear_text(task: Task) -> Result[bool]:
    """Show whether the running server replicates without TLS, or accepts members that do."""
    node = Node(task)
    options = read_provider_options(node)
    return node.result(bool(options) and (is_dynamic(options) or not is_encrypted(options)))
