"""The end of a restore: let clients reach the members, run the events on one of them, and prove that a client can commit."""

from collections.abc import Sequence

from nornir_stack import Check, Run, Survey, bind, chain, hosts, join_words
from nornir_stack.tasks.galera.backups.catalog import Backup
from nornir_stack.tasks.galera.backups.events import enable_events, list_waiting_events
from nornir_stack.tasks.galera.backups.restore_markers import RestoreMarker
from nornir_stack.tasks.galera.client_view.heartbeat import Attempt, create_heartbeat, read_heartbeat_password, try_as_client
from nornir_stack.tasks.galera.member.declared import DB
from nornir_stack.tasks.galera.member.time_limits import RETURN_SECONDS
from nornir_stack.tasks.galera.setup.lone_member import bootstrap_at_each_start
from nornir_stack.tasks.galera.steps.checks import health_stage, members_except
from nornir_stack.tasks.loadbalancer.door import load_balancers


@chain("open to clients", hosts=DB)
def open_to_clients(run: Run, lost: Sequence[str]) -> None:
    """Install what `galera.deploy` installs after the start of a cluster. New hosts lack it."""
    members = members_except(lost)
    run.include(health_stage(members))
    run.stage("start at boot", [bootstrap_at_each_start], members)
    if not run.dry_run:  # it has no restored data to look at
        run.stage("login for checks", [create_heartbeat], hosts(members.resolve(run.inventory)[0]))


@chain("events", hosts=DB)
def enable_restored_events(run: Run, backup: Backup, marker: RestoreMarker, lost: Sequence[str]) -> None:
    """Enable the events that ran before on the first member, which takes the writes. Name those of which an old backup does not tell."""
    first = members_except(lost).resolve(run.inventory)[0]
    if run.dry_run:
        return
    if events := (*marker.events, *(backup.events or ())):
        run.stage("enable", [bind(enable_events, events=events)], hosts(first))
    if backup.events is None:
        waiting = run.read(list_waiting_events, hosts(first), name="other events").require_all()
        if waiting[first]:
            problem = (
                f"No member runs the events {join_words(waiting[first])}, and {backup.label} does not tell whether one did."
            )
            run.warn([f"{problem} Enable those that you need with ALTER EVENT on {first}."])


@chain("clients", hosts=DB)
def check_clients(run: Run, member: str) -> None:
    """Commit a row where clients write: through the virtual IP, or on a member if there is no load balancer."""
    if run.dry_run:
        return
    passwords = run.read(read_heartbeat_password, hosts(member), name="login").require_all()
    balancers = []
    for name, balancer in load_balancers(run.inventory).items():
        if any(listener.backend_role == "db" for listener in balancer.listeners.values()):
            balancers.append(name)
    attempt = bind(try_as_client, password=passwords[member], commits=True)
    commits = Check(attempt, commit_problems, hosts(*(balancers or [member])), timeout=RETURN_SECONDS, allow_missing=True)
    run.stage("commit", [], hosts(member), after=commits)


def commit_problems(attempts: Survey[tuple[Attempt, ...]]) -> list[str]:
    """Return problems unless a client on one of the hosts has committed everywhere."""
    problems = attempts.missing_problems()
    for host, of_host in attempts.items():
        failed = [f"A commit from {host} at {attempt.target} failed: {attempt.error}." for attempt in of_host if attempt.error]
        if not failed:
            return []
        problems += failed
    return [
        "The data is restored, but clients cannot write. See galera.status. New load balancers need loadbalancer.deploy.",
        *problems,
    ]
