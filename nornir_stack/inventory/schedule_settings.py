"""Settings of the scheduled jobs: the key `schedule` of defaults.yaml."""

from dataclasses import dataclass, field
from typing import Annotated

from nornir.core.inventory import Inventory

from nornir_stack import validation as schema
from nornir_stack.secret import Secret
from nornir_stack.settings import AbsolutePath, PositiveInt, Text, matching

MailAddress = Annotated[str, matching(r"[^\s@,<>]+(@[^\s@,<>]+)?", "a mail address")]


@dataclass(frozen=True, kw_only=True)
class ScheduleData:
    """Settings of the scheduled jobs (`nornir-stack schedule`).

    Attributes:
        backup_host: The host that stores the backups of the database cluster, also those of commands that you type.
            `schedule install` needs it, unless the cluster has a bucket or `site.backup` saves it.
        backup_folder: The folder of these backups.
        keep_backups: The number of full backups to keep. If you declare it, a typed `galera.backup` follows it too.
        mail_to: Who gets the messages by this machine's mail server. Without `notify`, `schedule install` needs it,
            and `[]` leaves them to the journal or to cron.
        notify: URLs of Apprise, such as those of Slack, Matrix, Teams or a mail server.
        ping: A URL for each job, which is requested after the job has succeeded. The service behind it warns if the requests stop.
    """

    backup_host: Text | None = None
    backup_folder: AbsolutePath | None = None
    keep_backups: PositiveInt = 7
    mail_to: tuple[MailAddress, ...] | None = None
    notify: tuple[Secret, ...] = ()
    ping: dict[Text, Secret] = field(default_factory=dict)


def schedule_settings(inventory: Inventory) -> ScheduleData:
    """Return the settings of the scheduled jobs. `check_data` has reported wrong ones."""
    settings, _ = schema.validate(ScheduleData, inventory.defaults.data.get("schedule") or {})
    return settings or ScheduleData()
