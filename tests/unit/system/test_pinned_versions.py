"""A pin that forces a version is in force when its task succeeds."""

import pytest

from nornir_stack import bind
from nornir_stack.tasks.system.software.repositories import pin_packages
from tests.unit.fleets import fleet
from tests.unit.scripted import reasons

ASK = "ask apt for the pinned versions"
WRITE = "write /etc/apt/preferences.d/app.pref"


def policy(installed, priorities, name="app"):
    """Return what apt-cache prints. The candidate is the first version with the highest priority."""
    lines = [f"{name}:", f"  Installed: {installed}", f"  Candidate: {max(priorities, key=priorities.get)}", "  Version table:"]
    for version, priority in priorities.items():
        lines += [f" {'***' if version == installed else '   '} {version} {priority}", "        500 file:/srv/repo ./ Packages"]
    return "\n".join([*lines, ""])


def pin(**arguments):
    return bind(pin_packages, **{"label": "app", "packages": ["app"], "to": "version 2*", **arguments})


def make_site(scripted, before, after=None, *, group="web", names=("h1",)):
    site = scripted(fleet({group: list(names)}))
    for host in map(site.__getitem__, names):
        host.answer("list the pins of apt")
        host.answer(ASK, before)
        host.answer("apt-get install app=", lambda _, host=host: host.answer(ASK, after or before))
    return site


OLD, NEW = policy("1.0", {"2.0": 1001, "1.0": 500}), policy("2.0", {"2.0": 1001, "1.0": 500})


def test_an_installed_package_gets_the_pinned_version(scripted):
    """The dry run shows the same changes."""
    site = make_site(scripted, OLD, NEW)
    changes = [f"h1: {WRITE}", "h1: change to the pinned app 2.0"]
    assert site.run(pin(), dry_run=True).changed == tuple(f"run {change}" for change in changes)
    assert site.run(pin()).ok
    assert site.changes == changes


@pytest.mark.parametrize(
    ("before", "arguments"),
    [
        ("", {}),
        (policy("2.0", {"2.1": 1001, "2.0": 1001}), {}),
        (policy("1.0", {"2.0": 600, "1.0": 500}), {"priority": 600}),
        (NEW + policy("7", {"7": 500}, "app-docs"), {"packages": ["app*"]}),
        (policy("1.0", {"1.0": 500}), {"packages": ["*"], "to": 'origin "mirror"'}),
    ],
    ids=["not installed", "it matches", "a preference", "another package of the pattern", "nothing from this origin"],
)
def test_other_packages_keep_their_version(scripted, before, arguments):
    """Only the file is written."""
    site = make_site(scripted, before)
    assert site.run(pin(**arguments)).ok
    assert site.changes == [f"h1: {WRITE}"]


@pytest.mark.parametrize("arguments", [{}, {"packages": ["ap*"]}, {"to": "release n=next"}])
def test_a_version_that_no_repository_has_is_refused(scripted, arguments):
    """The lists are fetched first, and the pin is not written."""
    site = make_site(scripted, policy("1.0", {"1.0": 500}))
    assert "no repository has app with" in reasons(site.run(pin(**arguments)))
    assert site.changes == ["h1: fetch the lists of packages"]


def test_new_lists_can_have_the_version(scripted):
    """As after a release of a few minutes ago."""
    site = make_site(scripted, policy("1.0", {"1.0": 500}), NEW)
    site["h1"].answer("apt-get update", lambda command: site["h1"].answer(ASK, OLD) if "refresh" in command.argv else None)
    site["h1"].answer("apt-get install app=", lambda _: site["h1"].answer(ASK, NEW))
    assert site.run(pin()).ok
    assert site.changes[-1] == "h1: change to the pinned app 2.0"


def test_a_version_that_stays_fails_before_the_next_host(scripted):
    """Hosts of a group take turns."""
    site = make_site(scripted, OLD, names=("h1", "h2"))
    assert "did not change app" in reasons(site.run(pin()))
    assert [change for change in site.changes if "pinned" in change] == ["h1: change to the pinned app 2.0"]


def test_the_server_of_a_cluster_member_is_refused(scripted):
    """Its upgrade needs a backup and an order."""
    site = make_site(scripted, policy("1.0", {"2.0": 1001, "1.0": 500}, "mariadb-server"), group="db")
    assert "Run galera.upgrade" in site.refusal(pin(packages=["mariadb-*"]))
