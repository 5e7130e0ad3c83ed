"""The health checks, in the order of their problems in reports.

To add a check, write a module with its script, parser, rule and gauges, and add its `HealthCheck` to `CHECKS`.
"""

from typing import Any

from nornir_stack.tasks.maintenance.health.check_definition import HealthCheck
from nornir_stack.tasks.maintenance.health.checks.backups import BACKUPS
from nornir_stack.tasks.maintenance.health.checks.ceph import CEPH
from nornir_stack.tasks.maintenance.health.checks.certificates import CERTIFICATES
from nornir_stack.tasks.maintenance.health.checks.clock import CLOCK
from nornir_stack.tasks.maintenance.health.checks.cloud_backup import CLOUD_BACKUP
from nornir_stack.tasks.maintenance.health.checks.disks import DISKS
from nornir_stack.tasks.maintenance.health.checks.instances import STOPPED_INSTANCES
from nornir_stack.tasks.maintenance.health.checks.kernel import KERNEL
from nornir_stack.tasks.maintenance.health.checks.keystone_keys import KEYSTONE_KEYS
from nornir_stack.tasks.maintenance.health.checks.logs import LOGS
from nornir_stack.tasks.maintenance.health.checks.memory import MEMORY
from nornir_stack.tasks.maintenance.health.checks.namespaces import NAMESPACES
from nornir_stack.tasks.maintenance.health.checks.ovs_ports import OVS_PORTS
from nornir_stack.tasks.maintenance.health.checks.packages import PACKAGES
from nornir_stack.tasks.maintenance.health.checks.rabbitmq import RABBITMQ
from nornir_stack.tasks.maintenance.health.checks.raid import RAID
from nornir_stack.tasks.maintenance.health.checks.smart import SMART
from nornir_stack.tasks.maintenance.health.checks.stale_services import STALE_SERVICES
from nornir_stack.tasks.maintenance.health.checks.thin_pools import THIN_POOLS
from nornir_stack.tasks.maintenance.health.checks.units import FROZEN, UNITS

CHECKS: tuple[HealthCheck[Any], ...] = (
    *(DISKS, RAID, SMART, MEMORY, UNITS, FROZEN, CEPH, RABBITMQ, CERTIFICATES, KEYSTONE_KEYS, BACKUPS, CLOUD_BACKUP),
    *(CLOCK, LOGS, PACKAGES, KERNEL, STALE_SERVICES, NAMESPACES, OVS_PORTS, THIN_POOLS, STOPPED_INSTANCES),
)
