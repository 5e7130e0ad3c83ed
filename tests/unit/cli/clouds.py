"""The inventory of `init --cloud` for tests that have no machine."""

from __future__ import annotations

from typing import TYPE_CHECKING
from unittest.mock import patch

from nornir_stack import ConnectError
from nornir_stack.cli.main import main

if TYPE_CHECKING:
    from pathlib import Path


def init_cloud(folder: Path, *options: str) -> None:
    """Write the cloud `shop` on 198.51.100.7. No packet is sent there."""
    with patch("nornir_stack.cli.init.questions.read_machine", side_effect=ConnectError("No route to host")):
        assert main(["init", str(folder), "--cloud", "--name", "shop", "--address", "198.51.100.7", *options]) == 0
