"""Heat: orchestration. The library does not install Heat."""

from nornir_stack.tasks.openstack.services.service_definition import Purge, PurgeCommand, RestartRule, Service

_UNITS = ("heat-api", "heat-api-cfn", "heat-engine")

HEAT = Service(
    name="heat",
    restart_rules=(RestartRule(("/etc/heat/heat.conf",), _UNITS, tuple(f"openstack-{unit}" for unit in _UNITS)),),
    # heat-manage(1), purge_deleted: an age and its unit.
    purge=Purge(databases="^heat$", commands=(PurgeCommand(("heat-manage", "purge_deleted", "-g", "days", "{days}")),)),
)
