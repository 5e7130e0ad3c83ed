"""Check a member before an upgrade to a new release: packages, options, users and tables."""

from dataclasses import replace

from nornir.core.task import Task

from nornir_stack import MySqlClient, Node, Result, read_script, sh
from nornir_stack.tasks.galera.check_schema import read_schema
from nornir_stack.tasks.galera.member.observe import get_member_settings, read_member
from nornir_stack.tasks.galera.planning.upgrade_blockers import UpgradePreflight, parse_version
from nornir_stack.tasks.galera.setup.package_upgrade import read_upgrade
from nornir_stack.tasks.galera.setup.repository import has_repository
from nornir_stack.tasks.system.door import get_package_manager
from nornir_stack.text import parse_lists, parse_pairs

_PROBE = read_script("read_upgrade_facts.sh")
_SIZES = read_script("package_sizes.sh")
_USERS = """
SELECT DISTINCT COALESCE(JSON_VALUE(Priv, '$.plugin'), '') AS plugin FROM mysql.global_priv
WHERE COALESCE(JSON_VALUE(Priv, '$.is_role'), '') = '' AND JSON_VALUE(Priv, '$.plugin') IS NOT NULL
"""
_REPLICAS = "SELECT HOST AS place FROM information_schema.PROCESSLIST WHERE COMMAND LIKE 'Binlog Dump%'"
_VARIABLES = "SHOW GLOBAL VARIABLES LIKE 'innodb_change_buffering'"
_STATUS = "SHOW GLOBAL STATUS LIKE 'wsrep_provider_version'"


def observe_preflight(task: Task) -> Result[UpgradePreflight]:
    """Read what matters for an upgrade of this member. If its server is stopped, facts from the database are missing."""
    node = Node(task)
    galera, product = get_member_settings(node)
    member = read_member(node)
    printed = node.read(sh(_PROBE, label="read the server's version and tables")).stdout
    facts = parse_pairs(printed)
    upgrade = read_upgrade(node)
    new = {line[1:].split()[0]: line.split()[-1] for line in upgrade.changes if line.startswith("+")}
    server = product.packages[0]
    manager = get_package_manager(node)
    installed = manager.parse_query(node.read(manager.query_command([server])).stdout).packages.get(server)
    free = facts.get("free", "").split()
    sizes = node.read(sh(_SIZES, *new, label="size of the packages"), exit_codes=None).text if new else "0"
    found = UpgradePreflight(
        running=parse_version(member.version) if member.wsrep else None,
        on_disk=parse_version(facts.get("server", "")),
        candidate=parse_version(new.get(server, installed.version if installed else "")),
        install=upgrade.work.install,
        removed=upgrade.lost,
        held=upgrade.held,
        options=member.options,
        release_options=tuple(dict.fromkeys(parse_lists(printed)["release_option"])),
        tables_outdated="outdated" in facts,
        need_bytes=int(sizes or 0),
        free_bytes=int(free[0]) * int(free[1]) if free else None,
        has_repository=has_repository(node, galera),
    )
    return node.result(_with_server_facts(node, found) if member.in_service else found)


def _with_server_facts(node: Node, found: UpgradePreflight) -> UpgradePreflight:
    """Add facts that only the running server knows."""
    sql = MySqlClient(node)
    return replace(
        found,
        auth_plugins=tuple(str(row["plugin"]) for row in sql.read(_USERS)),
        tables_without_key=read_schema(node.task).value.tables_without_key,
        replicas=tuple(str(row["place"]).partition(":")[0] for row in sql.read(_REPLICAS)),
        prepared_xa=len(sql.read("XA RECOVER")),
        change_buffering=sql.pairs(_VARIABLES).get("innodb_change_buffering", "none"),
        galera_version=sql.pairs(_STATUS).get("wsrep_provider_version", ""),
    )
