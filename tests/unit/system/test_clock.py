import pytest

from nornir_stack.tasks.system.clock import parse_time_service


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("service the host\n", ("the host", True)),
        ("service chrony\nsynchronized yes\nleap Normal\n", ("chrony", True)),
        ("service chrony\nsynchronized yes\nleap Not synchronised\n", ("chrony", False)),
        ("service systemd-timesyncd\nsynchronized no\n", ("systemd-timesyncd", False)),
        ("service systemd-timesyncd\nsynchronized yes\n", ("systemd-timesyncd", True)),
        ("synchronized yes\n", ("", False)),
    ],
)
def test_parse_time_service(text: str, expected: tuple[str, bool]) -> None:
    """The report of chrony comes before that of the kernel. Without a service the clock is not synchronized."""
    assert parse_time_service(text) == expected
