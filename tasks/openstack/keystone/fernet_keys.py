"""`keystone.rotate_keys`: rotate the Fernet keys of Keystone's tokens, and install the same keys on all controllers."""

import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from cryptography.fernet import Fernet
from nornir.core.task import Task

from nornir_stack import Check, Node, RefusedError, Result, Run, Secret, Survey, UsageError, bind, chain, hosts, read_script, sh
from nornir_stack.remote_files.ini import get_values
from nornir_stack.tasks import system
from nornir_stack.tasks.openstack.services.keystone import KEYSTONE_CONF
from nornir_stack.tasks.openstack.topology import CONTROLLER

FOLDER = "/etc/keystone/fernet-keys"
_DAY = 86400
# Defaults of keystone.conf: the number of keys, the lifetime of a token in seconds, and for how long services accept an expired
# token.
_MAX_ACTIVE, _EXPIRATION, _EXPIRED_WINDOW = 3, 3600, 172800
_STAGED_AND_PRIMARY = 2
# A job does not start at the same second every night. Without tolerance a rotation for every night would wait for the next one.
_TOLERANCE_DAYS = 0.25
_READ_KEYS = read_script("read_fernet_keys.sh")
_INSTALL_KEYS = read_script("install_fernet_keys.sh")


@dataclass(frozen=True)
class FernetKeys:
    """Keystone's keys on a host.

    Attributes:
        folder: The folder of the keys.
        keys: Number to key. 0 is the staged key, and the highest number is the primary key. Empty without Keystone.
        age_days: Days since the last rotation.
        max_active: The maximum number of keys.
        token_days: Days for which services accept a token.
    """

    folder: str = FOLDER
    keys: Mapping[int, Secret] = field(default_factory=dict)
    age_days: float = 0.0
    max_active: int = _MAX_ACTIVE
    token_days: float = (_EXPIRATION + _EXPIRED_WINDOW) / _DAY

    @property
    def primary(self) -> int:
        return max(self.keys, default=0)


@chain("keystone.rotate_keys", hosts=CONTROLLER)
def rotate_keys(run: Run, *, days: int = 30) -> None:
    """Rotate the keys of Keystone's tokens, if the last rotation is old enough.

    Existing tokens stay valid. All controllers get the same keys. The chain refuses to rotate if a token would outlive its key
    (`max_active_keys`), or if a controller does not answer. It can run every night.

    Args:
        days: Days between two rotations.
    """
    if days < 1:
        raise UsageError(f"days={days}: must be at least 1.")
    share_newest_keys(run, "compare")
    _rotate_if_due(run, days)
    share_newest_keys(run, "share")


def share_newest_keys(run: Run, name: str) -> None:
    """Copy the keys of the controller that rotated last to the controllers with other keys. `name` is for the report."""
    controllers = run.read(read_fernet_keys, CONTROLLER, name=name)
    source = _find_source(controllers)
    if outdated := _outdated_hosts(controllers, source):
        newest = controllers[source]
        run.explain(key_mismatches(controllers))
        run.stage("keys", [bind(install_keys, folder=newest.folder, keys=newest.keys)], hosts(*outdated))


def give_keys(run: Run, new: Sequence[str]) -> None:
    """Give new controllers the keys of the others, before their Keystone starts and would create its own."""
    controllers = run.read(read_fernet_keys, CONTROLLER, name="token keys")
    if source := _find_source(controllers):
        run.stage(
            "share token keys", [prepare_folder, bind(install_keys, folder=FOLDER, keys=controllers[source].keys)], hosts(*new)
        )


def prepare_folder(task: Task) -> None:
    """Create the folder of the keys. Its owner comes with Keystone's package."""
    node = Node(task)
    system.packages(task, present=("keystone",), no_start=True)
    node.make_directory(FOLDER, mode="0700", owner="keystone:keystone")


def _rotate_if_due(run: Run, days: int) -> None:
    """Rotate the keys on one controller, if the last rotation is old enough."""
    controllers = run.read(read_fernet_keys, CONTROLLER, name="rotate")
    source = _find_source(controllers)
    if not source:
        run.explain(["No controller has Fernet keys."])
        return
    current = controllers[source]
    run.explain([f"{source} rotated the keys {current.age_days:.0f} days ago"])
    if not is_rotation_due(current, days):
        return
    run.refuse(rotation_blockers(source, current, days))
    same_keys = Check(read_fernet_keys, key_mismatches, CONTROLLER)
    run.stage("keys", [bind(add_primary_key, primary=current.primary)], hosts(source), before=same_keys)


