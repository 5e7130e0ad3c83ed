"""Install Alertmanager, which sends alerts to people."""

import re
from dataclasses import replace
from pathlib import Path

from nornir.core.task import Task

from nornir_stack import Node, RefusedError, Result, Secret, UsageError, find_text, settings_of
from nornir_stack.tasks.monitoring.exporters import Program, install_program, is_run_by_others
from nornir_stack.tasks.monitoring.server.login import WEB_CONFIG, WEB_FLAG
from nornir_stack.tasks.monitoring.settings import ALERTMANAGER_PORT, Monitoring
from nornir_stack.tasks.system.door import render_own_file
from nornir_stack.text import format_yaml

CONFIG = "/etc/prometheus/alertmanager.yml"
# A single Alertmanager needs no port for others. With this port it refuses to start on a host that only has public addresses.
# Its page can silence alerts, and shows the webhook in release 0.25. So only its own host reaches it, and with a login.
ALERTMANAGER = Program(
    "prometheus-alertmanager",
    ALERTMANAGER_PORT,
    f"--cluster.listen-address= --web.listen-address=127.0.0.1:{ALERTMANAGER_PORT}",
)
_URL = re.compile(r"https?://([^\x00-\x20\x7f%]|%[0-9A-Fa-f]{2})+")  # what Alertmanager parses
_TEMPLATE = Path(__file__).with_name("templates") / "alertmanager.yml.j2"


def alertmanager(task: Task) -> Result[bool]:
    """Install Alertmanager with the receivers of the inventory. Return False if others run one. That stays as it is.

    Raises:
        RefusedError: Others run Alertmanager, so the receivers of the inventory would get nothing.
    """
    node = Node(task)
    mine = settings_of(task.host, Monitoring)
    program = ALERTMANAGER
    if find_text(node, WEB_CONFIG) is not None:  # only then does Prometheus send the password with its alerts
        program = replace(program, arguments=f"{program.arguments} {WEB_FLAG}={WEB_CONFIG}")
    is_ours = install_program(task, program, clients=(), files={CONFIG: render_config(mine, host=node.name)})
    if not is_ours and (mine.email or mine.webhook):
        raise RefusedError(
            f"{node.name}: others set up Alertmanager, so the receivers of the inventory would get no alerts. Add them to the "
            "configuration of Alertmanager, and remove monitoring.email and monitoring.webhook."
        )
    return node.result(is_ours)


def check_receivers(task: Task) -> None:
    """Check that somebody would get the alerts.

    Raises:
        RefusedError: The inventory does not name a receiver, and no Alertmanager of others runs here.
    """
    node = Node(task)
    mine = settings_of(task.host, Monitoring)
    if mine.email is None and not mine.webhook and not is_run_by_others(node, ALERTMANAGER):
        raise RefusedError(
            f"{node.name}: the alerts have no receiver. Set monitoring.email or monitoring.webhook. If the page of Prometheus is"
            " enough for you, set 'email: []'."
        )


def render_config(mine: Monitoring, *, host: str) -> str:
    """Return the text of alertmanager.yml. `host` is the sender of mails.

    Raises:
        UsageError: The webhook is not a URL. Alertmanager would not start.
    """
    if mine.webhook and not _URL.fullmatch(mine.webhook.reveal()):
        raise UsageError(
            f"{host}: monitoring.webhook is not a valid http:// or https:// URL. Write a space as %20 and a % as %25."
        )
    webhook = Secret(literal=format_yaml(mine.webhook.reveal())) if mine.webhook else None
    return render_own_file(_TEMPLATE, {"mine": mine, "webhook": webhook, "host": host})
