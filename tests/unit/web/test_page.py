"""The test page: its PHP code, its Apache configuration, and the check of its output."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from nornir_stack.chains.chain import Chain
from nornir_stack.execution.chain_parts import Stage
from nornir_stack.redaction.masking import redact
from nornir_stack.secret import Secret
from nornir_stack.selection.selectors import all_hosts
from nornir_stack.tasks.system.distributions import DEBIAN, REDHAT
from nornir_stack.tasks.web.page import PageFetch, fetch_problems, parse_page
from nornir_stack.tasks.web.server.apache import apache, list_packages, quote_php, render_apache_config, render_page
from nornir_stack.tasks.web.settings import Web

if TYPE_CHECKING:
    from pathlib import Path

    from nornir.core import Nornir

WEB = Web(database="d", table="t", db_host="cluster.lab", user="page", password=Secret(literal="it's \\secret"))
GOOD = PageFetch(200, "db1", 2, (("1", "It works"),))
PAGE = """<table id="rows">
<tr><td title="id">1</td><td title="test_name">a &lt;b&gt; &amp; c</td></tr>
</table>
<table id="member">
<tr><th>wsrep_node_name</th><td>db1</td></tr>
<tr><th>wsrep_cluster_size</th><td>3</td></tr>
</table>
"""
PROBLEM = '<p id="problem">The database cannot be reached: Can&#039;t connect</p>'


def test_values_stand_in_the_page_as_strings_of_php() -> None:
    """Quotes and backslashes in a value cannot end the PHP string. The escaped password is redacted too."""
    text = render_page(WEB)
    assert r"real_connect('cluster.lab', 'page', 'it\'s \\secret', 'd', 3306, null, $flags)" in text
    assert "secret" not in redact(text).replace("The password", "").replace("nornir_stack", "")
    assert quote_php("a") == "'a'"


def test_the_page_uses_tls() -> None:
    """PHP does not do that by itself, and a new user of the database needs it."""
    assert "connect(WITH_TLS)" in render_page(WEB)
    assert "connect(WITH_TLS)" not in render_page(WEB, tls=False)


def test_a_page_of_others_stays(nr: Nornir, monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    """If the path has the page of another site, the task refuses before its first change."""
    path = tmp_path / "index.php"
    path.write_text("<?php\nrequire 'shop.php';\n")
    monkeypatch.setenv("PAGE_PASSWORD", "s3cret")
    settings = {
        "database": "d",
        "table": "t",
        "db_host": "cluster.lab",
        "user": "page",
        "password": Secret("env:PAGE_PASSWORD"),
    }
    nr.inventory.hosts["one"].data["web"] = {**settings, "page": str(path)}
    report = Chain("c", Stage("s", [apache], all_hosts)).run(nr)
    assert f"others wrote {path}, and these lines would be lost: require 'shop.php';." in report.stages[0].hosts[0].error
    assert report.changed == ()


def test_the_folder_of_the_page_shows_it_first() -> None:
    """Apache serves index.php, not the distribution's index.html."""
    text = render_apache_config(WEB)
    assert '<Directory "/var/www/html">' in text
    assert "DirectoryIndex index.php" in text


def test_somebody_serves_php() -> None:
    """On Red Hat, php does not require php-fpm. Without php-fpm, Apache would send the source code with the password."""
    assert list_packages(REDHAT) == ("httpd", "php", "php-mysqlnd", "php-fpm", "curl")
    assert list_packages(DEBIAN) == ("apache2", "libapache2-mod-php", "php-mysql", "curl")


def test_fetches_are_read() -> None:
    """A page has rows and a member, or a problem. A request without an answer has neither."""
    assert parse_page(PAGE, 200) == PageFetch(200, "db1", 3, (("1", "a <b> & c"),))
    assert parse_page(PROBLEM, 503) == PageFetch(503, problem="The database cannot be reached: Can't connect")
    assert parse_page("", 0) == PageFetch(0)


@pytest.mark.parametrize(
    ("views", "problem"),
    [
        ((GOOD, PageFetch(200, "db2", 2, GOOD.rows)), ""),
        ((GOOD, GOOD), "only db1 answered in 2 page loads, but the cluster has 2 members"),
        ((GOOD, PageFetch(503, problem="cannot be reached")), "1 of 2 page loads failed: cannot be reached"),
        ((PageFetch(0),), "1 of 1 page loads failed: no answer"),
        ((PageFetch(200),), "HTTP status 200 without the name of a member"),
        ((PageFetch(200, "db1", 1),), "the table is empty"),
    ],
)
def test_members_take_turns_on_the_page(views: tuple[PageFetch, ...], problem: str) -> None:
    """Each member of the cluster must answer, and each page must have rows."""
    found = fetch_problems(views)
    assert len(found) == bool(problem)
    assert all(problem in text for text in found)
