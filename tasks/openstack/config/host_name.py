"""Keep the name under which the services of a host report to the cloud."""

from nornir_stack import Node, observe, read_text
from nornir_stack.remote_files.ini import get_values
from nornir_stack.tasks.openstack.services.cinder import CINDER_CONF
from nornir_stack.tasks.openstack.services.common_options import merge_sections
from nornir_stack.tasks.openstack.services.neutron import NEUTRON_CONF
from nornir_stack.tasks.openstack.services.nova import NOVA_CONF
from nornir_stack.tasks.openstack.services.service_definition import Files


def with_host_name(node: Node, configuration: Files) -> Files:
    """Add `[DEFAULT] host` to the options of Nova, Neutron and Cinder.

    Without this option, a new host name creates new services. Instances, ports and volumes still belong to the old services.
    The function never renames a service. It keeps an existing option, and only sets the name that both host and inventory have.
    """
    unnamed = [
        path
        for path in (NOVA_CONF, NEUTRON_CONF, CINDER_CONF)
        if path in configuration and not get_values(read_text(node, path), "DEFAULT", "host")
    ]
    if not unnamed or observe(node, "uname", "-n").text != node.name:
        return configuration
    return {
        **configuration,
        **{path: merge_sections(configuration[path], {"DEFAULT": {"host": node.name}}) for path in unnamed},
    }
