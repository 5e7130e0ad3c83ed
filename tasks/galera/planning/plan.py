"""The results of planning: what to do to a cluster, in which order, why, and what is lost."""

from dataclasses import dataclass

from nornir_stack.tasks.galera.planning.member import UNDEFINED, Position


@dataclass(frozen=True)
class Blocked:
    """Nothing may be changed. `reason` says why, and what the operator can do. `run` is the chain that solves it."""

    reason: str
    run: str = ""


@dataclass(frozen=True)
class NoChange:
    """The cluster is in the declared state."""

    reason: str


@dataclass(frozen=True)
class Wait:
    """`members` are starting, or part of a state transfer. Wait until `health.transition_problems` is empty, then plan again."""

    members: tuple[str, ...]
    reason: str


@dataclass(frozen=True)
class RecoverPositions:
    """Run `--wsrep-recover` on `members`, which are all down, keep the output, then plan again.

    A dry run cannot do this, because it writes. `outcomes` says what each result would lead to.
    """

    members: tuple[str, ...]
    reasons: tuple[str, ...]
    outcomes: tuple[str, ...]


@dataclass(frozen=True)
class Stop:
    """Stop `members`, none of which is in a Primary component, then plan again."""

    members: tuple[str, ...]
    reasons: tuple[str, ...]


@dataclass(frozen=True)
class Evict:
    """Stop `member`, which keeps the others from committing, then plan again."""

    member: str
    reasons: tuple[str, ...]


@dataclass(frozen=True)
class Resync:
    """Set `wsrep_desync = OFF` on `members`, then plan again."""

    members: tuple[str, ...]
    reasons: tuple[str, ...]


@dataclass(frozen=True)
class Readmit:
    """Stop the members `discard` and set their data aside. Then end the exclusion of `members`, and plan again."""

    members: tuple[str, ...]
    discard: tuple[str, ...]
    reasons: tuple[str, ...]
    gives_up: tuple[str, ...] = ()
    """Lost members of the side whose data is discarded."""


@dataclass(frozen=True)
class BootstrapTarget:
    """The member that may become the Primary component, as long as its position is still `position`."""

    host: str
    position: Position = UNDEFINED
    new_cluster: bool = False
    """No member has a cluster UUID or a database."""


@dataclass(frozen=True)
class Promote:
    """Make the running component of `target.host` Primary (pc.bootstrap), then plan again."""

    target: BootstrapTarget
    reasons: tuple[str, ...]
    losses: tuple[str, ...] = ()


@dataclass(frozen=True)
class StartPlan:
    """Start members until the cluster is complete. The fields are in the order of the steps.

    Members join alone or in `join_groups`. Each must be Synced and listed by all others before more join (`health.join_problems`).
    """

    clear_leftovers: tuple[str, ...] = ()
    """Remove what would make the next start bootstrap a second cluster."""
    stop_first: tuple[str, ...] = ()
    """Stop these members before they join: they run outside of the cluster."""
    discard: tuple[str, ...] = ()
    """Rename grastate.dat, so that these members take an SST. The operator gave up their data."""
    set_aside_gvwstate: tuple[str, ...] = ()
    """Rename gvwstate.dat."""
    clear_safe_to_bootstrap: tuple[str, ...] = ()
    """Set `safe_to_bootstrap: 0` before a member is bootstrapped. The bootstrap member gets 1.

    Galera reads a missing file as 1 too. A member without the file has no cluster UUID, and is started without a bootstrap option.
    """
    target: BootstrapTarget | None = None
    """The member to bootstrap. None: a Primary component is running, and no member may be bootstrapped."""
    distrust: tuple[str, ...] = ()
    """Empty the data directory of these joiners, unless it is archived. Their files may be damaged."""
    joiners: tuple[str, ...] = ()
    restart_without_bootstrap: tuple[str, ...] = ()
    """Restart these members, one at a time, after all have joined: they were started in bootstrap mode."""
    reasons: tuple[str, ...] = ()
    losses: tuple[str, ...] = ()


type Decision = Blocked | NoChange | Wait | RecoverPositions | Stop | Evict | Resync | Readmit | Promote | StartPlan
