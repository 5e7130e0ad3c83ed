"""The settings of every host: the inventory key `system`."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Annotated, ClassVar

from pydantic import AfterValidator

from nornir_stack.settings import Address, HostName, OptionValue, Url, WholeSeconds, matching
from nornir_stack.value_parsers import parse_host

# sysctl(8) ignores errors of a key that begins with `-`.
SYSCTL_KEY = r"(?!.*\.\.)[A-Za-z0-9_][A-Za-z0-9_-]*([./][A-Za-z0-9_.@:-]+)+"
DEFAULT_SHELL = "/bin/bash"  # of a new user. A host without it uses /bin/sh
PACKAGE_LOCK_SECONDS = 300  # for which apt or dnf waits until another program has finished
# A slow host or mirror needs more than the time of other commands, and an abort leaves packages half configured.
PACKAGE_TRANSACTION_SECONDS = 3600.0
MAX_LIST_AGE = 86400  # seconds. Older lists of packages are fetched again.
MIN_UPTIME = 1.0  # seconds that a started service must stay up. Most programs have opened their ports by then
SERVICE_START_SECONDS = 900.0  # for a start or a restart
REBOOT_SECONDS = 1200.0  # the firmware of a server can test its memory for ten minutes
SHUTDOWN_SECONDS = 300.0  # systemd gives each service 90 seconds


TimeServer = Annotated[
    str, matching(r"[A-Za-z0-9][A-Za-z0-9.:-]*", "the name or address of a time server"), AfterValidator(parse_host)
]
SysctlKey = Annotated[str, matching(SYSCTL_KEY, "a kernel setting, such as net.ipv4.ip_forward")]


@dataclass(frozen=True, kw_only=True)
class System:
    """The basic settings of a host. A host keeps what the inventory does not declare."""

    key: ClassVar[str] = "system"

    extra_hosts: Mapping[Address, tuple[HostName, ...]] = field(default_factory=dict)  # more lines of /etc/hosts
    package_mirror: Url | None = None  # replaces the servers of the distribution
    package_proxy: Url | None = None
    ntp_servers: tuple[TimeServer, ...] = ()  # for chrony on the hosts of a cloud and of Ceph, and for packstack
    sysctl: Mapping[SysctlKey, OptionValue] = field(default_factory=dict)
    boot_timeout: WholeSeconds | None = None  # for a host that needs more than 20 minutes to reboot, or for a slow first boot
    shutdown_timeout: WholeSeconds | None = None  # for a VM that needs more than 5 minutes to shut down
