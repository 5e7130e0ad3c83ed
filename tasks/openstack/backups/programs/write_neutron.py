"""Change Neutron's ports while Neutron is stopped. Stdin has the URL of the database, and the fields of `Changes`.

The API would not accept the ID of a new port. The plugin runs without its drivers, so it changes only the database.
"""

import json
import os
import sys
from typing import Any

from neutron import manager
from neutron.common import config
from neutron.conf.plugins.ml2 import config as ml2_config
from neutron.objects import register_objects
from neutron_lib import constants, context, exceptions
from neutron_lib.plugins import directory
from oslo_config import cfg

OWNER = "compute:nova"


def describe_port(port: dict[str, Any]) -> dict[str, Any]:
    """Return a port with the defaults that the API adds."""
    addresses = [{"ip_address": address} for address in port["addresses"]]
    return {
        "id": port["id"],
        "name": "",
        "project_id": port["project"],
        "tenant_id": port["project"],
        "network_id": port["network"],
        "mac_address": port["mac"],
        "fixed_ips": addresses or constants.ATTR_NOT_SPECIFIED,
        "device_id": port["instance"],
        "device_owner": OWNER,
        "admin_state_up": True,
        "security_groups": constants.ATTR_NOT_SPECIFIED,
        "binding:vnic_type": "normal",
    }


request = json.load(sys.stdin)
# For oslo.config, the environment comes before the files. RabbitMQ and Nova do not run yet.
os.environ["OS_DATABASE__CONNECTION"] = request["database"]
os.environ["OS_DEFAULT__TRANSPORT_URL"] = os.environ["OS_OSLO_MESSAGING_NOTIFICATIONS__TRANSPORT_URL"] = "fake:/"
config.register_common_config_options()
ml2_config.register_ml2_plugin_opts()
config.init([f"--config-file={file}" for file in request["files"]])
cfg.CONF.set_override("notify_nova_on_port_status_changes", override=False)
cfg.CONF.set_override("notify_nova_on_port_data_changes", override=False)
cfg.CONF.set_override("service_plugins", [])
cfg.CONF.set_override("mechanism_drivers", [], "ml2")
register_objects()
manager.init()
plugin = directory.get_plugin()

for uuid, instance in request["port_owners"].items():
    values = {"device_id": instance, "device_owner": OWNER if instance else "", "binding:host_id": "", "dns_name": ""}
    plugin.update_port(context.get_admin_context(), uuid, {"port": values})

# Those with addresses come first. Otherwise another port could get one of these.
for port in sorted(request["ports"], key=lambda port: not port["addresses"]):
    try:
        plugin.create_port(context.get_admin_context(), {"port": describe_port(port)})
    except exceptions.NeutronException as error:  # such as a full subnet, which each later run would meet again
        sys.stdout.write(f"refused Neutron refused the port {port['mac']}: {error}\n")
