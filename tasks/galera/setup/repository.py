"""Configure the package repository of the server, and install packages next to a running server."""

from collections.abc import Mapping

from nornir.core.task import Task

from nornir_stack import Node, Result, read_script, write_own_file
from nornir_stack.tasks import system
from nornir_stack.tasks.galera.member.observe import get_member_settings
from nornir_stack.tasks.galera.settings import Galera
from nornir_stack.tasks.system.door import PackageTransaction, get_family, get_package_manager

RELEASE_CHECK = "/usr/local/sbin/galera-check-release"
RELEASE_HOOK = "/etc/apt/apt.conf.d/53nornir-stack-galera"
_CHECK_RELEASE = read_script("check_release.sh")


def repository_label(galera: Galera) -> str:
    """Return the name of the files of the declared repository."""
    return f"nornir-stack-{galera.product}"


def configure_repository(task: Task) -> None:
    """Add the repository of `galera.release`, if there is one, and update outdated package lists."""
    node = Node(task)
    galera, product = get_member_settings(node)
    wanted = galera.release.repository if galera.release is not None else None
    if wanted is not None:
        _guard_release(node, galera)
        system.repository(
            task,
            label=repository_label(galera),
            uri=wanted.uri,
            key=wanted.key,
            suite=wanted.suite,
            components=wanted.components,
            preferred=True,
        )
    manager = get_package_manager(node)
    forecast = manager.simulation_command(PackageTransaction(install=product.packages[:1]))
    if node.gate.changes or (forecast and manager.parse_simulation(node.read(forecast).stdout).lists_are_stale):
        required = [wanted.uri] if wanted is not None else []  # otherwise apt installs another release
        node.change(manager.refresh_command(*required), description="update the package lists", idempotent=True)


def _guard_release(node: Node, galera: Galera) -> None:
    """Keep apt from moving the server to the declared release by itself. It prefers the repository of that release."""
    if galera.release is None or galera.vendor.is_experimental or get_family(node).manager != "apt":
        return
    write_own_file(node, RELEASE_CHECK, f"#!/bin/sh\n# Written by nornir_stack.\n{_CHECK_RELEASE}", mode="0755")
    check = f"test ! -e {RELEASE_CHECK} || /bin/sh {RELEASE_CHECK} {galera.release.version} {RELEASE_HOOK}"
    write_own_file(node, RELEASE_HOOK, f'// Written by nornir_stack.\nDPkg::Pre-Install-Pkgs {{ "{check}"; }};\n')


def install_without_server_upgrade(task: Task, *names: str) -> Result[Mapping[str, str]]:
    """Install packages without starting a service. Never replace the program of a running server.

    mariadb-backup depends on server packages of the same version, so a newer one would upgrade the server.

    Raises:
        RefusedError: The installation would upgrade a running server.
    """
    node = Node(task)
    _, product = get_member_settings(node)
    runs = system.service_status(task, unit=product.unit).value.running
    first = "Upgrade the members first, with galera.rolling_restart upgrade=yes. All members must be running."
    return system.packages(task, present=names, no_start=True, protected=dict.fromkeys(product.packages, first) if runs else {})


def has_repository(node: Node, galera: Galera) -> bool:
    """Return whether the host already has the declared repository, if there is one."""
    if galera.release is None or galera.release.repository is None:
        return True
    kind = get_family(node)
    ending = "sources" if kind.manager == "apt" else "repo"
    path = f"{kind.path('repositories')}/{repository_label(galera)}.{ending}"
    return node.read("grep", "-qsF", galera.release.repository.uri, path, exit_codes=None).ok
