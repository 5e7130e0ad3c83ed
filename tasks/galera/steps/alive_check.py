"""Before a bootstrap: check that no other server is alive. All commands that bootstrap a member use this module."""

from collections.abc import Sequence
from functools import partial

from nornir.core.task import Task

from nornir_stack import Check, Node, Result, Stage, Survey, bind, join_words, settings_of
from nornir_stack.tasks.galera.member.declared import DB
from nornir_stack.tasks.galera.member.observe import member_status
from nornir_stack.tasks.galera.member.time_limits import DOWN_SECONDS
from nornir_stack.tasks.galera.planning.alive import alive_problems, later_writes_problems, listed_servers, served_problems
from nornir_stack.tasks.galera.planning.health import primary_exists_problems
from nornir_stack.tasks.galera.planning.member import Member
from nornir_stack.tasks.galera.settings import Galera
from nornir_stack.tasks.galera.steps.checks import members_except
from nornir_stack.tasks.loadbalancer.door import LOADBALANCER, backend_status


def lost_member_stages(lost: Sequence[str], *, confirm: str | None = None) -> list[Stage]:
    """Check that lost members are not alive: other members try their ports, and load balancers say whether they serve.

    Run this before the first change. A member is not dead only because its SSH server is.

    Args:
        confirm: The operator's token for later writes on a lost member. None: all data will be replaced, so these do not matter.
    """
    lost = tuple(lost)
    if not lost:
        return []
    members = Check(bind(member_status, ask=lost), partial(_lost_member_problems, lost=lost, confirm=confirm), DB)
    backends = Check(
        served_members, partial(served_problems, lost=lost), LOADBALANCER, timeout=DOWN_SECONDS, allow_missing=True
    )
    return [Stage("lost members", [], members_except(lost), before=backends, after=members)]


def _lost_member_problems(survey: Survey[Member], *, lost: tuple[str, ...], confirm: str | None) -> list[str]:
    problems = [f"{host} could not ask {join_words(lost)}: {why}." for host, why in survey.missing.items() if host not in lost]
    problems += alive_problems(survey)
    return problems if problems or confirm is None else later_writes_problems(survey, lost=lost, confirm=confirm)


def nothing_is_alive(survey: Survey[Member], lost: Sequence[str]) -> Check[Member]:
    """Check that no member is Primary, and that no other server answers: not declared, lost, or in a container."""
    ask = tuple(dict.fromkeys((*survey.hosts, *lost, *listed_servers(survey))))
    return Check(bind(member_status, ask=ask), partial(primary_exists_problems, lost=tuple(lost)), DB)


def served_members(task: Task) -> Result[tuple[str, ...]]:
    """List the members to which HAProxy on this host sends clients. Its configuration may have other names for them."""
    inventory = task.nornir.inventory
    names = {str(settings_of(inventory.hosts[name], Galera).address): name for name in DB.resolve(inventory)}
    served = [backend for backend in backend_status(task).value.backends if backend.is_up]
    found = (names.get(backend.address.rpartition(":")[0].strip("[]"), backend.name) for backend in served)
    return Node(task).result(tuple(dict.fromkeys(found)))
