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
