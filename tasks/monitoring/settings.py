"""Settings of Prometheus and Alertmanager: the key `monitoring` of hosts with the role `monitoring`."""

from dataclasses import dataclass
from typing import Annotated, ClassVar

from nornir_stack import Secret, role
from nornir_stack.settings import matching

MONITORING = role("monitoring")
EmailAddress = Annotated[str, matching(r"[\w.+-]+@[\w.-]+", "an email address")]
Server = Annotated[str, matching(r"[\w.-]+:\d{1,5}", "a server and its port, such as mail.example.org:25")]
NODE_PORT = 9100
MYSQLD_PORT = 9104
PROMETHEUS_PORT = 9090
ALERTMANAGER_PORT = 9093
FOLDER = "/etc/prometheus/nornir-stack"


@dataclass(frozen=True, kw_only=True)
class Monitoring:
    """Who receives alerts, and who may read Prometheus.

    Attributes:
        email: Addresses that get a mail for each alert. Without a webhook it is required, and `[]` sends no mail.
        mail_server: The server that takes these mails without a login.
        webhook: A URL that gets each alert as JSON. It often has a token, so it is a secret.
        login: Prometheus asks for a password, and uses HTTPS. It does by default, but one that also serves others needs your decision.
    """

    key: ClassVar[str] = "monitoring"

    email: tuple[EmailAddress, ...] | None = None
    mail_server: Server = "localhost:25"
    webhook: Secret | None = None
    login: bool | None = None
