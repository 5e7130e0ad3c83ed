"""`site.change_secret`: give a cloud a new secret, and with it new passwords and certificates."""

import os
from collections.abc import Iterator, Mapping
from pathlib import Path

from nornir.core.inventory import Inventory
from nornir.core.task import Task

from nornir_stack import (
    Node,
    NornirStackError,
    OpenStackClient,
    Run,
    Secret,
    UsageError,
    chain,
    hosts,
    login_parameters,
    settings_of,
)
from nornir_stack.tasks.ceph.door import Ceph, ceph_secret, change_ceph_keys, check_ceph_key_change, check_lone_ceph
from nornir_stack.tasks.galera.door import DB, check_galera_authority_change
from nornir_stack.tasks.keys.door import derive_lasting, next_secret
from nornir_stack.tasks.loadbalancer.door import LOADBALANCER
from nornir_stack.tasks.openstack.door import (
    CLOUD,
    CLOUD_CEPH,
    OPENSTACK_HOSTS,
    check_secret_change,
    cloud_secret,
    get_topology,
    remove_old_passwords,
    replace_database_authority,
)
from nornir_stack.tasks.site.backups.files import OLD_SYSTEM
from nornir_stack.tasks.site.backups.store_access import renew_store_access

_FOLLOWERS = frozenset(
    {"openstack.secret", "ceph.secret", "maintenance.archive.secret"}
)  # they know that the secret has two parts
_CONTINUED = "This run completed an earlier change. If that secret has leaked since, run site.change_secret once more."


@chain("site.change_secret", hosts=OPENSTACK_HOSTS | CLOUD_CEPH | CLOUD | DB | LOADBALANCER, needs=[OpenStackClient])
def change_secret(run: Run) -> None:
    """Replace the secret of the cloud, and with it the passwords of all services, the CAs and the certificates.

    The chain writes a new secret to the file of `openstack.secret`, and then runs `openstack.deploy`. All services restart, so the
    APIs and the dashboard pause for some minutes. Instances keep running. All tokens become invalid, and users must import the CA
    again. After an interruption, run the chain again: it continues with the same new secret.

    The members of Galera get a new CA, and restart one after the other.

    Ceph gets new keys, and the services get new users there. A running instance keeps its old user until its next hard reboot. The
    chain names these instances, and a later `site.deploy_cloud` revokes each old user that nothing uses.

    Values on which stored data depend stay: Swift's hash values, Keystone's keys for credentials, Octavia's passphrases, and the ID of
    Ceph. The password of the user admin is a separate secret.

    In an inventory with Ceph but no cloud, the chain replaces `ceph.secret` and the keys that derive from it. It refuses while a client
    is connected as client.admin. Users that you have created in Ceph keep their keys.
    """
    if _has_only_ceph(run.inventory):
        _change_secret_of_ceph(run)
        return
    topology = get_topology(run.inventory)
    file = secret_file(topology.secret)
    run.refuse(shared_file_blockers(run.inventory, file))
    run.refuse(ceph_secret_blockers(run.inventory, file))
    is_continued = _is_continued(topology.secret)
    change = check_secret_change(run, Secret(f"file:{_old_file(file)}") if is_continued else None)
    has_ceph = bool(CLOUD_CEPH.resolve(run.inventory))
    if has_ceph and not is_continued:
        check_ceph_key_change(run)
    if not is_continued:
        check_galera_authority_change(run)

    run.explain(
        ["All services get new passwords and certificates, and restart. The APIs pause meanwhile. Instances keep running."]
    )
    run.stage("new secret", [write_new_secret], CLOUD)
    if run.dry_run:  # all later changes follow from a secret that does not exist yet
        return
    replace_database_authority(run)
    if has_ceph:
        run.include(change_ceph_keys())
    change.apply(run)
    renew_store_access(run)
    remove_old_passwords(run, OLD_SYSTEM)
    run.stage("old secret", [remove_old_secret], CLOUD)
    if is_continued:
        run.warn([_CONTINUED])
    users = " Users must import the new CA." if topology.https is True else ""
    run.conclude(f"The cloud has a new secret. Replace your copies of {file}, and take a new backup.{users}")


def _has_only_ceph(inventory: Inventory) -> bool:
    return bool(CLOUD_CEPH.resolve(inventory)) and not (OPENSTACK_HOSTS | CLOUD).resolve(inventory)


def _changing_secret(inventory: Inventory) -> Secret:
    return ceph_secret(inventory) if _has_only_ceph(inventory) else cloud_secret(inventory)


