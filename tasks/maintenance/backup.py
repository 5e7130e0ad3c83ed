"""`maintenance.backup`: archive the configuration and keys of each host, every night."""

from collections.abc import Collection, Iterable, Mapping

from nornir.core.inventory import Inventory

from nornir_stack import Chain, Run, Secret, Stage, Survey, bind, chain, hosts, join_words, settings_of, shell_hosts
from nornir_stack.tasks.maintenance.archives.encryption import archive_secrets, secret_ids
from nornir_stack.tasks.maintenance.archives.list_and_expire import (
    CONFIRM_SECONDS,
    READ_SECONDS,
    ArchiveStatus,
    archive_name,
    archive_status,
    expired_archives,
    inspect_archives,
    newest_archive,
    storage_host_of,
)
from nornir_stack.tasks.maintenance.archives.pack_and_send import (
    clean_up_receiver,
    confirm_archives,
    delete_archives,
    install_openssl,
    install_socat,
    open_port,
    pack_archive,
    prepare_receiver,
    send_archive,
    store_archive,
)
from nornir_stack.tasks.maintenance.settings import Archive, Care
from nornir_stack.tasks.storage.door import new_tls_identity

_MODE = "600"


@chain("maintenance.backup", hosts=shell_hosts)
def backup(run: Run) -> None:
    """Archive the configuration, the keys and the VM definitions of all hosts.

    The inventory has the hosts that store archives (`maintenance: archive:`). A host gets a new archive only if something changed.
    Otherwise its newest archive is confirmed, once a night. Each run reads all archives, and a damaged one does not count. Old archives
    are deleted. Only root can read archives, and those on another host are encrypted.
    The run fails if a host has no current archive at its end.
    """
    list_archives = bind(archive_status, packing=False)
    survey = run.read(list_archives, shell_hosts, name="list archives", allow_missing=True)
    run.refuse(backup_blockers(survey))
    encrypted_with = _choose_secrets(run, survey)
    _prepare_transport(run, survey)  # this changes /etc, so it comes before the digests

    storage_hosts = hosts(*sorted({status.storage_host for status in survey.values() if status.settings}))
    stores = run.read(
        bind(inspect_archives).with_timeout(READ_SECONDS), storage_hosts, name="read archives", allow_missing=True
    )
    run.warn(damage_warnings(stores))
    survey = run.read(bind(archive_status).with_timeout(READ_SECONDS), shell_hosts, name="compare archives", allow_missing=True)
    left_out = run.left_out(shell_hosts)
    work = {host: settings for host, settings in hosts_to_archive(survey, stores).items() if host not in left_out}
    fresh = {}
    for host in work:
        store = stores[survey[host].storage_host]
        last = newest_archive(store.archives, host)
        if last is None or last.digest != survey[host].digest or last.secret_id != encrypted_with[host]:
            fresh[host] = archive_name(host, survey[host], [*store.archives, *store.damaged])
        run.warn(
            [f"{host}: its archive lacks {path}. Correct 'maintenance: archive: paths'." for path in survey[host].left_out]
        )
    run.explain([f"Hosts with changes: {', '.join(fresh) or 'none'} ({len(fresh)} of {len(work)})."])

    tls_identity = new_tls_identity()
    for host, name in fresh.items():
        run.include(_archive_host(host, name, survey[host].storage_host, work[host], tls_identity))
    _confirm_unchanged(run, survey, stores, [host for host in work if host not in fresh])
    _delete_expired(run, survey, stores, work, fresh)
    problems = unsaved_host_problems(run.inventory, survey, stores, left_out)
    if fresh:
        expected = {host: (survey[host].storage_host, name) for host, name in fresh.items()}
        problems += archive_problems(run.read(list_archives, shell_hosts, name="verify", allow_missing=True), expected)
    run.refuse(problems)


def backup_blockers(survey: Survey[ArchiveStatus]) -> list[str]:
    """Refuse an inventory without archives. A host that does not answer may have one."""
    if survey.unreachable or any(status.settings is not None for status in survey.values()):
        return []
    return [
        "No host has 'maintenance: archive:' in the inventory. Set it for the hosts to back up (docs/how-to/maintenance.md)."
    ]


def _choose_secrets(run: Run, survey: Survey[ArchiveStatus]) -> dict[str, str]:
    """Return the name of the secret for each host's archive, or '' if it stays on that host. Refuse if one is missing."""
    chosen = {}
    missing = []
    for host in survey.hosts:
        settings = settings_of(run.inventory.hosts[host], Care).archive
        if storage_host_of(host, settings) == host:
            chosen[host] = ""
        elif secrets := archive_secrets(run.inventory, host):
            chosen[host] = secret_ids(secrets[0])[-1]
        else:
            missing.append(host)
    if missing:
        problem = (
            f"The storage host could read the private keys of {join_words(missing)}, because no secret encrypts their archives."
        )
        remedy = "Write the output of `openssl rand -base64 32` to a file, and set 'maintenance: archive: secret' to `!secret file:PATH`."
        run.refuse([f"{problem} {remedy}"])
    return chosen


def hosts_to_archive(survey: Survey[ArchiveStatus], stores: Survey[ArchiveStatus]) -> dict[str, Archive]:
    """Return the hosts that have an archive in the inventory and whose storage host answers, with their settings."""
    work = {}
    for host, status in survey.items():
        if status.settings is not None and status.storage_host in stores:
            work[host] = status.settings
    return work


