"""All instances that an inventory declares: those of `nova.instances`, and hosts with `instance:`."""

from dataclasses import replace

from nornir.core.inventory import Inventory

from nornir_stack import UsageError, settings_of
from nornir_stack.tasks.loadbalancer.door import load_balancers
from nornir_stack.tasks.openstack.declared.cloud_host import INSTANCES, cloud_settings
from nornir_stack.tasks.openstack.declared.neutron_settings import NeutronSettings
from nornir_stack.tasks.openstack.declared.nova_settings import Instance, InstanceSettings, NovaSettings


def declared_instances(inventory: Inventory) -> dict[str, Instance]:
    """Return the declared instances by name.

    Raises:
        UsageError: A floating IP belongs to no provider network of the inventory, or its virtual IP is missing.
    """
    found = dict(cloud_settings(inventory, NovaSettings).instances)
    networks = cloud_settings(inventory, NeutronSettings).provider_networks
    balancers = load_balancers(inventory)
    for name in INSTANCES.resolve(inventory):
        instance = settings_of(inventory.hosts[name], InstanceSettings)
        if instance.floating_ip and not instance.floating_ip_network:
            network = next((known for known, each in networks.items() if instance.floating_ip in each.cidr), None)
            if network is None:
                raise UsageError(
                    f"{name}: instance.floating_ip: {instance.floating_ip} is in no provider network of the inventory. Correct it, or"
                    " set floating_ip_network."
                )
            instance = replace(instance, floating_ip_network=network)
        if name in balancers and not instance.virtual_ip:
            instance = replace(instance, virtual_ip=balancers[name].virtual_address)
        found[name] = instance
    for name, each in found.items():
        if each.virtual_floating_ip and not each.virtual_ip:
            raise UsageError(f"{name}: virtual_floating_ip needs a virtual IP. Set virtual_ip, or add the role loadbalancer.")
    return found
