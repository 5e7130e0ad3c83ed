"""`maintenance.backup`: archive the configuration and keys of each host, every night."""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from nornir_stack import Chain, Run, Secret, Stage, Survey, bind, chain, hosts, shell_hosts
from nornir_stack.tasks.maintenance.archives.run import (
    clean_up_receiver,
    confirm_archives,
    delete_archives,
    install_socat,
    open_port,
    pack_archive,
    prepare_receiver,
    send_archive,
    store_archive,
)
from nornir_stack.tasks.maintenance.archives.status import (
    CONFIRM_SECONDS,
    ArchiveStatus,
    archive_name,
    archive_status,
    expired_archives,
    newest_archive,
)
from nornir_stack.tasks.maintenance.settings import Archive
from nornir_stack.tasks.system.transfer import new_tls_identity

_MODE = "600"


@chain("maintenance.backup", hosts=shell_hosts)
def backup(run: Run) -> None:
    """Archive the configuration, the keys and the VM definitions of all hosts.

    The inventory has the hosts that store archives (`maintenance: archive:`). A host gets a new archive only if something changed.
    Otherwise its newest archive is confirmed, once a night. An archive counts after its verification. Old archives are deleted. Only
    root can read archives, because they have secrets.
    """
    list_archives = bind(archive_status, packing=False)
    survey = run.read(list_archives, shell_hosts, name="list archives")
    run.refuse(backup_blockers(survey))
    run.warn(survey.unreachable_problems())
    _prepare_transport(run, survey)  # this changes /etc, so it comes before the digests

    survey = run.read(archive_status, shell_hosts, name="compare archives")
    work = hosts_to_archive(survey)
    fresh = {host: archive_name(host, survey[host]) for host in work if not _is_unchanged(survey, host)}
    run.explain([f"Hosts with changes: {', '.join(fresh) or 'none'} ({len(fresh)} of {len(work)})."])
    run.warn(storage_host_warnings(survey))

    tls_identity = new_tls_identity()
    for host, name in fresh.items():
        run.include(_archive_host(host, name, survey[host].storage_host, work[host], tls_identity))
    _confirm_unchanged(run, survey, [host for host in work if host not in fresh])
    _delete_expired(run, survey, work, fresh)
    if fresh:
        expected = {host: (survey[host].storage_host, name) for host, name in fresh.items()}
        stored = run.read(list_archives, shell_hosts, name="verify")
        run.refuse(archive_problems(stored, expected))


def backup_blockers(survey: Survey[ArchiveStatus]) -> list[str]:
    """Refuse an inventory without archives. A host that does not answer may have one."""
    if survey.unreachable or any(status.settings is not None for status in survey.values()):
        return []
    return [
        "No host has 'maintenance: archive:' in the inventory. Set it for the hosts to back up (docs/how-to/maintenance.md)."
    ]


def hosts_to_archive(survey: Survey[ArchiveStatus]) -> dict[str, Archive]:
    """Return the hosts that have an archive in the inventory and whose storage host answers, with their settings."""
    work = {}
    for host, status in survey.items():
        if status.settings is not None and status.storage_host in survey:
            work[host] = status.settings
    return work


def storage_host_warnings(survey: Survey[ArchiveStatus]) -> list[str]:
    """Name the hosts whose storage host does not answer."""
    warnings = []
    for host, status in survey.items():
        if status.settings is not None and status.storage_host not in survey:
            warnings.append(f"{host}: no backup, because its storage host {status.storage_host} does not answer.")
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


def _is_unchanged(survey: Survey[ArchiveStatus], host: str) -> bool:
    last = newest_archive(survey[survey[host].storage_host].archives, host)
    return last is not None and last.digest == survey[host].digest


def _by_storage_host(survey: Survey[ArchiveStatus], names: Iterable[str]) -> dict[str, list[str]]:
    groups: dict[str, list[str]] = {}
    for host in names:
        groups.setdefault(survey[host].storage_host, []).append(host)
    return groups


def _prepare_transport(run: Run, survey: Survey[ArchiveStatus]) -> None:
    """Install socat and open the port, for archives that go to another host."""
    sending = [host for host, status in survey.items() if status.settings is not None and status.storage_host != host]
    if sending:
        run.stage("install socat", [install_socat], hosts(*sending), max_failures=len(sending))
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


def _confirm_unchanged(run: Run, survey: Survey[ArchiveStatus], unchanged: Iterable[str]) -> None:
    """Confirm the newest archives of hosts without changes, once a night."""
    for storage_host, names in _by_storage_host(survey, unchanged).items():
        storage = survey[storage_host]
        paths = []
        for host in names:
            last = newest_archive(storage.archives, host)
            if last is not None and storage.now - last.confirmed > CONFIRM_SECONDS:
                paths.append(last.path)
        if paths:
            confirming = bind(confirm_archives, paths=tuple(paths))
            run.stage(f"confirm on {storage_host}", [confirming], hosts(storage_host), max_failures=1)


def _delete_expired(run: Run, survey: Survey[ArchiveStatus], work: Mapping[str, Archive], fresh: Mapping[str, str]) -> None:
    """Delete the archives that are too many. `fresh` has the name of the new archive of each changed host."""
    for storage_host, names in _by_storage_host(survey, work).items():
        keep = {host: work[host].keep for host in names}
        if paths := expired_archives(survey[storage_host].archives, keep, fresh):
            new = tuple(f"{work[host].folder}/{host}/{name}" for host, name in fresh.items() if host in keep)
            deleting = bind(delete_archives, paths=tuple(paths), fresh=new)
            run.stage(f"delete on {storage_host}", [deleting], hosts(storage_host), max_failures=1)
