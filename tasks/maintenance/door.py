"""The door of `maintenance`: other domains import from here, and from no other module of it.

`site` uses this to learn whether a machine was stopped on purpose.
"""

lazy from nornir_stack.tasks.maintenance.outage.pause import find_pause as find_maintenance_pause
lazy from nornir_stack.tasks.maintenance.stopped_instances import stopped_instance_problems