def read_fernet_keys(task: Task) -> Result[FernetKeys]:
    """Read Keystone's Fernet keys. Reports never show the keys."""
    node = Node(task)
    conf = node.read_file(KEYSTONE_CONF) or ""
    folder = (get_values(conf, "fernet_tokens", "key_repository") or (FOLDER,))[-1].rstrip("/")
    keys = node.read(sh(_READ_KEYS, folder, label="read Keystone's keys", secret_output=True))
    return node.result(parse_fernet_keys(conf, folder, keys.stdout))


def parse_fernet_keys(conf: str, folder: str, output: str) -> FernetKeys:
    """Parse keystone.conf and the output of read_fernet_keys.sh. Each rotation writes a new staged key, so its age counts."""

    def get_number(section: str, option: str, default: int) -> int:
        return int((get_values(conf, section, option) or (default,))[-1])

    now, *lines = output.splitlines() or ["0"]
    rows = [line.split(" ", 2) for line in lines]
    token_seconds = get_number("token", "expiration", _EXPIRATION) + get_number(
        "token", "allow_expired_window", _EXPIRED_WINDOW
    )
    return FernetKeys(
        folder=folder,
        keys={int(number): Secret(literal=key) for number, _, key in rows},
        age_days=(int(now) - max((int(time) for _, time, _ in rows), default=0)) / _DAY,
        max_active=get_number("fernet_tokens", "max_active_keys", _MAX_ACTIVE),
        token_days=token_seconds / _DAY,
    )


def key_mismatches(controllers: Survey[FernetKeys]) -> list[str]:
    """Return the controllers whose keys differ from the newest ones. They reject tokens of the others."""
    source = _find_source(controllers)
    return [f"{host} does not have the keys of {source}" for host in _outdated_hosts(controllers, source)]


def is_rotation_due(current: FernetKeys, days: int) -> bool:
    """Tell whether the last rotation is about `days` days old, or older."""
    return current.age_days >= days - _TOLERANCE_DAYS


def rotation_blockers(host: str, current: FernetKeys, days: int) -> list[str]:
    """Report that a token would outlive its key, if the keys rotate every `days` days."""
    # Keystone's manual, "Fernet - Frequently Asked Questions": keep a key until the last token that it made expires.
    needed = math.ceil(current.token_days / (days - _TOLERANCE_DAYS)) + _STAGED_AND_PRIMARY
    if current.max_active >= needed:
        return []
    blocker = (
        f"{host}: services accept tokens for {current.token_days:.1f} days, but their key would be removed before. Set"
        f" [fernet_tokens] max_active_keys in {KEYSTONE_CONF} to {needed} (now {current.max_active}), or increase days=."
    )
    return [blocker]


def _find_source(controllers: Survey[FernetKeys]) -> str:
    """Return the controller that rotated last, or an empty text if none has keys."""
    controllers.require_all()
    latest = max((found.primary for _, found in controllers.items()), default=0)
    first, *others = [host for host, found in controllers.items() if found.keys and found.primary == latest] or [""]
    for other in others:
        if controllers[other].keys[latest] != controllers[first].keys[latest]:
            raise RefusedError(
                f"{first} and {other} rotated their keys independently, and reject each other's tokens. Copy"
                f" {controllers[first].folder} from the host whose tokens must stay valid to the other host."
            )
    return first


def _outdated_hosts(controllers: Survey[FernetKeys], source: str) -> list[str]:
    return [host for host, found in controllers.items() if found.keys and found.keys != controllers[source].keys]


def add_primary_key(task: Task, *, primary: int) -> None:
    """Rotate the keys, unless another run has already replaced this primary key. Existing tokens stay valid."""
    node = Node(task)
    if read_fernet_keys(task).value.primary == primary:
        node.change("keystone-manage", "fernet_rotate", "--keystone-user=keystone", "--keystone-group=keystone")


def replace_keys(task: Task) -> Result[None]:
    """Replace all keys, so that no earlier token is valid. With a copy of a key, anybody could make a token of admin."""
    present = read_fernet_keys(task).value
    keys = {number: Secret(literal=Fernet.generate_key().decode()) for number in (0, present.primary + 1)}
    return install_keys(task, folder=present.folder, keys=keys)


def install_keys(task: Task, *, folder: str, keys: Mapping[int, Secret]) -> Result[None]:
    """Install exactly these keys. Keystone reads them at the next request."""
    node = Node(task)
    if read_fernet_keys(task).value.keys != keys:
        lines = "".join(f"{number} {keys[number].reveal()}\n" for number in sorted(keys, reverse=True))
        description = f"write the keys {', '.join(map(str, sorted(keys)))} to {folder}"
        node.change(sh(_INSTALL_KEYS, folder, stdin=Secret(literal=lines)), description=description, idempotent=True)
    return node.result()
