"""What an operator reads when another run holds a lock."""

from nornir_stack.errors import NornirStackError


class LockedError(NornirStackError):
    """Another run has the lock.

    Args:
        where: What is locked.
        holder: One line about the other run: its user, its machine, its start.
        host: The host whose lock `nornir-stack lock` can show and break.
    """

    def __init__(self, where: str, holder: str, *, host: str = "") -> None:
        advice = f" See `nornir-stack lock show {host}`. If that run is dead, use `nornir-stack lock break {host}`."
        super().__init__(f"{where} is locked by {holder}.{advice if host else ''}")
        self.where = where
        self.holder = holder


class LockLostError(LockedError):
    """A run was away for so long that its locks have expired. What it has read may no longer be true."""

    def __init__(self, reason: str) -> None:
        super().__init__("A host", "another run")
        self.args = (f"This run has lost its locks, and changes nothing more. {reason}. Run the command again.",)
