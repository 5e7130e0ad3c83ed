"""What `maintenance` must know about a host of Ceph: it reboots only while the others have all data."""

from nornir_stack import Stage, hosts
from nornir_stack.tasks.ceph.health.problems import guard
from nornir_stack.tasks.ceph.settings import CEPH
from nornir_stack.tasks.system.door import RoleState, Upkeep

_FEWEST_HOSTS = 3  # for a majority of the monitors, while one of them reboots

CEPH_UPKEEP = Upkeep(
    read=lambda task, _: RoleState(has_no_substitute=len(CEPH.resolve(task.nornir.inventory)) < _FEWEST_HOSTS),
    before_reboot=lambda name: [Stage("check Ceph", [], hosts(name), before=guard([name]))],
)
