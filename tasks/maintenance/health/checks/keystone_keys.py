"""Keystone's keys: the time of their rotation, and their permissions."""

from collections.abc import Iterator
from dataclasses import dataclass

from nornir_stack.tasks.maintenance.health.check_definition import Context, Gauge, HealthCheck, HealthProblem, severity_above
from nornir_stack.tasks.maintenance.health.trends import DAY
from nornir_stack.text import format_days


@dataclass(frozen=True)
class KeyFolder:
    """A folder with keys. `exposed` is true if another user than Keystone's can read a key."""

    path: str
    count: int
    rotated: int
    exposed: bool


def parse_key_folders(text: str) -> tuple[KeyFolder, ...]:
    """Parse stat's `%a %Y %n` of the keys. The newest key is the staged one, `0`, which each rotation creates again."""
    folders: dict[str, list[tuple[str, int]]] = {}
    for line in text.splitlines():
        mode, written, path = line.split(" ", 2)
        folders.setdefault(path.rpartition("/")[0], []).append((mode, int(written)))
    return tuple(
        KeyFolder(folder, len(keys), max(when for _, when in keys), any(int(mode, 8) & 0o077 for mode, _ in keys))
        for folder, keys in folders.items()
    )


def key_problems(folders: tuple[KeyFolder, ...], context: Context) -> Iterator[HealthProblem]:
    """Report keys that other users can read, and Fernet keys that are too old."""
    for folder in folders:
        if folder.exposed:
            text = f"Other users can read the keys in {folder.path}. Run chmod 600 on them, and rotate them."
            yield HealthProblem("severe", "keys", text)
        age = (context.now - folder.rotated) / DAY
        if folder.path.endswith("fernet-keys") and (severity := severity_above(age, context.care.fernet_days)):
            text = f"The last rotation of {folder.path} was {format_days(age)} ago. Run keystone.rotate_keys."
            yield HealthProblem(severity, "keys", text)


KEYSTONE_KEYS = HealthCheck(
    name="keystone-keys",
    script="stat -c '%a %Y %n' /etc/keystone/fernet-keys/* /etc/keystone/credential-keys/* 2>/dev/null",
    parse=lambda sections: parse_key_folders(sections["keystone-keys"]),
    find_problems=key_problems,
    gauges=lambda folders: [
        Gauge("keys_rotated_timestamp_seconds", "Last rotation of Keystone's keys", one.rotated, {"folder": one.path})
        for one in folders
    ],
)
