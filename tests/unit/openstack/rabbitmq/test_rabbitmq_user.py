"""The check of RabbitMQ's user, with a stand-in for rabbitmqctl."""

from __future__ import annotations

import subprocess
from typing import TYPE_CHECKING

import pytest

from nornir_stack.tasks.openstack.rabbitmq import user as rabbitmq

if TYPE_CHECKING:
    from pathlib import Path


@pytest.mark.parametrize(
    ("word", "given", "right"),
    [
        ("the-word", "/\\t.*\\t.*\\t.*", True),
        ("another", "/\\t.*\\t.*\\t.*", False),
        ("the-word", "", False),
        ("the-word", "/\\t^x\\t.*\\t.*", False),
    ],
)
@pytest.mark.parametrize("has_guest", [False, True])
def test_permissions_of_the_rabbitmq_user(word: str, given: str, right: bool, has_guest: bool, tmp_path: Path) -> None:
    """After an interrupted run the user may have its password, but no permissions yet. Or guest can still log in."""
    rabbitmqctl = f"""#!/bin/sh
case $* in "authenticate_user openstack") read -r word; [ "$word" = the-word ];;
"authenticate_user guest") {"true" if has_guest else "false"};;
*list_user_permissions*) printf '{given}\\n';; esac
"""
    (tmp_path / "rabbitmqctl").write_text(rabbitmqctl)
    (tmp_path / "rabbitmqctl").chmod(0o755)
    env = {"PATH": f"{tmp_path}:/usr/bin:/bin"}
    done = subprocess.run(["/bin/sh", "-c", rabbitmq._CHECK_USER], env=env, input=f"{word}\n", text=True, check=False)
    assert (done.returncode == 0) is (right and not has_guest)
