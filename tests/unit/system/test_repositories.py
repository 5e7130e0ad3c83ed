from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING, Any

import pytest
from hypothesis import given
from pydantic import TypeAdapter

from nornir_stack.chains.chain import Chain
from nornir_stack.connections.plugins import register_connections
from nornir_stack.execution.chain_parts import BoundTask, Stage, bind
from nornir_stack.selection.selectors import hosts
from nornir_stack.settings import Url
from nornir_stack.tasks.system.distributions import DEBIAN
from nornir_stack.tasks.system.software import repositories
from nornir_stack.tasks.system.software.repositories import (
    pin_packages,
    render_proxy_file,
    render_repo_file,
    render_sources_file,
    repository,
    with_mirror,
    with_mirror_in_repo,
)
from tests.unit.fleets import fleet
from tests.unit.readers import accepted, read

if TYPE_CHECKING:
    from pathlib import Path


def test_repository_files() -> None:
    """The files of apt and dnf have the key of the repository."""
    assert render_sources_file("http://m/deb", "bookworm", ["main", "extra"], "/k.asc").splitlines()[1:] == [
        "Types: deb",
        "URIs: http://m/deb",
        "Suites: bookworm",
        "Components: main extra",
        "Signed-By: /k.asc",
    ]
    assert "Components" not in render_sources_file("http://m/deb", "./", ["main"], "/k.asc")
    assert "gpgcheck=1\ngpgkey=file:///k.asc\npriority=10\n" in render_repo_file("x", "http://m/rpm", "/k.asc", preferred=True)


