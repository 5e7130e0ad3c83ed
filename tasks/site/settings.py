"""Settings of the cloud's backups: the key `site_backup` of the host with the role `cloud`."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import ClassVar, Literal

from nornir.core.inventory import Inventory

from nornir_stack.settings import AbsolutePath, NonNegativeInt, PositiveInt, SettingsProblem, Text
from nornir_stack.tasks.storage.door import BackupBucket
from nornir_stack.text import did_you_mean

DEFAULT_FOLDER = "/var/backups/cloud"
RELAY_PIECE_BYTES = 8 << 20  # of a file that travels between two hosts through this machine
RELAY_PIECE_SECONDS = 600.0


@dataclass(frozen=True, kw_only=True)
class BackupSettings:
    """Where `site.backup` stores the cloud, which disks it saves, and how long it keeps them."""

    key: ClassVar[str] = "site_backup"  # not `site`, which many inventories of Nornir have for their own use

    host: Text | None = None  # a host of the inventory that stores the backups. By default, the first machine of the cloud
    folder: AbsolutePath = DEFAULT_FOLDER  # on that host. The cloud gets a subfolder with its name
    bucket: BackupBucket | None = None  # S3-compatible storage, instead of a host
    projects: Literal["all"] | tuple[Text, ...] = "all"  # whose volumes and instance disks are saved. Images always are
    keep_days: PositiveInt = 7  # all backups of so many days before the newest one
    keep_weeks: NonNegativeInt = 4  # and the last backup of so many weeks

    def __post_init__(self) -> None:
        if self.bucket and (self.host or self.folder != DEFAULT_FOLDER):
            raise ValueError("the backups have one store. Set either 'bucket', or 'host' and 'folder'")

    @staticmethod
    def check(mine: Mapping[str, BackupSettings], inventory: Inventory) -> Iterator[SettingsProblem]:
        """Check that the host for backups exists, and is not lost with the cloud that it protects."""
        for name, settings in mine.items():
            host = settings.host
            if host is None:
                continue
            if host not in inventory.hosts:
                yield SettingsProblem(name, "host", f"unknown host {host!r}{did_you_mean(host, inventory.hosts)}")
            elif any(inventory.hosts[host].has_parent_group(role) for role in ("instance", "cloud")):
                yield SettingsProblem(name, "host", f"{host} is a part of the cloud that it would save. Name a machine")
