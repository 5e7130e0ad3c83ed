"""Prepare a member before its server starts for the first time: packages, ports, configuration and data directory."""

from collections.abc import Mapping
from pathlib import PurePosixPath

from nornir.core.task import Task

from nornir_stack import MySqlClient, Node, RefusedError, Result, observe, read_rows, refuse, settings_of, sh
from nornir_stack.tasks import system
from nornir_stack.tasks.galera.member.declared import has_one_vote, member_addresses, serves_cloud
from nornir_stack.tasks.galera.member.observe import get_member_settings, read_last_member, read_next_options
from nornir_stack.tasks.galera.member.probe import parse_options
from nornir_stack.tasks.galera.settings import Galera
from nornir_stack.tasks.galera.setup import my_cnf
from nornir_stack.tasks.galera.setup.certificates import ACCEPT_PLAIN, has_file, with_library_tls
from nornir_stack.tasks.galera.setup.cluster_address import sst_donors
from nornir_stack.tasks.galera.setup.harmful_options import find_harmful
from nornir_stack.tasks.galera.setup.refused_options import option_warnings
from nornir_stack.tasks.galera.setup.release_check import version_blockers
from nornir_stack.tasks.galera.setup.repository import configure_repository, install_without_server_upgrade
from nornir_stack.tasks.galera.setup.view_check import install_view_check
from nornir_stack.tasks.system.door import list_running

# A new host does not have the program.
_READ_CONFIG = 'command -v my_print_defaults >/dev/null || exit 0; my_print_defaults --defaults-file=/dev/stdin "$@"'
_FOR_A_CLOUD = "loose_innodb_snapshot_isolation = OFF"  # the line of my.cnf.j2
_SHOWN_OPTIONS = 5
_STUNNEL = {"debian": "stunnel4", "redhat": "stunnel"}  # an SST by rsync is encrypted by this program, and fails without it


def check_secrets(task: Task) -> None:
    """Read all secrets of the member's settings, so that a missing one stops the run before the first change.

    Raises:
        SecretError: A secret is missing. The error names its reference.
    """
    node = Node(task)
    galera = settings_of(node.host, Galera)
    for secret in (galera.root_password, *(user.password for user in galera.users)):
        if secret is not None:
            secret.reveal()


def install_packages(task: Task) -> Result[Mapping[str, str]]:
    """Install the database packages without starting the server, and exclude them from unattended upgrades. Return versions.

    Raises:
        RefusedError: The installed release cannot be used.
    """
    node = Node(task)
    galera, product = get_member_settings(node)
    system.exclude_from_updates(task)
    if galera.release and galera.release.repository:
        configure_repository(task)
    if data_mount := galera.data_mount or _find_data_mount(node, product.unit):
        system.require_mount(task, unit=product.unit, path=data_mount)
    names = list(product.packages)
    # Install the backup tool together with the server, so that both have the same version. galera.backup adds it to a running one.
    if galera.sst_method != "rsync" or not list_running(node, [product.unit]):
        names += product.backup
    if product.forms_by_rsync and galera.tls is not False and not has_one_vote(task.nornir.inventory):
        names.append(_STUNNEL[system.facts(task).value.family])
    versions = install_without_server_upgrade(task, *names)
    if not node.dry_run:  # the package lists may have been missing or outdated at the first check
        refuse(version_blockers(node.name, galera, versions.value.get(product.packages[0])))
    return node.result(lambda: versions.value)


def _find_data_mount(node: Node, unit: str) -> str:
    """Return the mount point that the server should require although the inventory names none, or ''.

    A server that runs without a disk of /etc/fstab would never start again. A mount that the unit already requires stays, because
    the operator may have chosen it with `system.require_mount`.
    """
    member = read_last_member(node)
    if not member.data_mount or not member.mounted:
        return ""
    required = node.read_file(f"/etc/systemd/system/{unit.removesuffix('.service')}.service.d/50-nornir-stack-mount.conf") or ""
    path = required.partition("AssertPathIsMountPoint=")[2].strip()
    return member.data_mount if f"{member.data_mount}/".startswith(f"{path}/") else ""


def open_galera_ports(task: Task, *, also: tuple[str, ...] = ()) -> Result[None]:
    """Open the firewall between members: ports 873, 3306, 4444, 4567 (TCP and UDP) and 4568. `also` are their old addresses."""
    node = Node(task)
    galera, _ = get_member_settings(node)
    others = [*member_addresses(task.nornir.inventory, galera.cluster_name).values(), *also]
    opened = system.firewall(task, purpose="galera", ports=["galera"], sources=list(dict.fromkeys(others)))
    return node.skipped(opened.skipped) if opened.skipped else node.result()


