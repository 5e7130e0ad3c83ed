"""The scripts of the private server, with the real clients of MariaDB."""

from __future__ import annotations

import os
import subprocess
from typing import TYPE_CHECKING

import pytest

from tests import ROOT
from tests.unit.connections.test_mysql import Server
from tests.unit.readers import needs

if TYPE_CHECKING:
    from pathlib import Path

pytestmark = [needs("mariadbd", "mariadb", "mariadb-admin"), pytest.mark.slow]
# The server runs as the user of the test, with the options of no installation.
SCRIPT = """
chown() { :; }
runuser() { server=$4; shift 4; exec "$server" --no-defaults --user=root "$@"; }
sleep() { [ "$try" -lt 150 ] || try=3000; command sleep "$@"; }
run=$1 stage=$1
""" + (ROOT / "tasks/galera/backups/private_server.sh").read_text()


def test_options_of_other_clients(tmp_path_factory: pytest.TempPathFactory) -> None:
    """The server starts and stops although [client] has an option that mariadb-admin rejects."""
    folder: Path = tmp_path_factory.mktemp("stage")
    Server(folder)
    (folder / ".my.cnf").write_text("[client]\nmax_allowed_packet=256M\n")
    words = ["sh", "-c", SCRIPT + 'start_server && stop_server || { kill "$pid"; exit 1; }', "sh", str(folder)]
    assert subprocess.run(words, env={**os.environ, "HOME": str(folder)}, check=False).returncode == 0
