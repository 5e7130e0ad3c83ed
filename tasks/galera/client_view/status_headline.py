"""Judge the cluster as its clients see it. No host is contacted."""

from collections.abc import Sequence
from dataclasses import dataclass, field

from nornir_stack import Survey, join_words
from nornir_stack.tasks.galera.client_view.heartbeat import USER, Attempt
from nornir_stack.tasks.galera.planning.member import Member
from nornir_stack.tasks.galera.planning.stalls import UNDRAIN, find_schema_change, stalled_members
from nornir_stack.tasks.loadbalancer.door import HaproxyState, VirtualIpStatus, virtual_ip_problems

# HAProxy's check has reached the member. That asks for no clients, or is up after the next check.
_MEMBER_ANSWERS = ("L7STS 503", "L4OK", "L7OK")


@dataclass(frozen=True)
class ClientView:
    """What `galera.status` knows about the way of a client to a commit.

    Attributes:
        attempts: By the host that played the client. Empty if no member had the password for that.
        commits: The attempts included a commit. In a dry run they only log in.
        crowded: The members whose connections are all in use.
    """

    members: Survey[Member]
    balancers: Survey[HaproxyState] = field(default_factory=Survey)
    addresses: Survey[VirtualIpStatus] = field(default_factory=Survey)
    attempts: Survey[tuple[Attempt, ...]] = field(default_factory=Survey)
    commits: bool = False
    crowded: tuple[str, ...] = ()

    @property
    def at_limit(self) -> list[str]:
        """The load balancers and members that accept no further connection."""
        return [*(host for host, state in self.balancers.items() if state.reached_limit), *self.crowded]

    @property
    def available(self) -> list[str]:
        """The members that answer queries. A donor does."""
        return [name for name, member in self.members.items() if member.in_service and not member.client_blockers]

    @property
    def is_drained(self) -> bool:
        """Whether load balancers get no member that could serve, because each one has its drain flag."""
        return bool(self.available and self.balancers.hosts) and all(self.members[name].is_drained for name in self.available)

    @property
    def valid_attempts(self) -> list[tuple[str, Attempt]]:
        """The attempts that say something about other clients, with their hosts."""
        return [(host, attempt) for host, attempts in self.attempts.items() for attempt in attempts if attempt.has_login]

    @property
    def has_committed(self) -> bool:
        return self.commits and any(not attempt.error for _, attempt in self.valid_attempts)

    @property
    def is_outage(self) -> bool:
        """Whether no client can write. Without a commit, a stalled member decides that."""
        if self.has_committed:
            return False
        have_all_failed = bool(self.valid_attempts) and all(attempt.error for _, attempt in self.valid_attempts)
        return have_all_failed or not self.available or self.is_drained or bool(stalled_members(self.members))


def describe_effect(view: ClientView) -> str:
    """Say what the problems of a cluster mean for its clients, the severity first."""
    if not view.members:  # the fault may be that of this computer
        return "Database may be down: no member could be read."
    if not view.available and view.members.missing:
        return "Database down: no member is known to serve clients."
    if view.is_outage:
        return f"Database down: clients cannot write, because {_describe_cause(view)}."
    writes = "clients can write" if view.has_committed else "nothing blocks writes"
    if any(attempt.error for _, attempt in view.valid_attempts):
        return "Database degraded: only some clients can write."
    if len(view.available) < len(view.members.hosts):
        return f"Database degraded: {writes}, but only {len(view.available)} of {len(view.members.hosts)} members serve."
    return f"Database at risk: {writes}, but there are problems."


def _describe_cause(view: ClientView) -> str:
    if change := find_schema_change(view.members):
        host, session = change
        return f"'{session.statement}' runs on {host}"
    if stalled := stalled_members(view.members):
        return f"writes are stuck on {join_words(stalled)}"
    if not view.available:
        return "no member serves them"
    if view.is_drained:
        return "the members are drained"
    if view.at_limit:
        return f"all connections of {join_words(view.at_limit)} are in use"
    _, attempt = view.valid_attempts[0]
    return f"{attempt.target} fails"


def describe_writes(view: ClientView) -> str:
    """Say how it is known that the clients of a cluster without problems can write."""
    if view.has_committed:
        return "Clients can write."
    return "Nothing blocks writes." if view.commits else "Nothing blocks writes, but a dry run sends none."


def login_warnings(view: ClientView) -> list[str]:
    """Warn if a commit should have been tested, but the library has no login for it."""
    if not view.commits or view.valid_attempts or view.attempts.missing or not view.available:
        return []
    return [f"No commit was tested, because the user {USER} cannot log in. Run galera.deploy to create it."]


def client_path_problems(view: ClientView, lost: Sequence[str] = ()) -> list[str]:
    """List the failed attempts, and what is wrong between the load balancers and members that could serve."""
    problems = [f"Each member that could serve clients is drained. {UNDRAIN}"] if view.is_drained else []
    if view.available:  # otherwise the members' own problems say it all
        action = "A commit" if view.commits else "A login"
        failed = [(host, attempt) for host, attempt in view.valid_attempts if attempt.error]
        problems += [f"{action} from {host} at {attempt.target} failed: {attempt.error}." for host, attempt in failed]
        problems += [f"{action} could not be tested from {host}: {why}" for host, why in view.attempts.missing.items()]
    for host, why in view.balancers.unreachable.items():
        if host not in lost:  # a member can also be a load balancer
            problems.append(f"No answer from the load balancer {host}: {why}")
    for host, state in view.balancers.items():
        problems += _balancer_problems(host, state, view.available)
    return problems + [
        f"{problem}. Repair the network, or run loadbalancer.deploy." for problem in virtual_ip_problems(view.addresses)
    ]


def _balancer_problems(host: str, state: HaproxyState, available: list[str]) -> list[str]:
    if not state.running:
        return [f"{host}: HAProxy does not run. Run loadbalancer.deploy."]
    # Listeners share a check, and only one of them shows its result.
    down = [backend for backend in state.backends if backend.status.startswith("DOWN") and backend.check_result]
    results = {backend.name: backend.check_result for backend in down if backend.name in available}
    problems = [
        f"{host} does not reach {name} ({result}). Repair the network or the firewall, or run galera.deploy."
        for name, result in results.items()
        if not result.startswith(_MEMBER_ANSWERS)
    ]
    if state.reached_limit:
        problems.append(
            f"{host}: all {state.reached_limit} connections of HAProxy are in use (maxconn), so new clients wait. `ss -tn` there"
            " shows who has them."
        )
    for listener in dict.fromkeys(backend.listener for backend in state.backends if backend.name in available):
        if all(backend.state != "ready" for backend in state.backends if backend.listener == listener):
            problems.append(f"{host}: all backends of {listener} are drained or in maintenance. Run loadbalancer.set_server.")
    return problems
