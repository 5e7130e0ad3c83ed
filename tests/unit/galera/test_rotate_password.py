"""Two passwords for one user, as mysql.global_priv stores them."""

import pytest

from nornir_stack.errors import RefusedError
from nornir_stack.tasks.galera.rotate_password import target_hashes

NATIVE = "mysql_native_password"
OLD = {"plugin": NATIVE, "authentication_string": "*OLD"}
BOTH = {"plugin": NATIVE, "authentication_string": "*NEW", "auth_or": [{}, OLD]}


@pytest.mark.parametrize(
    ("row", "finish", "expected"),
    [
        (OLD, False, ["*NEW", "*OLD"]),
        (BOTH, False, []),
        (BOTH, True, ["*NEW"]),
        ({"plugin": NATIVE, "authentication_string": "*NEW"}, True, []),
        ({"plugin": NATIVE, "authentication_string": "*NEW"}, False, []),
    ],
)
def test_the_ways_to_log_in(row: dict[str, object], expected: list[str], *, finish: bool) -> None:
    """Both passwords work until the old one is dropped. A second run changes nothing."""
    assert target_hashes(row, "*NEW", "app@%", drop_old_password=finish) == expected


def test_refusals() -> None:
    """The old password cannot be dropped before the new one is set. Users with another login plugin are refused."""
    with pytest.raises(RefusedError, match="without drop_old_password"):
        target_hashes(OLD, "*NEW", "app@%", drop_old_password=True)
    with pytest.raises(RefusedError, match="ed25519"):
        target_hashes({"plugin": "ed25519", "authentication_string": "x"}, "*NEW", "app@%", drop_old_password=False)