def declared_config(task: Task) -> str:
    """Return the text of the member's configuration file, as the inventory declares it."""
    node = Node(task)
    galera, product = get_member_settings(node)
    known = system.facts(task).value
    return my_cnf.render_config(
        with_library_tls(node, galera),
        product,
        name=node.name,
        members=list(member_addresses(task.nornir.inventory, galera.cluster_name).values()),
        memory=known.memory,
        cpus=known.cpus,
        donors=sst_donors(task.nornir.inventory, node.name),
        accepts_plain=has_file(node, ACCEPT_PLAIN),
        serves_openstack=serves_cloud(task.nornir.inventory),
    )


def read_config_options(node: Node, text: str) -> dict[str, str]:
    """Let the server's own tool read the text of a configuration file. Return its options."""
    groups = settings_of(node.host, Galera).vendor.option_groups.split()
    read = sh(_READ_CONFIG, *groups, stdin=text, label="read the configuration as the server does")
    return parse_options(node.gate.recent(read, lambda: observe(node, read)).lines)


def write_config(task: Task) -> Result[tuple[str, ...]]:
    """Write the configuration of the server and its unit, and create the data directory. Return warnings about the settings.

    A running server keeps its old configuration until galera.rolling_restart restarts it.

    Raises:
        RefusedError: Another file of the server overrides a value, or has a harmful one. The old file is restored.
    """
    node = Node(task)
    galera, product = get_member_settings(node)
    if galera.sst_method == "rsync" and with_library_tls(node, galera).tls:
        system.packages(task, present=[_STUNNEL[system.facts(task).value.family]])
    text, before = declared_config(task), node.read_file(product.config)
    if before is None:
        node.make_directory(product.config.rpartition("/")[0])
    elif _FOR_A_CLOUD in text and _FOR_A_CLOUD not in before:
        _end_snapshot_isolation(node, text)
    node.write_file(product.config, text, mode="0644", owner="root:root")
    is_written = before == text or not node.dry_run
    effective = read_next_options(node)
    if is_written and (problem := _other_file_problem(product.config, read_config_options(node, text), effective)):
        if before is None:
            node.remove_file(product.config)
        elif before != text:
            node.write_file(product.config, before)
        restored = "" if before == text else " The old file was restored."
        raise RefusedError(f"{node.name}: {problem} Correct this, and run the command again.{restored}")
    folder = node.file_state(galera.datadir, ignore_pending=True)
    if folder is None or folder.owner != "mysql":  # keep the modes of an existing one: clients may use a socket in it
        node.make_directory(galera.datadir, mode="0750", owner="mysql:mysql")
    install_view_check(node, str(PurePosixPath(galera.datadir, effective.get("wsrep_data_home_dir", ""))))
    return node.result(tuple(config_warnings(galera)))


def _end_snapshot_isolation(node: Node, config: str) -> None:
    """Prepare a running server for a new cloud. Until its restart, Nova would leave instances in ERROR after error 1020."""
    name = "innodb_snapshot_isolation"
    _, product = get_member_settings(node)
    if read_config_options(node, config).get(name) != "OFF" or not list_running(node, [product.unit]):
        return
    sql = MySqlClient(node)
    if read_rows(sql, "SHOW GLOBAL VARIABLES WHERE Variable_name = %s AND Value = 'ON'", name):
        sql.change(f"SET GLOBAL {name} = OFF", idempotent=True)


def _other_file_problem(path: str, declared: Mapping[str, str], effective: Mapping[str, str]) -> str:
    """Say what is wrong with the options of the next start that are not from our file. Empty if nothing is."""
    if overridden := overridden_options(declared, effective):
        return (
            f"the server would ignore parts of {path} at its next start and use {overridden}. Another file is read later, such as"
            " /etc/mysql/my.cnf after its !includedir, or the folder is not included."
        )
    if harmful := find_harmful(effective):
        return f"another option file of the server has a harmful value: {' '.join(harmful)}"
    return ""


def overridden_options(declared: Mapping[str, str], effective: Mapping[str, str]) -> str:
    """List declared options that the server would not use, with the values that it would use. Empty if there are none."""
    other = {name: effective.get(name, "nothing") for name, value in declared.items() if effective.get(name) != value}
    return ", ".join(f"{name} = {value}" for name, value in list(other.items())[:_SHOWN_OPTIONS])


def config_warnings(galera: Galera) -> list[str]:
    """List the risks of the chosen settings."""
    risks = [f"{name}: {risk}" for name, risk in option_warnings(galera.server_options).items()]
    if galera.innodb_flush_log_at_trx_commit != 1:
        risks.append(
            f"innodb_flush_log_at_trx_commit = {galera.innodb_flush_log_at_trx_commit}: a power cut of all members loses the last"
            " second of commits. A single member that crashes gets them back from the others."
        )
    if galera.sst_method == "rsync":
        risks.append("wsrep_sst_method = rsync: the donor is read-only during an SST. With mariabackup it is not.")
    return risks


def enable_service(task: Task) -> None:
    """Start the server at boot. Do this when it has a cluster to join."""
    node = Node(task)
    _, product = get_member_settings(node)
    system.service(task, unit=product.unit, enabled=True)
