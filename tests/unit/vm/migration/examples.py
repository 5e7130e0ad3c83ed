"""A VM that the inventory declares on hv2, at different places."""

from dataclasses import replace

from nornir_stack.tasks.vm.migration.location import HostDomains
from tests.unit.vm import examples

# On hv1: the VM runs, is off, or is paused.
OLD, OFF = HostDomains({"vm1": examples.RUNNING}, ()), HostDomains({"vm1": examples.OFF}, ())
PAUSED = HostDomains({"vm1": replace(examples.RUNNING, paused=True)}, ())
NOTHING = HostDomains({}, ())
# On hv2: the VM is only declared, runs, or is off.
DECLARED, ARRIVED = HostDomains({}, ("vm1",)), HostDomains({"vm1": examples.RUNNING}, ("vm1",))
OFF_ON_TARGET = HostDomains({"vm1": examples.OFF}, ("vm1",))
