"""Instances that `maintenance.shutdown` has stopped on this compute node. A boot starts its services, but not them."""

from collections.abc import Iterator

from nornir_stack.tasks.maintenance.health.check_definition import Context, HealthCheck, HealthProblem

INSTANCES_FILE = "/var/lib/nornir-stack/stopped-instances.json"
INSTANCES_ARE_OFF = "A shutdown has stopped instances here, and a boot does not start them. Run maintenance.startup."


def instance_problems(has_list: bool, _: Context) -> Iterator[HealthProblem]:
    """Report a list of instances that no startup has ended."""
    if has_list:
        yield HealthProblem("severe", "instances", INSTANCES_ARE_OFF)


STOPPED_INSTANCES = HealthCheck(
    name="stopped-instances",
    script=f"[ ! -e {INSTANCES_FILE} ] || echo yes",
    parse=lambda sections: bool(sections["stopped-instances"].strip()),
    find_problems=instance_problems,
)
