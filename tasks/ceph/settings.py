"""The inventory key `ceph`: settings of the hosts with the role `ceph`."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Annotated, ClassVar

from nornir.core.inventory import Inventory

from nornir_stack import Secret, UsageError, role, settings_of
from nornir_stack.settings import Address, AddressClaim, LargeSize, SettingsProblem, Size, Text, address_from_hostname, matching
from nornir_stack.tasks.ceph.space_limits import SMALLEST_OSD
from nornir_stack.value_parsers import IPV4

CEPH = role("ceph")
PORTS = ("3300/tcp", "6789/tcp", "6800-7568/tcp")  # Ceph's manual, "Network Configuration Reference"
_LEAST_MEMORY = Size(896 << 20)  # Ceph's minimum of osd_memory_target
_MOST_COPIES = 3
_OSD_MEMORY = Size(1 << 30)
_OSD_PERCENT = 120  # An OSD takes more than its target (Ceph's manual, "Hardware Recommendations").
_MONITOR_MEMORY = 800 << 20  # with the manager, in a cluster of a few hosts
DiskPath = Annotated[str, matching(r"/dev/[\w./+:@~-]+", "a path in /dev, such as /dev/disk/by-id/wwn-0x5000c500a1b2c3d4")]
RECOVERY_SECONDS = 900.0  # until Ceph is healthy again after a restart
COPY_SECONDS = 24 * 3600.0  # a terabyte needs three hours at one gigabit


@dataclass(frozen=True, kw_only=True)
class Ceph:
    """A host of the Ceph cluster. It needs `disks`, or else `file_size`."""

    key: ClassVar[str] = "ceph"

    secret: Secret  # the ID of the cluster and its keys are derived from it, so only site.change_secret may change it
    address: Address  # IPv4 address for clients and other hosts; by default the hostname
    network: Text = "data"
    disks: tuple[DiskPath, ...] = ()  # each becomes an OSD
    file_size: LargeSize | None = None  # of an OSD in a file below /var/lib/ceph, for a host without a spare disk. It can grow
    osd_memory: LargeSize = _OSD_MEMORY  # of each OSD. More is faster; Ceph's own default is 4G

    def __post_init__(self) -> None:
        if self.address.version != IPV4:
            raise ValueError(f"address {self.address} is an IPv6 address. Use an IPv4 address")
        if not (self.disks or self.file_size):
            raise ValueError("set 'disks', or 'file_size' if the host does not have a spare disk")
        if self.file_size is not None and self.file_size < SMALLEST_OSD:
            raise ValueError(f"file_size must be at least {SMALLEST_OSD}. A smaller Ceph cannot recover when it is full")
        if self.osd_memory < _LEAST_MEMORY:
            raise ValueError(f"osd_memory must be at least {_LEAST_MEMORY}")

    from_host = staticmethod(address_from_hostname)

    @property
    def memory(self) -> int:
        """The bytes that Ceph needs on this host."""
        osds = len(self.disks)
        if self.file_size:
            osds += 1
        return _MONITOR_MEMORY + osds * self.osd_memory * _OSD_PERCENT // 100

    def addresses(self) -> Iterator[AddressClaim]:
        yield AddressClaim("address", self.address, self.network)

    @staticmethod
    def check(mine: Mapping[str, Ceph], _inventory: Inventory) -> Iterator[SettingsProblem]:
        """Check that all hosts have the same secret, and that their number is odd."""
        names = list(mine)
        for name in names[1:]:
            if mine[name].secret != mine[names[0]].secret:
                yield SettingsProblem(name, "secret", f"differs from {names[0]}. All hosts of Ceph need the same value.")
        if names and len(names) % 2 == 0:
            text = f"Ceph has {len(names)} hosts. Use an odd number: it stops unless more than half of them run."
            yield SettingsProblem(names[-1], "address", text, warning=True)


def ceph_hosts(inventory: Inventory) -> dict[str, Ceph]:
    """Return the settings of Ceph's hosts, in declared order.

    Raises:
        UsageError: The inventory has none.
    """
    names = CEPH.resolve(inventory)
    if not names:
        raise UsageError(
            "The inventory does not have a host of the role ceph. Add one, with `ceph: disks` or `ceph: file_size`."
        )
    return {name: settings_of(inventory.hosts[name], Ceph) for name in names}


def count_copies(inventory: Inventory) -> int:
    """Return how many copies Ceph keeps: one on each host, and three at most."""
    return min(len(ceph_hosts(inventory)), _MOST_COPIES)
