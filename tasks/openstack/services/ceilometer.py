"""Ceilometer: measures what instances use, and sends the values to Gnocchi. It has no API and no database."""

from nornir_stack.tasks.openstack.services.common_options import AUTHORITY, keystone_login, messaging, workers
from nornir_stack.tasks.openstack.services.service_definition import Files, RestartRule, Service
from nornir_stack.tasks.openstack.services.topology_values import TopologyValues

CEILOMETER_CONF = "/etc/ceilometer/ceilometer.conf"
# Reads the usage of each instance from libvirt, on compute nodes.
COMPUTE_AGENT = "ceilometer-agent-compute"
# The packaged pipeline also sends each event to a queue of RabbitMQ that has no reader, and the queue grows for ever. Gnocchi
# needs the events to learn which resources were deleted.
_EVENT_PIPELINE = """\
sources:
  - {name: events, events: ["*"], sinks: [gnocchi]}
sinks:
  - {name: gnocchi, publishers: ["gnocchi://"]}
"""


def ceilometer_configuration(topology: TopologyValues) -> Files:
    """Return the options of ceilometer.conf. On compute nodes, only the logins differ."""
    return {
        CEILOMETER_CONF: {
            "DEFAULT": {"transport_url": topology.transport_url},
            "service_credentials": {
                **keystone_login(topology, "ceilometer"),
                "interface": "internalURL",
                # Its client for Keystone ignores the interface, and uses the public endpoint (ceilometer/keystone_client.py).
                "cafile": AUTHORITY if topology.https is True else None,
            },
            **messaging(topology),
            "notification": workers(topology, "workers"),
        }
    }


CEILOMETER = Service(
    name="ceilometer",
    restart_rules=(
        RestartRule(
            (CEILOMETER_CONF,),
            ("ceilometer-agent-notification", "ceilometer-agent-central", COMPUTE_AGENT),
            ("openstack-ceilometer-notification", "openstack-ceilometer-central", "openstack-ceilometer-compute"),
        ),
    ),
    needed=lambda topology: topology.telemetry,
    is_redundant=False,
    packages=("ceilometer-agent-central", "ceilometer-agent-notification"),
    units=("ceilometer-agent-central", "ceilometer-agent-notification"),
    configuration=ceilometer_configuration,
    own_files={"/etc/ceilometer/event_pipeline.yaml": _EVENT_PIPELINE},
)
