"""Scripts that could overwrite what a cloud cannot get back, in a real shell."""

from __future__ import annotations

from typing import TYPE_CHECKING

from nornir_stack.tasks.openstack.packstack import run
from nornir_stack.tasks.openstack.service_setup import first_start
from tests.unit.script_shell import Shell

if TYPE_CHECKING:
    from pathlib import Path


def test_the_authority_of_octavia_is_never_replaced(tmp_path: Path) -> None:
    """Running amphorae trust only this one."""
    shell = Shell(tmp_path, "chown")
    shell.replace("openssl", "touch ca.key ca.crt client.key client.csr client.crt")
    shell.write({"certificates/ca.key": "old", "passphrase": "secret\n"})
    assert shell.run(f"exec <passphrase\n{first_start._CREATE_CERTIFICATES}", "/certificates").returncode == 1
    assert shell.calls("chown") != []
    assert shell.read("certificates") == {"ca.key": "old"}


def test_packstack_overwrites_only_a_copy_of_the_answers(tmp_path: Path) -> None:
    """The status has its exit code."""
    shell = Shell(tmp_path)
    shell.replace("packstack", 'echo guessed >"${1#--answer-file=}"; exit 3')
    shell.write({"answers": "declared"})
    shell.run(run._RUN, "/run", "/answers", "packstack", "checksum")
    assert (tmp_path / "answers").read_text() == "declared"
    assert shell.read("run") == {"answers.txt": "guessed\n", "output": "", "status": "format 1\n3 checksum\n"}
