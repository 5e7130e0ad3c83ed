"""How outputs in the pages are compared with what a run printed."""

import pytest

from tests.integration.shown_output import unprinted_lines

PRINTED = """Changed
  db1 start/join db2, join: write /var/lib/mysql/51a2b752-ec4b-11f1-b3f3-a3c07af5479c

galera.recover: 14 changed on 3 hosts in 1 min 05 s
"""


@pytest.mark.parametrize(
    ("block", "missing"),
    [
        ("Changed\n\ngalera.recover: 9 changed on 3 hosts in 58.1 s", []),
        ("  db1 start/join db2, join: write\n  /var/lib/mysql/00000000-ec4b-11f1-b3f3-a3c07af5479c", []),
        ("galera.recover: 14 changed on 3 hosts\nChanged", ["Changed"]),
        ("galera.recover: 14 changed on 3 nodes", ["galera.recover: 14 changed on 3 nodes"]),
    ],
    ids=["other figures", "wrapped", "another order", "other words"],
)
def test_unprinted_lines(block: str, missing: list[str]) -> None:
    """Figures, IDs and line breaks may differ. Words and their order may not."""
    assert unprinted_lines(block, PRINTED) == missing