def test_a_repository_and_a_pin_of_one_label(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """A repository and a pin have different files. So the end of `preferred` does not remove the pin."""
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    monkeypatch.setattr(repositories, "get_family", lambda _: DEBIAN)
    register_connections()
    mine: dict[str, Any] = {"label": "x", "uri": "http://m/deb", "suite": "bookworm", "key": str(tmp_path)}
    tasks = [
        BoundTask(pin_packages, {"label": "x", "packages": ["app"], "to": "version 1*"}),
        bind(repository, **mine, preferred=True),
        bind(repository, **mine),
    ]
    with fleet({"node": ["n1"]}, {"n1": {"connection": "local"}}) as nr:
        report = Chain("trial", Stage("one", tasks, hosts("n1"))).run(nr, dry_run=True)
    assert [effect.partition(": ")[2] for effect in report.changed] == [
        "write /etc/apt/preferences.d/x.pref",
        "write /etc/apt/preferences.d/x.repository.pref",
        "write /etc/apt/sources.list.d/x.sources",
        "remove /etc/apt/preferences.d/x.repository.pref",
    ]


def test_with_mirror() -> None:
    """Only whole addresses are replaced. In a .repo file the mirror list is commented out."""
    to = {"http://deb.debian.org/debian": "http://m/d/"}
    assert with_mirror("deb http://deb.debian.org/debian bookworm main", to) == "deb http://m/d bookworm main"
    assert with_mirror("URIs: http://deb.debian.org/debian/", to) == "URIs: http://m/d/"
    assert with_mirror("http://deb.debian.org/debian", to) == "http://m/d"  # /etc/apt/mirrors/debian.list of a cloud image
    other = "URIs: http://deb.debian.org/debian-security"
    assert with_mirror(other, to) == other
    lines = ["[base]", "mirrorlist=https://mirrors/x", "#baseurl=http://dl.rocky/$r/os", "[more]", "mirrorlist=https://y"]
    once = with_mirror_in_repo(lines, {"http://dl.rocky": "http://m/rocky"})
    assert once == ["[base]", "#mirrorlist=https://mirrors/x", "baseurl=http://m/rocky/$r/os", *lines[3:]]
    assert with_mirror_in_repo(once, {"http://dl.rocky": "http://m/rocky"}) == once


@given(uri=accepted(Url))
def test_apt_reads_the_proxy(tmp_path_factory: pytest.TempPathFactory, uri: str) -> None:
    """A quote in the URL could end the value, and bring in another option."""
    path = tmp_path_factory.getbasetemp() / "proxy.conf"
    path.write_text(render_proxy_file(uri))
    lines = [line for line in read("apt-config", "dump", "-c", str(path)).splitlines() if "::Proxy " in line]
    assert lines == [f'Acquire::http::Proxy "{uri}";', f'Acquire::https::Proxy "{uri}";']


@pytest.mark.parametrize(
    ("uri", "suite"),
    [
        ("http://m:3142/deb.debian.org/debian/", "bookworm-backports"),
        ("https://m/a%20b/~ops/x+y;z=1/?q=[1]&r=(2)!*,/", "./"),
        ("http://[fd00::5]/deb/", "stable/updates"),
    ],
)
def test_apt_reads_the_repository(uri: str, suite: str, tmp_path: Path) -> None:
    """Apt prints the repository as it reads our file."""
    TypeAdapter(Url).validate_python(uri)
    (tmp_path / "x.sources").write_text(render_sources_file(uri, suite, ["main"], "/k.asc"))
    options = ["-o", f"Dir::Etc::SourceParts={tmp_path}", "-o", "Dir::Etc::SourceList=/dev/null"]
    found = read("apt-get", "indextargets", "--no-release-info", *options, "--format", "$(REPO_URI) $(RELEASE)")
    assert set(found.splitlines()) == {f"{uri} {suite}"}


@pytest.mark.parametrize(("other", "refused"), [("vendor.sources", True), ("x.sources", False)])
def test_a_repository_must_not_stop_apt(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, other: str, *, refused: bool) -> None:
    """apt reads no source if another file has the repository with another key. Our own file can get a new key.

    Source: https://github.com/gantsign/ansible-role-visual-studio-code/issues/263
    """
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    family = replace(DEBIAN, paths={**DEBIAN.paths, "repositories": str(tmp_path)})
    monkeypatch.setattr(repositories, "get_family", lambda _: family)
    (tmp_path / other).write_text(render_sources_file("http://m/deb/", "bookworm", ["main"], "/old.asc"))
    register_connections()
    add = bind(repository, label="x", uri="http://m/deb", suite="bookworm", key=str(tmp_path))
    with fleet({"node": ["n1"]}, {"n1": {"connection": "local"}}) as nr:
        report = Chain("trial", Stage("one", [add], hosts("n1"))).run(nr, dry_run=True)
    assert (f"Remove the repository from {tmp_path / other}," in report.stage("one").host("n1").error) == refused
    assert bool(report.changed) != refused


def test_each_address_of_a_line_is_replaced() -> None:
    """`URIs` can have several addresses, sources.list(5).

    Source: https://github.com/vegardit/fast-apt-mirror.sh/issues/5
    """
    to = {"http://a/deb": "http://m/a", "http://b/deb": "http://m/b"}
    assert with_mirror("URIs: http://a/deb  http://b/deb/x", to) == "URIs: http://m/a  http://m/b/x"


@pytest.mark.parametrize(
    ("package", "pin", "priority", "refused"),
    [
        ("a app*", "version 2", 1001, True),
        ("app", "version 1", 1001, False),
        ("app", "version 2", 900, False),
        ("other", "version 2", 1001, False),
    ],
)
def test_another_pin_must_not_win(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, *, package: str, pin: str, priority: int, refused: bool
) -> None:
    """With two forced versions, apt would install the higher one.

    Source: https://github.com/puppetlabs/puppetlabs-apt/issues/199
    """
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    monkeypatch.setattr(repositories, "get_family", lambda _: DEBIAN)
    monkeypatch.setattr(repositories, "_LIST_PINS", repositories._LIST_PINS.replace("/etc/apt", str(tmp_path)))
    (tmp_path / "preferences").write_text(f"Package: {package}\nPin: {pin}\nPin-Priority: {priority}\n")
    register_connections()
    add = BoundTask(pin_packages, {"label": "x", "packages": ["app"], "to": "version 1"})
    with fleet({"node": ["n1"]}, {"n1": {"connection": "local"}}) as nr:
        report = Chain("trial", Stage("one", [add], hosts("n1"))).run(nr, dry_run=True)
    assert ("preferences pins the same package" in report.stage("one").host("n1").error) == refused
