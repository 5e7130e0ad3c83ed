"""scripts/release: the quick parts. The script itself builds and installs the release."""

from __future__ import annotations

import importlib

import pytest

from tests import ROOT

release = importlib.import_module("scripts.release")  # mypy checks it as a program, not as a module

CHANGELOG = """\
# Changelog

## [Unreleased]

- new

## [0.2.0] - 2027-01-31

### Fixed

- [a link](https://example.org)

## [0.1.0] - 2026-12-31

- first

[0.1.0]: https://example.org/0.1.0
"""


@pytest.mark.parametrize(
    ("version", "notes", "section"),
    [
        ("0.2.0", "### Fixed\n\n- [a link](https://example.org)\n", "0.2.0"),
        ("0.1.0", "- first\n", "0.1.0"),
        ("0.3.0", "- new\n", "Unreleased"),
    ],
)
def test_the_notes_are_the_section_of_the_version(version: str, notes: str, section: str) -> None:
    """Before the version has a section, the notes are what is unreleased."""
    assert release.read_notes(CHANGELOG, version) == (notes, section)


def test_the_next_release_has_notes() -> None:
    """The real changelog has changes for the version in setup.cfg."""
    version = release.read_version((ROOT / "setup.cfg").read_text())
    assert "\n- " in release.read_notes((ROOT / "CHANGELOG.md").read_text(), version)[0]


def test_each_extra_has_a_lock_file() -> None:
    """Users do not install the packages for tests."""
    assert release.read_extras("[options.extras_require]\ntest =\n  pytest\nopenstack =\n  openstacksdk\nlibvirt =\n") == [
        "libvirt",
        "openstack",
    ]
