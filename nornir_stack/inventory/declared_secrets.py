"""Read the secrets that an inventory declares before a task needs them, because the output of a host can have any of them."""

import os
from collections.abc import Iterator, Mapping
from contextlib import suppress
from pathlib import Path

from nornir.core.inventory import Defaults, Host, Inventory

from nornir_stack.errors import SecretError
from nornir_stack.inventory.problem_list import ProblemList
from nornir_stack.inventory.yaml_source import Problem
from nornir_stack.redaction.masking import hide_in_outputs
from nornir_stack.secret import Secret, describe_doubt, resolve_reference

_LARGEST_FILE = 1 << 20  # bytes. Keys with their certificates have some thousands


def hide_declared_secrets(inventory: Inventory, *, run_commands: bool = False) -> None:
    """Hide the secrets of an inventory in all outputs from now on. One that cannot be read fails only the task that needs it.

    Args:
        inventory: The inventory.
        run_commands: Also resolve `cmd:`. A password store may ask for its passphrase, so only callers that run tasks do this.
    """
    for secret in declared_secrets(inventory):
        reference = str(secret.reference)
        if run_commands and reference.startswith("cmd:"):
            with suppress(SecretError):
                hide_in_outputs(resolve_reference(reference))
        elif value := peek(secret):
            hide_in_outputs(value)


def check_declared_secrets(problems: ProblemList) -> None:
    """Warn about secrets with invisible characters. Only hosts can tell whether one is new, so the tasks refuse it."""
    for secret in declared_secrets(problems.inventory):
        file, _, line = secret.where.rpartition(":")
        doubt = describe_doubt(secret, peek(secret))
        if doubt and line.isdecimal():
            problems.warnings.append(Problem(file, int(line), doubt))


def declared_secrets(inventory: Inventory) -> list[Secret]:
    """List the references of an inventory, each once."""
    owners: list[Host | Defaults] = [*inventory.hosts.values(), *inventory.groups.values(), inventory.defaults]
    places: list[object] = []
    for owner in owners:
        places += [owner.data, object.__getattribute__(owner, "password")]  # without the slow search in its groups
        places += [[options.password, options.extras] for options in owner.connection_options.values()]
    return list(dict.fromkeys(_secrets_in(places)))


def environment_secrets(inventory: Inventory) -> list[Secret]:
    """List the secrets that only the operator's shell has. A unit of systemd or a job of cron cannot read them."""
    return [secret for secret in declared_secrets(inventory) if str(secret.reference).startswith("env:")]


def _secrets_in(data: object) -> Iterator[Secret]:
    if isinstance(data, Secret) and data.reference:
        yield data
    elif isinstance(data, (Mapping, list, tuple)):
        for value in data.values() if isinstance(data, Mapping) else data:
            yield from _secrets_in(value)


def peek(secret: Secret) -> str:
    """Return the value of a secret if reading it has no effect, or else ''. Commands and pipes have effects."""
    kind, _, place = str(secret.reference).partition(":")
    with suppress(SecretError, OSError, ValueError):
        file = Path(os.path.expanduser(place))  # noqa: PTH111  pathlib raises an error for an unknown user
        if kind == "env" or (kind == "file" and _is_small_file(file)):
            return resolve_reference(str(secret.reference))
    return ""


def _is_small_file(file: Path) -> bool:
    return file.is_file() and file.stat().st_size <= _LARGEST_FILE
