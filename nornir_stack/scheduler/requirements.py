"""What an inventory needs so that its jobs can work unattended. Each problem names the next step."""

from importlib.util import find_spec
from typing import Any

from nornir.core.inventory import Host, Inventory

from nornir_stack.inventory.declared_secrets import environment_secrets
from nornir_stack.inventory.schedule_settings import ScheduleData
from nornir_stack.notifications.mail_and_chat import NO_APPRISE, NO_SENDMAIL, find_sendmail
from nornir_stack.selection.selectors import has_shell, role
from nornir_stack.settings import data_layers, merge_data
from nornir_stack.text import shorten_list


def secret_problems(inventory: Inventory) -> list[str]:
    """Name the secrets that only the operator's shell has. The first backup would fail, and perhaps also its message."""
    problems = []
    for secret in environment_secrets(inventory):
        problems.append(f"{secret.where}: jobs do not have your environment, so they cannot read {secret.reference}.")
    return [*problems, "Use file:PATH or cmd:COMMAND for these secrets."] if problems else []


def receiver_problems(settings: ScheduleData) -> list[str]:
    """Say that messages would not arrive, although the operator has not chosen that. A ping has no text, and covers one job."""
    problems = []
    if settings.mail_to is None and not settings.notify:
        problems.append(
            "The messages of the jobs have no receiver. Set schedule.mail_to or schedule.notify in defaults.yaml."
            " If the journal or the mail of cron is enough for you, set 'mail_to: []'."
        )
    if settings.mail_to and not find_sendmail():
        problems.append(NO_SENDMAIL)
    if settings.notify and not find_spec("apprise"):
        problems.append(NO_APPRISE)
    return problems


def archive_place_problems(inventory: Inventory) -> list[str]:
    """Say that the nightly archives would stay on their own hosts, although the operator has not chosen that."""
    hosts = [name for name, host in inventory.hosts.items() if has_shell(host) and _lacks_storage_host(host)]
    if not hosts:
        return []
    return [
        (
            f"The archive of {shorten_list(hosts)} stays on the host that made it, and is lost with it. Name another host as"
            " maintenance.archive.storage_host. If you have no other host, name the host itself."
        )
    ]


def archive_secret_problems(inventory: Inventory) -> list[str]:
    """Say that the nightly job would refuse to send archives, because no secret encrypts them."""
    if any(_declared(inventory.hosts[name], "openstack").get("secret") for name in role("controller").resolve(inventory)):
        return []
    hosts = []
    for name, host in inventory.hosts.items():
        archive = _declared(host, "maintenance").get("archive") or {}
        if has_shell(host) and archive.get("storage_host") not in {None, name} and not archive.get("secret"):
            hosts.append(name)
    if not hosts:
        return []
    return [
        f"No secret encrypts the archive of {shorten_list(hosts)}, so it cannot leave its host. Set maintenance.archive.secret."
    ]


def _lacks_storage_host(host: Host) -> bool:
    archive = _declared(host, "maintenance").get("archive")
    return archive is not None and not archive.get("storage_host")


def _declared(host: Host, key: str) -> Any:
    settings: Any = {}
    for layer in reversed(list(data_layers(host))):
        settings = merge_data(settings, layer.get(key, {}))
    return settings or {}
