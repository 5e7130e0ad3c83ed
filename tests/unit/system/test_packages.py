"""Package transactions, planned from the output of dpkg, apt, rpm and dnf."""

from __future__ import annotations

import textwrap
from typing import TYPE_CHECKING, Any

import pytest
from ruamel.yaml import YAML

from nornir_stack.errors import RefusedError, UsageError
from nornir_stack.tasks.system.software import apt, dnf
from nornir_stack.tasks.system.software.packages import MANAGERS, check_request, installed_versions, packages_to_hold
from nornir_stack.tasks.system.software.transaction import (
    InstalledPackage,
    PackageState,
    PackageTransaction,
    Simulation,
    check_no_extra_removals,
    check_no_version_change,
    plan_transaction,
    unknown_packages_error,
)
from tests import CASES_DIR
from tests.unit.readers import read

if TYPE_CHECKING:
    from pathlib import Path

CASES: dict[str, dict[str, Any]] = YAML(typ="safe").load((CASES_DIR / "system/packages.yaml").read_text("utf-8"))
SIMULATIONS: dict[str, dict[str, Any]] = YAML(typ="safe").load((CASES_DIR / "system/dnf_simulations.yaml").read_text("utf-8"))


@pytest.mark.parametrize("case", CASES.values(), ids=CASES)
def test_plan_transaction(case: dict[str, Any]) -> None:
    """The state decides the transaction. After it, no other transaction is needed."""
    manager = MANAGERS[case["manager"]]
    wanted = (case.get("present", ()), case.get("absent", ()))
    todo = plan_transaction(*wanted, manager.parse_query(case["state"]), no_start=False)
    assert list(todo.install) == case.get("install", [])
    assert list(todo.remove) == case.get("remove", [])
    assert list(todo.release) == case.get("release", [])
    assert todo.finish_interrupted == case.get("finish", False)
    assert not plan_transaction(*wanted, manager.parse_query(case["then"]), no_start=False).is_needed


def test_the_simulation_of_apt() -> None:
    """A package without a candidate is unknown. Other packages are lines of a diff."""
    text = textwrap.dedent("""\
        stale no
        asked socat
        asked nosuch
        asked virtual
        asked bash
        socat:
          Installed: (none)
          Candidate: 1.7.4
          Version table:
             1.7.4 500
        virtual:
          Installed: (none)
          Candidate: (none)
          Version table:
        bash:
          Installed: 5.1
          Candidate: 5.2
        simulation
        Remv mariadb-client [1:10.11.6-0] [mariadb-server:amd64 ]
        Inst socat (1.7.4 Debian:12.5/stable [amd64])
        Inst bash [5.1] (5.2 Debian:12.5/stable [amd64]) []
        Conf socat (1.7.4 Debian:12.5/stable [amd64])
        """)
    assert apt.parse_simulation(text) == Simulation(
        unknown=("nosuch", "virtual"),
        lists_are_stale=False,
        diff_lines=("-mariadb-client 1:10.11.6-0", "+socat 1.7.4", "-bash 5.1", "+bash 5.2"),
        removed=("mariadb-client",),
    )
    assert apt.parse_simulation("stale yes\nsimulation\n").lists_are_stale


def test_the_simulation_of_a_removal_by_rpm() -> None:
    """With rpm we find the packages that need the removed one. With dnf we also find those that need them."""
    output = (
        "leaves libx 1.0-1.el9\n"
        "error: Failed dependencies:\n\tlibx.so.1()(64bit) is needed by (installed) app-tools-1.0-3.el9.x86_64\n"
    )
    assert dnf.parse_simulation(output).removed == ("app-tools",)
    by_dnf = textwrap.dedent("""\
        --> Starting dependency resolution
        --> Finding unneeded leftover dependencies
        ---> Package app-suite.noarch 1.0-1.el9 will be erased
        ---> Package app-tools.x86_64 1.0-3.el9 will be erased
        ---> Package libx.x86_64 1.0-1.el9 will be erased
        --> Finished dependency resolution
        Dependencies resolved.
        """)
    seen = dnf.parse_simulation(output + by_dnf)
    assert seen.removed == ("app-tools", "app-suite")
    assert seen.diff_lines[0] == "-libx 1.0-1.el9"


@pytest.mark.parametrize("case", SIMULATIONS.values(), ids=SIMULATIONS)
def test_the_simulation_of_dnf(case: dict[str, Any]) -> None:
    """The output of dnf 4.14 for an installation."""
    blockers = tuple(case.get("blockers", ()))
    unknown, lines = tuple(case.get("unknown", ())), tuple(case.get("lines", ()))
    assert dnf.parse_simulation(case["output"]) == Simulation(unknown, bool(case.get("stale")), lines, (), blockers)


def test_no_extra_removals() -> None:
    """A transaction removes only the requested packages."""
    wanted = PackageTransaction(remove=("a",))
    check_no_extra_removals(Simulation(removed=("a",)), wanted, "db1")
    with pytest.raises(RefusedError, match="db1: cannot remove a: b, c would be removed"):
        check_no_extra_removals(Simulation(removed=("b", "a", "c")), wanted, "db1")


