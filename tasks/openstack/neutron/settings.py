"""The settings that this face offers. They are defined in declared/neutron_settings.py, because the firewall reads them too."""

from nornir_stack.tasks.openstack.declared.neutron_settings import NeutronSettings

__all__ = ["NeutronSettings"]