def _change_secret_of_ceph(run: Run) -> None:
    secret = ceph_secret(run.inventory)
    file = secret_file(secret)
    run.refuse(shared_file_blockers(run.inventory, file))
    is_continued = _is_continued(secret)
    check_lone_ceph(run, is_continued=is_continued)

    run.explain(["The monitors, the managers and client.admin get new keys. The OSDs keep serving their clients."])
    first = hosts(CLOUD_CEPH.resolve(run.inventory)[0])
    run.stage("new secret", [write_new_secret], first)
    if run.dry_run:
        return
    run.include(change_ceph_keys())
    run.stage("old secret", [remove_old_secret], first)
    if is_continued:
        run.warn([_CONTINUED])
    run.conclude(f"Ceph has a new secret. Replace your copies of {file}, and those of the keyring of client.admin.")


def secret_file(secret: Secret) -> Path:
    """Return the file that has a secret.

    Raises:
        UsageError: The secret is not in a file.
    """
    kind, _, path = (secret.reference or "").partition(":")
    file = Path(path).expanduser().resolve()
    if kind != "file" or not file.is_file():
        raise UsageError(
            "The secret is not in a file, so this chain cannot store the new one. Put it into a file for this run, with"
            " `!secret file:PATH`. Afterwards move the new content to where the old one was."
        )
    return file


def shared_file_blockers(inventory: Inventory, file: Path) -> list[str]:
    """Name the other settings that read the same file. They would change too, and old backups could not be read any more."""
    keys = set()
    for host in inventory.hosts.values():
        values = {**host.extended_data(), **{name: login_parameters(host, name) for name in host.connection_options}}
        keys |= {key for key, secret in _list_secrets(values, "") if _reads(secret, file)}
    return [f"{key} also reads {file}. Copy the file, and let this setting read the copy." for key in sorted(keys - _FOLLOWERS)]


def ceph_secret_blockers(inventory: Inventory, file: Path) -> list[str]:
    """Report a Ceph that has the secret of the cloud from another place. The old secret would still open it."""
    for name in CLOUD_CEPH.resolve(inventory):
        secret = settings_of(inventory.hosts[name], Ceph).secret
        is_related = derive_lasting(secret, "origin") == derive_lasting(cloud_secret(inventory), "origin")
        if is_related and not _reads(secret, file):
            return [
                f"{name}: ceph.secret is a copy of the cloud's secret, so Ceph would keep its keys. Let it read {file} too."
            ]
    return []


def _list_secrets(value: object, key: str) -> Iterator[tuple[str, Secret]]:
    if isinstance(value, Secret):
        yield key, value
    elif isinstance(value, Mapping):
        for name, inner in value.items():
            yield from _list_secrets(inner, f"{key}.{name}" if key else str(name))


def _reads(secret: Secret, file: Path) -> bool:
    kind, _, path = (secret.reference or "").partition(":")
    return kind == "file" and Path(path).expanduser().resolve() == file


def _old_file(file: Path) -> Path:
    """Return the file that has the earlier secret while a change is not complete."""
    return file.with_name(f"{file.name}.before-change")


def _is_continued(secret: Secret) -> bool:
    """Tell whether an interrupted run has already written the new secret."""
    old = _old_file(secret_file(secret))
    return old.exists() and Secret(f"file:{old}").reveal() != secret.reveal()


def write_new_secret(task: Task) -> None:
    """Replace the secret on this machine, unless an interrupted run has done so."""
    node, secret = Node(task), _changing_secret(task.nornir.inventory)
    file = secret_file(secret)

    def write() -> None:
        _write_private(_old_file(file), secret)
        _write_private(file, next_secret(secret))

    if not _is_continued(secret):
        node.gate.change(f"write a new secret to {file} on this machine", write)


def _write_private(file: Path, secret: Secret) -> None:
    """Replace a file in one step, so that a power cut leaves the old content or the new one."""
    new = file.with_name(f".{file.name}.new")
    try:
        new.unlink(missing_ok=True)
        new.touch(mode=0o600)
        new.write_text(f"{secret.reveal()}\n", encoding="utf-8")
        _sync(new)
        new.replace(file)
        _sync(file.parent)
    except OSError as error:
        raise NornirStackError(f"Cannot write {file} on this machine: {error.strerror}.") from None


def _sync(path: Path) -> None:
    descriptor = os.open(path, os.O_RDONLY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)


def remove_old_secret(task: Task) -> None:
    """Delete the earlier secret from this machine. The new one contains all that is still needed of it."""
    node = Node(task)
    old = _old_file(secret_file(_changing_secret(task.nornir.inventory)))
    node.gate.change(f"delete {old} on this machine", old.unlink)
