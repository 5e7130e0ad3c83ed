"""Upgrade the database packages of a member while its server is stopped."""

from dataclasses import dataclass

from nornir.core.task import Task

from nornir_stack import Node, RefusedError, read_script, sh
from nornir_stack.tasks.galera.member.observe import get_member_settings
from nornir_stack.tasks.galera.member.server_unit import start_service, stop_service, upgrade_system_tables
from nornir_stack.tasks.galera.member.start_and_stop import prepare_to_join
from nornir_stack.tasks.galera.planning.member import Member
from nornir_stack.tasks.system.door import (
    PACKAGE_TRANSACTION_SECONDS,
    PackageSimulation,
    PackageTransaction,
    get_family,
    get_package_manager,
)

CHECK_UPDATE = read_script("check_update.sh")
_LIST_SECONDS = 90.0
_PACKAGES = read_script("list_packages.sh")
_DOWNLOAD = read_script("download_packages.sh")
_INSTALL_STOPPED = read_script("install_stopped.sh")
_TEST_CONFIG = read_script("test_config.sh")


@dataclass(frozen=True)
class PackageUpgrade:
    """The newest database packages in a member's repositories.

    Attributes:
        changes: `-name old` and `+name new`.
        lost: Packages that the upgrade would remove without a replacement.
        held: Packages with a newer version that are held at their present one.
    """

    work: PackageTransaction
    changes: tuple[str, ...] = ()
    lost: tuple[str, ...] = ()
    held: tuple[str, ...] = ()


def list_packages(node: Node) -> tuple[str, ...]:
    """List the installed database packages, and those that the member needs."""
    galera, product = get_member_settings(node)
    installed = node.read(sh(_PACKAGES, label="list the database packages")).lines
    tool = product.backup if galera.sst_method != "rsync" else ()
    return tuple(dict.fromkeys((*installed, *product.packages, *tool)))


def read_upgrade(node: Node) -> PackageUpgrade:
    """Find the newest packages in the repositories, and what an upgrade changes."""
    install = list_packages(node)
    manager = get_package_manager(node)
    forecast = PackageSimulation()
    if get_family(node).manager == "dnf":
        newer = node.read(sh(CHECK_UPDATE, *install, label="dnf check-update"), timeout=_LIST_SECONDS)
        forecast = PackageSimulation(diff_lines=parse_check_update(newer.stdout))
    elif simulate := manager.simulation_command(PackageTransaction(install=install)):
        forecast = manager.parse_simulation(node.read(simulate, timeout=_LIST_SECONDS).stdout)
    changes = forecast.diff_lines
    work = PackageTransaction(install=tuple(install), remove=forecast.renamed)
    held = manager.parse_query(node.read(manager.query_command(install)).stdout).held
    return PackageUpgrade(work, changes, forecast.lost, tuple(sorted(held & {line[1:].partition(" ")[0] for line in changes})))


def parse_check_update(text: str) -> tuple[str, ...]:
    """Parse `dnf check-update`, which prints `MariaDB-server.x86_64   10.11.9-1.el9   mariadb`.

    Indented lines are packages that an upgrade would replace. Their replacement may be listed twice.
    """
    rows = [line.split() for line in text.splitlines() if not line.startswith(" ")]
    packages = [row for row in rows if len(row) == 3 and "." in row[0]]  # noqa: PLR2004  columns
    return tuple(dict.fromkeys(f"+{row[0].rpartition('.')[0]} {row[1]}" for row in packages))


def refresh_package_lists(task: Task) -> None:
    """Update the package lists if they are older than a day, or older than the repositories' configuration."""
    node = Node(task)
    manager = get_package_manager(node)
    simulate = manager.simulation_command(PackageTransaction(install=list_packages(node)))
    if simulate and manager.parse_simulation(node.read(simulate).stdout).lists_are_stale:
        node.change(manager.refresh_command(), description="update the package lists", idempotent=True)


def download_packages(task: Task) -> None:
    """Download the new packages while the member still serves clients."""
    node = Node(task)
    upgrade = read_upgrade(node)
    if upgrade.changes:
        packages = (*upgrade.work.install, *(f"{name}-" for name in upgrade.work.remove))
        node.change(
            sh(_DOWNLOAD, *packages, label="download the new packages"), timeout=PACKAGE_TRANSACTION_SECONDS, idempotent=True
        )


def replace_server(node: Node, now: Member, upgrade: PackageUpgrade) -> None:
    """Stop the server, install the new packages, test the configuration, and start the server again.

    Args:
        now: The member's present state.

    Raises:
        RefusedError: The new server rejects the configuration, or packages would be lost.
    """
    if upgrade.lost:
        raise RefusedError(
            f"{node.name}: the upgrade would remove {', '.join(upgrade.lost)} without a replacement. Remove them first."
        )
    product = get_member_settings(node)[1]
    unit = product.unit
    if now.running:
        stop_service(node, *product.units, diff=f"-{node.name} serves clients")
    else:
        prepare_to_join(node, now)  # only the old release can read its own redo log
    transaction = get_package_manager(node).transaction_command(upgrade.work)
    install = sh(_INSTALL_STOPPED, unit, *transaction.argv, label="upgrade the database packages")
    diff = "\n".join(["--- packages", "+++ packages", *upgrade.changes, ""])
    node.change(install, diff=diff, timeout=PACKAGE_TRANSACTION_SECONDS, idempotent=True)
    if not node.dry_run:
        test = node.read(sh(_TEST_CONFIG, label="test the configuration with the new server"), exit_codes=None)
        if not test.ok:
            raise RefusedError(
                f"{node.name}: the new server rejects its configuration: {'; '.join(test.lines)}. Correct galera.server_options or"
                " the configuration file, and run this again."
            )
    start_service(node, unit, diff=f"+{node.name} joins with the new packages")


def upgrade_tables(task: Task) -> None:
    """Upgrade the system tables of this member, if its server needs it (mariadb-upgrade --skip-write-binlog)."""
    node = Node(task)
    upgrade_system_tables(node)  # `start_service` has waited for the upgrade that Debian's start script may have begun
