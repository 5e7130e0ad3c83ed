"""The settings that this face offers. They are defined in declared/nova_settings.py, because the firewall reads them too."""

from nornir_stack.tasks.openstack.declared.nova_settings import InstanceSettings, NovaSettings

__all__ = ["InstanceSettings", "NovaSettings"]
