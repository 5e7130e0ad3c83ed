"""Pending updates, by the package manager's own lists."""

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace

from nornir_stack import read_script
from nornir_stack.tasks.maintenance.health.check_definition import Context, Gauge, HealthCheck, HealthProblem, severity_above
from nornir_stack.tasks.maintenance.health.trends import DAY
from nornir_stack.text import format_days, shorten_list


@dataclass(frozen=True)
class Updates:
    """Newer packages.

    Attributes:
        security: Names of packages with a security update.
        others: Number of other updates.
        refreshed: When the package lists were last refreshed. 0 if never.
        problem: Why the package manager cannot list the updates.
        missing: Addresses of repositories that apt ignores, because it could not fetch their lists.
        unreachable: What apt could not fetch at the library's last refresh. It goes on using the old lists.
    """

    security: tuple[str, ...] = ()
    others: int = 0
    refreshed: int = 0
    problem: str = ""
    missing: tuple[str, ...] = ()
    unreachable: tuple[str, ...] = ()


def parse_updates(text: str) -> Updates | None:
    """Parse `apt-get -s dist-upgrade` or the lists of dnf. None for another package manager."""
    first, *lines = text.splitlines() or [""]
    if not first:
        return None
    time = first.removeprefix("refreshed ").strip()
    updates = Updates(refreshed=int(time) if time.isdigit() else 0, problem=find_package_error(text))
    if any(line.startswith(("advisory ", "newer ")) for line in lines):
        return _parse_dnf(lines, updates)
    new = [line for line in lines if line.startswith("Inst ")]
    security = {line.split()[1] for line in new if _is_from_security(line)}
    missing = tuple(line.split("'")[1].rpartition("/")[0] for line in lines if line.startswith("missing '"))
    unreachable = tuple(line.partition(" ")[2] for line in lines if line.startswith("unreachable "))
    others = len(new) - len(security)
    return replace(updates, security=tuple(sorted(security)), others=others, missing=missing, unreachable=unreachable)


def describe_unreachable(addresses: Sequence[str]) -> str:
    """Say what it means that repositories failed at the last refresh."""
    return (
        f"apt could not fetch {shorten_list(addresses)}, so newer updates from there are unknown. Correct or remove this"
        " repository, and run maintenance.refresh_lists."
    )


def find_package_error(text: str) -> str:
    """Find the first error of apt or dnf. After an error they list no updates, or not all."""
    return next((line.removeprefix("E: ").rstrip(".") for line in text.splitlines() if line.startswith("E: ")), "")


def _is_from_security(line: str) -> bool:
    """Check `Inst openssl [1] (2 Debian-Security:12/stable-security [amd64])`. Ubuntu has `Ubuntu:24.04/noble-security`."""
    source = re.search(r"\(\S+ ([^)\[]*)", line)
    return bool(source and re.search(r"[-/]security\b|^debian-security", source[1], re.IGNORECASE))


def _parse_dnf(lines: list[str], updates: Updates) -> Updates:
    """Parse `FEDORA-2024-1 Important/Sec. openssl-1:3.0.7-27.el9.x86_64` and `openssl.x86_64  1:3.0.7-28.el9  baseos`.

    An indented line is a package that another one replaces.
    """
    rows = [line.split() for line in lines if not line.startswith("newer  ")]
    security = {re.sub(r"(-[^-]+){2}$", "", row[-1]) for row in rows if row[0] == "advisory" and len(row) > 2}  # noqa: PLR2004  columns
    newer = {row[1].rpartition(".")[0] for row in rows if row[0] == "newer" and len(row) == 4}  # noqa: PLR2004  columns
    return replace(updates, security=tuple(sorted(security)), others=len(newer - security))


def update_problems(updates: Updates | None, context: Context) -> Iterator[HealthProblem]:
    """Report missing security updates, and package lists that are old or broken."""
    if updates is None:
        return
    care, count, age = context.care, len(updates.security), (context.now - updates.refreshed) / DAY
    if updates.problem:
        yield HealthProblem("warning", "packages", f"The package manager cannot list updates: {updates.problem}.")
    if updates.unreachable:
        yield HealthProblem("warning", "packages", describe_unreachable(updates.unreachable))
    elif updates.missing and updates.refreshed:
        text = f"apt has no lists of {shorten_list(updates.missing)}. Correct or remove this repository."
        yield HealthProblem("warning", "packages", text)
    if severity := severity_above(count, care.security_updates):
        what = "1 security update is" if count == 1 else f"{count} security updates are"
        text = f"{what} not installed: {shorten_list(updates.security)}. Run maintenance.patch."
        yield HealthProblem(severity, "packages", text)
    if severity := severity_above(age, care.lists_days):
        when = f"were last refreshed {format_days(age)} ago" if updates.refreshed else "were never refreshed"
        yield HealthProblem(severity, "packages", f"The package lists {when}, so newer updates are unknown.")


PACKAGES = HealthCheck(
    name="packages",
    script=read_script("packages.sh"),
    parse=lambda sections: parse_updates(sections["packages"]),
    find_problems=update_problems,
    gauges=lambda updates: (
        [Gauge("security_updates", "Security updates that are not installed", len(updates.security))]
        if updates and not updates.problem
        else []
    ),
)
