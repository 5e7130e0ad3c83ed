"""Alertmanager's configuration, as Alertmanager reads it."""

from __future__ import annotations

import queue
import socket
import subprocess
from email import message_from_bytes, policy
from typing import TYPE_CHECKING, Any
from urllib.parse import quote

import pytest
from aiosmtpd.controller import Controller
from hypothesis import given
from hypothesis import strategies as st
from ruamel.yaml import YAML

from nornir_stack.errors import UsageError
from nornir_stack.secret import Secret
from nornir_stack.tasks.monitoring.alertmanager import render_config
from nornir_stack.tasks.monitoring.settings import EmailAddress, Monitoring, Server
from tests.unit.readers import accepted, read

if TYPE_CHECKING:
    from collections.abc import Iterator
    from email.message import EmailMessage
    from pathlib import Path

SAFE = ":/?#[]@!$&'()*+,;=\"\\{}<>|^`"  # stay as they are, also those that a URL should not have


@pytest.mark.heavy
@given(email=st.lists(accepted(EmailAddress), max_size=2), server=accepted(Server), token=st.text())
def test_alertmanager_reads_the_receivers(
    tmp_path_factory: pytest.TempPathFactory, email: list[str], server: str, token: str
) -> None:
    """amtool accepts the file, and the receivers are those of the inventory."""
    url = f"https://chat.example.org/{quote(token, safe=SAFE)}"
    text = render_config(Monitoring(email=tuple(email), mail_server=server, webhook=Secret(literal=url)), host="mon1")
    path = tmp_path_factory.getbasetemp() / "alertmanager.yml"
    path.write_text(text)
    read("amtool", "check-config", str(path))
    (found,) = YAML(typ="safe", pure=True).load(text)["receivers"]
    assert [(one["to"], one["smarthost"]) for one in found.get("email_configs", [])] == [(address, server) for address in email]
    assert found["webhook_configs"][0]["url"] == url


@pytest.mark.parametrize(
    "url", ["chat.example.org/t0ken", "https://chat.example.org/t0ken%", "https://chat.example.org/t0ken 2"]
)
def test_a_webhook_is_a_url(url: str) -> None:
    """Alertmanager would not start. The error does not show the secret."""
    with pytest.raises(UsageError, match="webhook is not a valid http") as error:
        render_config(Monitoring(webhook=Secret(literal=url)), host="mon1")
    assert "t0ken" not in str(error.value)


def free_port() -> int:
    """Return a port of the loopback interface that is not in use."""
    with socket.create_server(("127.0.0.1", 0)) as server:
        return int(server.getsockname()[1])


@pytest.fixture
def alertmanager(tmp_path: Path) -> Iterator[tuple[str, queue.Queue[EmailMessage]]]:
    """Start Alertmanager and a mail server. Return the URL of Alertmanager, and the mails."""
    mails: queue.Queue[EmailMessage] = queue.Queue()

    class Inbox:
        async def handle_DATA(self, _server: object, _session: object, envelope: Any) -> str:  # noqa: N802  aiosmtpd's name
            mails.put(message_from_bytes(envelope.content, policy=policy.default))
            return "250 OK"

    server = Controller(Inbox(), hostname="127.0.0.1", port=free_port(), ready_timeout=60)
    server.start()
    text = render_config(Monitoring(email=("ops@example.org",), mail_server=f"127.0.0.1:{server.port}"), host="mon1")
    (tmp_path / "config.yml").write_text(text.replace(": 30s", ": 1s").replace(": 5m", ": 1s"))
    address = f"127.0.0.1:{free_port()}"
    options = ["--config.file=config.yml", "--storage.path=.", "--cluster.listen-address=", f"--web.listen-address={address}"]
    with subprocess.Popen(["prometheus-alertmanager", *options], cwd=tmp_path, stderr=subprocess.PIPE, text=True) as process:
        try:
            assert any("Listening on" in line for line in process.stderr or ())
            yield f"http://{address}", mails
        finally:
            process.kill()
            server.stop()


@pytest.mark.heavy
def test_a_mail_says_what_is_wrong_and_what_helps(alertmanager: tuple[str, queue.Queue[EmailMessage]]) -> None:
    """The subject is the problem. The text has what still works, and the command. A second mail says that it is solved."""
    url, mails = alertmanager
    alert = ["amtool", f"--alertmanager.url={url}", "alert", "add", "alertname=GaleraMemberDown", "cluster=demo", "host=db2"]
    alert += [
        "--start=2020-01-02T03:00:00Z",
        '--annotation=summary="db2: MariaDB does not answer."',
        '--annotation=description="2 of 3 members serve clients."',
        '--annotation=command="nornir-stack run galera.recover"',
    ]
    read(*alert)
    mail = mails.get(timeout=60)
    assert (mail["To"], mail["Subject"]) == ("ops@example.org", "db2: MariaDB does not answer.")
    assert [part.get_content().strip().splitlines() for part in mail.iter_parts()] == [
        [
            "db2: MariaDB does not answer. 2 of 3 members serve clients.",
            "  nornir-stack run galera.recover",
            "Since 2020-01-02 03:00 UTC (GaleraMemberDown)",
        ]
    ]
    read(*alert, "--end=2020-01-02T03:10:00Z")
    mail = mails.get(timeout=60)
    assert mail["Subject"] == "Solved: db2: MariaDB does not answer."
    assert "galera.recover" not in mail.as_string()
