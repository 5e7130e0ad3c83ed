"""The door of `openstack`: other domains import from here, and from no other module of it.

`site` and `maintenance` use these for OpenStack's part in a deployment, a backup, a restore and an outage.
"""

lazy from nornir_stack.tasks.openstack.audit.cloud import audit_cloud
lazy from nornir_stack.tasks.openstack.backups.backup_blockers import (
    check_saved_cloud,
    check_silent_hosts,
    missing_data_blockers,
)
lazy from nornir_stack.tasks.openstack.backups.compare_disks import choose_disks
lazy from nornir_stack.tasks.openstack.backups.resources import POOLS as CLOUD_POOLS, compute_ids
lazy from nornir_stack.tasks.openstack.backups.restore import CloudRestore, finish_restore, require_saved_driver
lazy from nornir_stack.tasks.openstack.backups.saved_files import service_files
lazy from nornir_stack.tasks.openstack.ceph.pools import INSTANCES as INSTANCE_POOL
lazy from nornir_stack.tasks.openstack.conversion.convert import convert_in_place
lazy from nornir_stack.tasks.openstack.conversion.old_backup import convert_restored_cloud
lazy from nornir_stack.tasks.openstack.declared.cloud_host import CLOUD, CLOUD_DB, INSTANCES, cloud_settings
lazy from nornir_stack.tasks.openstack.firewall.ports import CLOUD_HOSTS
lazy from nornir_stack.tasks.openstack.hosts.systems import OPENSTACK_HOSTS
lazy from nornir_stack.tasks.openstack.installation.preflight import check_cloud, refuse_lost_controllers
lazy from nornir_stack.tasks.openstack.installation.steps import (
    deploy_declared_services,
    finish_cloud,
    prepare_cloud,
    prepare_hosts as prepare_cloud_hosts,
)
lazy from nornir_stack.tasks.openstack.proxies.haproxy import PROXY_UNIT as CLOUD_PROXY_UNIT
lazy from nornir_stack.tasks.openstack.security.secret_record import RESTORE_MARKER
lazy from nornir_stack.tasks.openstack.services.nova import COMPUTE_ID
lazy from nornir_stack.tasks.openstack.services.registry import all_units as openstack_units
lazy from nornir_stack.tasks.openstack.status.read_status import report_status as report_cloud_status
lazy from nornir_stack.tasks.openstack.status.redundancy import full_redundancy, redundant_machines, require_machine
lazy from nornir_stack.tasks.openstack.topology import (
    CLOUD_CEPH,
    COMPUTE,
    CONTROLLER,
    address_of,
    cloud_password,
    cloud_secret,
    controller_settings,
    get_topology,
)
lazy from nornir_stack.tasks.openstack.upkeep.maintenance_hooks import CLOUD_UPKEEP
lazy from nornir_stack.tasks.openstack.upkeep.instance_history import list_stopped_again
lazy from nornir_stack.tasks.openstack.mariadb.replace_ca import replace_database_authority
lazy from nornir_stack.tasks.openstack.upkeep.new_secret import check_secret_change
lazy from nornir_stack.tasks.openstack.upkeep.old_passwords import remove_old_passwords
lazy from nornir_stack.tasks.openstack.upkeep.probe_resources import probe_cloud
lazy from nornir_stack.tasks.openstack.upkeep.purge import PURGE_HOSTS, purge_rows
lazy from nornir_stack.tasks.openstack.upkeep.repair_units import repair_units
lazy from nornir_stack.tasks.openstack.upkeep.replace_compute_node import inspect_compute_node, require_new_machine
lazy from nornir_stack.tasks.openstack.upkeep.stop_and_start_instances import (
    NodePlan,
    empty_nodes,
    instances_run,
    plan_nodes,
    read_reboot_blockers,
    refill_nodes,
)
