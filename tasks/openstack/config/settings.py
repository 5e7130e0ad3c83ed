"""Settings of configuration files: the key `config` of any host."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from typing import ClassVar

from nornir.core.inventory import Inventory

from nornir_stack import InventoryError
from nornir_stack.settings import AbsolutePath, SettingsProblem, Text
from nornir_stack.tasks.openstack.config.reserved_options import is_reserved
from nornir_stack.tasks.openstack.settings import Value
from nornir_stack.tasks.openstack.topology import CLOUD_CEPH, COMPUTE, CONTROLLER, NETWORK, STORAGE, is_own_cloud

Sections = Mapping[Text, Mapping[Text, Value]]


@dataclass(frozen=True, kw_only=True)
class ConfigSettings:
    """File to section to option to value. These values win over those of a deployment. Other options in the files stay."""

    key: ClassVar[str] = "config"

    files: Mapping[AbsolutePath, Sections] = field(default_factory=dict)

    @staticmethod
    def check(mine: Mapping[str, ConfigSettings], inventory: Inventory) -> Iterator[SettingsProblem]:
        """Name the declared options that only the deployment may set."""
        for host in _deployed_hosts(inventory):
            for path, sections in mine.get(host, ConfigSettings()).files.items():
                for section, options in sections.items():
                    reserved = [option for option in options if is_reserved(path, section, option)]
                    if reserved:
                        text = f"only the deployment may set [{section}] {', '.join(reserved)} in {path}. Remove it here"
                        yield SettingsProblem(host, "files", text)


def _deployed_hosts(inventory: Inventory) -> tuple[str, ...]:
    """Return the hosts of a cloud that `openstack.deploy` installs. In a cloud that others installed, no option is reserved."""
    try:
        if not is_own_cloud(inventory):
            return ()
    except InventoryError:  # the check of those settings reports it
        return ()
    return tuple((CONTROLLER | NETWORK | COMPUTE | STORAGE | CLOUD_CEPH).resolve(inventory))