def test_a_protected_package_keeps_its_version() -> None:
    """An installation does not upgrade a running server. A new package is allowed."""
    wanted, kept = PackageTransaction(install=("mariadb-backup",)), {"mariadb-server": "Upgrade it first."}
    check_no_version_change(Simulation(diff_lines=("+mariadb-server 2", "+mariadb-backup 2")), wanted, "db1", kept)
    said = "db1: cannot install mariadb-backup: the version of mariadb-server would change. Upgrade it first."
    with pytest.raises(RefusedError, match=said):
        check_no_version_change(Simulation(diff_lines=("-mariadb-server 1", "+mariadb-server 2")), wanted, "db1", kept)


def test_unknown_packages() -> None:
    """The errors of both managers are parsed. Our error names the host and the packages."""
    assert apt.parse_unknown_packages(
        "x\nE: Unable to locate package foo\nE: Package 'bar' has no installation candidate\n"
    ) == ("foo", "bar")
    assert dnf.parse_unknown_packages("No match for argument: foo\nError: Unable to find a match: foo bar\n") == ("foo", "bar")
    assert "db1: no repository has foo or bar" in str(unknown_packages_error(("foo", "bar"), "db1"))
    output = "Hit:1 http://a/ b InRelease\nE: Failed to fetch http://c/Packages  404  Not Found\n"
    assert "apt-get update: Failed to fetch http://c/Packages  404" in str(unknown_packages_error(("foo",), "db1", output))


@pytest.mark.parametrize(
    ("arguments", "said"),
    [
        (([], [], [], []), "set at least one"),
        ((["a"], ["a"], [], []), "both present and absent"),
        (([], ["a"], ["a"], []), "both held and absent"),
        (([], [], ["a"], ["a"]), "both held and released"),
        ((["a b"], [], [], []), "'a b' is not the name of a package"),
        ((["--force"], [], [], []), "is not the name of a package"),
        ((["libstdc++6", "g++", "x", "lib*"], [], [], []), "'lib\\*' is not the name of a package"),
    ],
)
def test_invalid_requests(arguments: Any, said: str) -> None:
    """An invalid request is refused before the host is contacted."""
    with pytest.raises(UsageError, match=said):
        check_request(*arguments)


def test_packages_to_hold() -> None:
    """Only an installed package, or one that will be installed, can be held."""
    now = PackageState({"a": InstalledPackage("1"), "b": InstalledPackage("2")}, frozenset({"a"}))
    assert packages_to_hold(check_request([], [], ["a", "b"], []), now) == ("b",)
    assert packages_to_hold(check_request(["c"], [], ["c"], []), now) == ("c",)
    with pytest.raises(UsageError, match="held: c is not installed"):
        packages_to_hold(check_request([], [], ["c"], []), now)
    assert installed_versions(check_request(["a", "c"], [], ["b"], []), now) == {"a": "1", "b": "2"}


def test_names_are_arguments() -> None:
    """The name of a package is never a part of the script."""
    todo = PackageTransaction(install=("g++",), remove=("socat",), no_start=True)
    for made in (
        apt.query_command(["g++"]),
        apt.transaction_command(todo, 5),
        apt.simulation_command(todo),
        dnf.transaction_command(todo, 5),
        dnf.query_command(["g++"]),
    ):
        assert made is not None
        assert "g++" in made.argv
        assert "g++" not in made.argv[2]
    assert apt.transaction_command(todo, 5).argv[-2:] == ("g++", "socat-")


def test_a_library_of_another_architecture_does_not_count(tmp_path: Path) -> None:
    """Programs of the host cannot load it. A program of another architecture counts, because it can be installed only once.

    Source: https://github.com/saltstack/salt/issues/50099
    """
    entry = "Package: {}\nStatus: install ok installed\nVersion: 1\nArchitecture: {}\nMulti-Arch: {}\n\n"
    own = read("dpkg", "--print-architecture").strip()
    installed = [("liba", own, "same"), ("libb", "m68k", "same"), ("tool", "m68k", "foreign"), ("data", "all", "no")]
    (tmp_path / "status").write_text("".join(entry.format(*package) for package in installed))
    text = read("env", f"DPKG_ADMINDIR={tmp_path}", *apt.query_command([name for name, *_ in installed]).argv)
    assert set(apt.parse_query(text).packages) == {"liba", "tool", "data"}


def test_unmet_dependencies_stop_a_dry_run() -> None:
    """apt installs nothing while another package is broken. The dry run must not promise the installation.

    Source: https://github.com/pulibrary/princeton_ansible/issues/3269
    """
    text = "stale no\nsimulation\nThe following packages have unmet dependencies:\n app : Depends: gone but it is not installable\n"
    (blocker,) = apt.parse_simulation(text).blockers
    assert "app : Depends: gone but it is not installable." in blocker
