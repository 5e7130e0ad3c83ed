"""`site.repair_services`: let the stopped and frozen services of a cloud run again."""

from nornir_stack import OpenStackClient, Run, chain
from nornir_stack.tasks.openstack.door import CLOUD_HOSTS, repair_units
from nornir_stack.tasks.site.status import read_pause


@chain("site.repair_services", hosts=CLOUD_HOSTS, needs=[OpenStackClient])
def repair_services(run: Run) -> None:
    """Start the stopped services of the cloud, let frozen ones continue or restart, and wait until they answer.

    Services that work are not touched. A stopped database goes through `galera.recover`. The chain refuses during a restore, a
    shutdown or the reboot of a machine.
    """
    repair_units(run, read_pause=read_pause)
