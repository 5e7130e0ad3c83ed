"""The door of `monitoring`: other domains import from here, and from no other module of it.

Other domains use these to find the monitoring hosts and their ports.
"""

lazy from nornir_stack.tasks.monitoring.settings import MONITORING
lazy from nornir_stack.tasks.monitoring.prometheus import monitoring_ports
