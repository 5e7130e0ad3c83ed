from __future__ import annotations

import re
from typing import TYPE_CHECKING

import pytest

from nornir_stack.tasks.system.software.automatic_updates import dnf_excludes, needrestart_rules, unattended_upgrades_blacklist
from tests.unit.readers import read

if TYPE_CHECKING:
    from pathlib import Path


def test_apt_and_needrestart() -> None:
    """Names are regular expressions there, so special characters are escaped."""
    assert '    "galera-4";\n    "lib\\.x";\n' in unattended_upgrades_blacklist(["galera-4", "lib.x"])
    assert "{qr(^mariadb(@.*)?\\.service$)} = 0;" in needrestart_rules(["mariadb"])


def test_dnf_excludes() -> None:
    """Our packages come after the existing ones. A second run changes nothing."""
    once = dnf_excludes("kernel*, mariadb*", ("mariadb", "galera"))
    assert once == "kernel* mariadb* galera*"
    assert dnf_excludes(once, ("mariadb", "galera")) == once


@pytest.mark.parametrize("unit", ["mariadb", "mariadb@db1", "a.b+c", "my_unit-2"])
def test_needrestart_reads_the_units(unit: str) -> None:
    """In Perl, `@db1` is a variable. needrestart would stop with an error, and restart nothing after an upgrade."""
    script = "use strict; our %nrconf;\n" + needrestart_rules([unit])
    script += "my ($rule) = keys %{$nrconf{override_rc}}; print join ' ', map { /$rule/ ? 1 : 0 } @ARGV;"
    assert read("perl", "-", f"{unit}.service", f"{unit}@x.service", f"x{unit}.service", stdin=script) == "1 1 0"


@pytest.mark.parametrize("name", ["libstdc++6", "mariadb", "lib.x", "a_b@c"])
def test_apt_reads_the_excluded_packages(name: str, tmp_path: Path) -> None:
    """unattended-upgrades gets the regular expressions from apt."""
    path = tmp_path / "apt.conf"
    path.write_text(unattended_upgrades_blacklist([name]))
    (pattern,) = re.findall(
        r'^Unattended-Upgrade::Package-Blacklist:: "(.*)";$', read("apt-config", "dump", "-c", str(path)), re.MULTILINE
    )
    assert re.fullmatch(pattern, name)
