"""NFS exports."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest
from hypothesis import assume, given

from nornir_stack.chains.chain import Chain
from nornir_stack.connections.plugins import register_connections
from nornir_stack.execution.chain_parts import Stage
from nornir_stack.selection.selectors import hosts
from nornir_stack.tasks.storage.nfs import nfs_exports, render_exports
from nornir_stack.tasks.storage.settings import Client, Export, Options, Storage
from nornir_stack.validation import validate
from tests.unit.fleets import fleet
from tests.unit.readers import accepted, read

if TYPE_CHECKING:
    from pathlib import Path


def test_render_exports() -> None:
    """Each directory has one line with the options of each client."""
    text = render_exports({"/srv/images": Export(clients=("10.0.0.0/24", "vm1"), options="rw")})
    assert text.splitlines()[1] == "/srv/images 10.0.0.0/24(rw) vm1(rw)"


def test_an_export_without_clients_is_refused() -> None:
    """exports(5) would open it to all hosts."""
    _, problems = validate(Storage, {"nfs_exports": {"/srv/images": {"clients": []}}})
    assert ["all hosts could read it" in problem.text for problem in problems] == [True]


def test_a_client_without_an_address_is_refused(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """`exportfs` would leave out the client and report success. Nothing was changed yet."""
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    register_connections()
    exports = {str(tmp_path): {"clients": ["10.0.0.0/24", "*.example.net", "@hosts", "vm1.invalid"]}}
    report = Chain("exports", Stage("exports", [nfs_exports], hosts("one"))).run(
        fleet({"storage": ["one"]}, {"one": {"connection": "local", "storage": {"nfs_exports": exports}}})
    )
    assert report.changed == ()
    assert "one cannot resolve vm1.invalid" in " ".join(report.stage("exports").problems)


_READ_EXPORTS = """
mount --bind "$1" /etc/exports
[ ! -d /etc/exports.d ] || mount -t tmpfs none /etc/exports.d
mount -t tmpfs none /var/lib/nfs
touch /var/lib/nfs/etab /var/lib/nfs/rmtab
exportfs -ra
cat /var/lib/nfs/etab
"""


@pytest.mark.heavy
@given(client=accepted(Client), options=accepted(Options))
def test_exportfs_reads_clients_and_options(tmp_path_factory: pytest.TempPathFactory, client: str, options: str) -> None:
    """One word that `exportfs` does not know ends all exports of the file. A plain name needs an entry in the DNS."""
    assume(set("*?@:/") & set(client) or not client.strip("0123456789."))
    path = tmp_path_factory.getbasetemp() / "exports"
    path.write_text(render_exports({"/srv": Export(clients=(client,), options=options)}))
    (line,) = [
        line
        for line in read("unshare", "-m", "sh", "-ec", _READ_EXPORTS, "sh", str(path)).splitlines()
        if line.startswith("/srv\t")
    ]
    assert line.partition("\t")[2].partition("(")[0] == client
