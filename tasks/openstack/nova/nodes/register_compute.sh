# shellcheck shell=sh
# Create the record of this host's nova-compute, as nova-compute does at its first start (nova/service.py, 31.0.0).
# The record goes through nova-conductor, so the host needs no access to the database.
exec runuser -u nova -- python3 - <<'END'
import nova.monkey_patch
from nova import conf, config, context, objects
from nova.conductor import rpcapi
from nova.objects import base
from nova.virt import node

config.parse_args(["nova-compute"], default_config_files=["/etc/nova/nova.conf"], configure_db=False)
objects.register_all()
base.NovaObject.indirection_api = rpcapi.ConductorAPI()
admin, host = context.get_admin_context(), conf.CONF.host
if not objects.Service.get_by_host_and_binary(admin, host, "nova-compute"):
    node.get_local_node_uuid()  # writes compute_id. A known service does not start without it
    objects.Service(admin, host=host, binary="nova-compute", topic="compute", report_count=0).create()
END
