"""What a running NetworkManager says about its devices and profiles, wherever their files are."""

from collections.abc import Mapping
from dataclasses import dataclass, field


@dataclass(frozen=True)
class Profile:
    """A profile that a boot may activate. `matches` has the names and MAC addresses of its devices."""

    name: str
    uuid: str
    priority: int
    matches: frozenset[str]


@dataclass(frozen=True)
class NetworkManagerState:
    """The state of each device in the words of `nmcli device`, and the profiles of others with a raised priority."""

    devices: Mapping[str, str] = field(default_factory=dict)
    profiles: tuple[Profile, ...] = ()

    def is_idle(self, link: str) -> bool:
        """Tell whether NetworkManager knows a link, but has not activated a profile on it."""
        return self.devices.get(link) in {"disconnected", "unavailable", "unmanaged", "connected (externally)"}


def parse_networkmanager(text: str) -> NetworkManagerState:
    """Parse the section of observe.sh."""
    devices, profiles = {}, []
    for line in text.splitlines():
        kind, _, rest = line.partition(" ")
        if kind == "device":
            link, _, state = rest.rpartition(":")
            devices[link] = state
        elif kind == "profile":
            uuid, priority, matches, name = rest.split("\t", 3)
            profiles.append(Profile(name, uuid, int(priority), frozenset(matches.split())))
    return NetworkManagerState(devices, tuple(profiles))
