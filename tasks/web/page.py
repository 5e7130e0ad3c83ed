"""Load the test page as a visitor does, and check which members answer."""

import html
import re
from dataclasses import dataclass

from nornir.core.task import Task

from nornir_stack import Node, Result, Survey, UsageError, parses_arguments, probe_http
from nornir_stack.tasks.web.settings import TRIES

_APACHE = ("127.0.0.1", 80)
_SETTING = re.compile(r"<tr><th>(\w+)</th><td>(.*?)</td></tr>")
_ROW = re.compile(r"<tr>((?:<td [^>]*>.*?</td>)+)</tr>", re.DOTALL)
_CELL = re.compile(r"<td [^>]*>(.*?)</td>", re.DOTALL)
_PROBLEM = re.compile(r'<p id="problem">(.*?)</p>', re.DOTALL)


@dataclass(frozen=True)
class PageFetch:
    """One load of the page.

    Attributes:
        status: HTTP status, or 0 without an answer.
        member: The member that answered.
        size: Size of the cluster.
        rows: Rows of the table.
        problem: The error on the page.
    """

    status: int
    member: str = ""
    size: int = 0
    rows: tuple[tuple[str, ...], ...] = ()
    problem: str = ""


@parses_arguments
def page(task: Task, *, tries: int = TRIES) -> Result[tuple[PageFetch, ...]]:
    """Load the page on the web server itself, and show which members answer.

    Args:
        tries: Number of times.
    """
    if tries < 1:
        raise UsageError(f"tries must be at least 1, not {tries}")
    node = Node(task)
    return node.result(_load(node, tries, max_age=0))


def last_page(task: Task, *, tries: int = TRIES) -> Result[tuple[PageFetch, ...]]:
    """Show which members answer through the page. The answers can be one second old."""
    node = Node(task)
    return node.result(_load(node, tries, max_age=1))


def _load(node: Node, tries: int, *, max_age: float) -> tuple[PageFetch, ...]:
    def load() -> tuple[PageFetch, ...]:
        answers = [probe_http(node, _APACHE, "/", whole=True) for _ in range(tries)]
        return tuple(parse_page(answer.body.decode("utf-8", "replace"), answer.status) for answer in answers)

    return node.gate.recent(("page", tries), lambda: node.gate.read("load the page", load), max_age=max_age)


def page_problems(survey: Survey[tuple[PageFetch, ...]]) -> list[str]:
    """Check that each load shows the rows, and that all members of the cluster answer."""
    return survey.missing_problems() + [
        f"{host}: {problem}" for host, fetches in survey.items() for problem in fetch_problems(fetches)
    ]


def fetch_problems(fetches: tuple[PageFetch, ...]) -> list[str]:
    """Check the page of one web server."""
    failed = [one for one in fetches if one.status != 200 or not one.member]  # noqa: PLR2004  HTTP: OK
    if failed:
        first = failed[0]
        no_member = f"HTTP status {first.status} without the name of a member"
        reason = first.problem or (no_member if first.status else "no answer")
        return [f"{len(failed)} of {len(fetches)} page loads failed: {reason}"]
    if not all(one.rows for one in fetches):
        return ["the page shows no rows, because the table is empty"]
    members = sorted({one.member for one in fetches})
    size = max(one.size for one in fetches)
    if len(members) < size:
        return [f"only {', '.join(members)} answered in {len(fetches)} page loads, but the cluster has {size} members"]
    return []


def parse_page(body: str, status: int) -> PageFetch:
    """Read the rows, the member and the error from the HTML of the page."""
    settings = {name: html.unescape(value) for name, value in _SETTING.findall(body)}
    problem = _PROBLEM.search(body)
    size = settings.get("wsrep_cluster_size", "")
    return PageFetch(
        status,
        member=settings.get("wsrep_node_name", ""),
        size=int(size) if size.isdigit() else 0,
        rows=tuple(tuple(html.unescape(cell) for cell in _CELL.findall(row)) for row in _ROW.findall(body)),
        problem=html.unescape(problem[1]) if problem else "",
    )