def unsaved_host_problems(
    inventory: Inventory, survey: Survey[ArchiveStatus], stores: Survey[ArchiveStatus], left_out: Collection[str]
) -> list[str]:
    """Name the hosts that get no archive, because they or their storage hosts cannot be read. `left_out` hosts need none."""
    problems = []
    for host in survey.hosts:
        settings = settings_of(inventory.hosts[host], Care).archive
        if settings is None or host in left_out:
            continue
        storage_host = storage_host_of(host, settings)
        if host not in survey:
            problems.append(survey.describe_missing(host))
        elif storage_host not in stores:
            problems.append(f"{host}: no backup, because its storage host {storage_host} cannot be read.")
    return [*problems, *stores.unreachable_problems()] if problems else []


def damage_warnings(stores: Survey[ArchiveStatus]) -> list[str]:
    """Name the damaged archives. They stay, because tar may still get some files out of them."""
    warnings = []
    for host, status in stores.items():
        for archive in status.damaged:
            warnings.append(f"{host}: {archive.path} is damaged, and does not count. Check the disk, and delete the file.")
    return warnings


def archive_problems(survey: Survey[ArchiveStatus], expected: Mapping[str, tuple[str, str]]) -> list[str]:
    """List the new archives that are missing, or that other users than root can read.

    Args:
        expected: Host to its storage host and the name of its new archive.
    """
    problems = []
    for host, (storage_host, name) in expected.items():
        archives = survey[storage_host].archives if storage_host in survey else ()
        modes = {archive.path.rpartition("/")[2]: archive.mode for archive in archives}
        if name not in modes:
            problems.append(f"{host}: its new archive is missing on {storage_host}.")
        elif modes[name] != _MODE:
            problems.append(
                f"{storage_host}: {name} has the mode {modes[name]} instead of {_MODE}, so other users may read its secrets."
            )
    return problems


def _by_storage_host(survey: Survey[ArchiveStatus], names: Iterable[str]) -> dict[str, list[str]]:
    groups: dict[str, list[str]] = {}
    for host in names:
        groups.setdefault(survey[host].storage_host, []).append(host)
    return groups


def _prepare_transport(run: Run, survey: Survey[ArchiveStatus]) -> None:
    """Install the programs and open the port, for archives that go to another host."""
    sending = [host for host, status in survey.items() if status.settings is not None and status.storage_host != host]
    if sending:
        run.stage("install socat", [install_socat, install_openssl], hosts(*sending), max_failures=len(sending))
    for storage_host, senders in _by_storage_host(survey, sending).items():
        tasks = (install_socat, bind(open_port, senders=tuple(senders)))
        run.stage(f"prepare {storage_host}", tasks, hosts(storage_host), max_failures=1)


def _archive_host(host: str, archive: str, storage_host: str, settings: Archive, tls_identity: Secret) -> Chain:
    """Build the stages for the archive of one host. A failure does not stop the others. The verification at the end reports it."""
    stored = bind(store_archive, archive=archive, folder=settings.folder, host=host, transferred=storage_host != host)
    packing = Stage("pack", [bind(pack_archive, archive=archive, settings=settings)], hosts(host), max_failures=1)
    if storage_host == host:
        return Chain(host, packing, Stage("store", [stored], hosts(host), max_failures=1))
    return Chain(
        host,
        packing,
        Stage(
            "receive",
            [bind(prepare_receiver, folder=settings.folder, tls_identity=tls_identity)],
            hosts(storage_host),
            max_failures=1,
        ),
        Stage(
            "send",
            [bind(send_archive, archive=archive, storage_host=storage_host, tls_identity=tls_identity)],
            hosts(host),
            max_failures=1,
        ),
        Stage("store", [stored], hosts(storage_host), max_failures=1),
        Stage("clean up", [bind(clean_up_receiver, folder=settings.folder)], hosts(storage_host), always=True),
    )


def _confirm_unchanged(
    run: Run, survey: Survey[ArchiveStatus], stores: Survey[ArchiveStatus], unchanged: Iterable[str]
) -> None:
    """Confirm the newest archives of hosts without changes, once a night."""
    for storage_host, names in _by_storage_host(survey, unchanged).items():
        storage = stores[storage_host]
        paths = []
        for host in names:
            last = newest_archive(storage.archives, host)
            if last is not None and storage.now - last.confirmed > CONFIRM_SECONDS:
                paths.append(last.path)
        if paths:
            confirming = bind(confirm_archives, paths=tuple(paths))
            run.stage(f"confirm on {storage_host}", [confirming], hosts(storage_host), max_failures=1)


def _delete_expired(
    run: Run,
    survey: Survey[ArchiveStatus],
    stores: Survey[ArchiveStatus],
    work: Mapping[str, Archive],
    fresh: Mapping[str, str],
) -> None:
    """Delete the archives that are too many. `fresh` has the name of the new archive of each changed host."""
    for storage_host, names in _by_storage_host(survey, work).items():
        keep = {host: work[host].keep for host in names}
        if paths := expired_archives(stores[storage_host].archives, keep, fresh):
            new = tuple(f"{work[host].folder}/{host}/{name}" for host, name in fresh.items() if host in keep)
            deleting = bind(delete_archives, paths=tuple(paths), fresh=new)
            run.stage(f"delete on {storage_host}", [deleting], hosts(storage_host), max_failures=1)
