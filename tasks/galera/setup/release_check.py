"""Find out before the first change which release of the server a member has, or would get."""

import re

from nornir.core.task import Task

from nornir_stack import Node, Result, observe
from nornir_stack.tasks.galera.member.observe import get_member_settings, read_last_member
from nornir_stack.tasks.galera.planning.upgrade_blockers import format_release, parse_version
from nornir_stack.tasks.galera.settings import Galera
from nornir_stack.tasks.system.door import product_notes, read_facts

# The releases in these systems' own repositories. A new host may not have package lists yet.
_PACKAGED = {
    ("mariadb", "debian", "11"): "10.5",
    ("mariadb", "ubuntu", "20.04"): "10.3",
    ("mariadb", "ubuntu", "22.04"): "10.6",
}


def release_blockers(task: Task) -> Result[tuple[str, ...]]:
    """List why the installation of the server would fail on this host, or would give a release that cannot be used."""
    node = Node(task)
    galera, product = get_member_settings(node)
    facts = read_facts(node)
    if facts.family == "redhat" and galera.release is None:
        blocker = (
            f"{node.name}: the packages of {facts.os} for Galera have other names and paths than {product.packages[0]}, which"
            " this library installs. Declare galera.release with MariaDB's own repository."
        )
        return node.result((blocker,))
    version = read_last_member(node).version
    if version is None and galera.release and galera.release.repository:
        return node.result(())
    if version is None and facts.family == "debian":
        version = _read_candidate(node, product.packages[0]) or _PACKAGED.get((galera.product, facts.os, facts.version))
    known = parse_version(version)
    if known and not galera.vendor.caveats:
        node.explain(product_notes(f"MariaDB {format_release(known.release)}"))
    return node.result(tuple(version_blockers(node.name, galera, version)))


def _read_candidate(node: Node, package: str) -> str | None:
    policy = observe(node, "env", "LC_ALL=C", "apt-cache", "policy", package).stdout
    candidate = re.search(r"Candidate: (\d\S*)", policy)
    return candidate[1] if candidate else None


def version_blockers(host: str, galera: Galera, version: str | None) -> list[str]:
    """Say why a version of the server or its package cannot be used. An unknown version is accepted."""
    if version and "MariaDB" in version and not galera.vendor.name.startswith("MariaDB"):
        problem = f"{host} has MariaDB ({version}), but the inventory declares {galera.vendor.name}."
        return [f"{problem} Use another host, or correct galera.product."]
    known = parse_version(version)
    problem = galera.vendor.release_problem(known.release) if known else ""
    return [f"{host}: {problem}. Declare galera.release with a repository that has it."] if problem else []
