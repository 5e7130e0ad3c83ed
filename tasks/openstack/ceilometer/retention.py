"""Set how long an old Ceilometer stores its samples, and whether it records changes of alarms."""

import re

from nornir.core.task import Task

from nornir_stack import Node, RefusedError, Result, UsageError, parses_arguments, settings_of
from nornir_stack.remote_files.ini import parse_ini
from nornir_stack.tasks.openstack.ceilometer.settings import CeilometerSettings
from nornir_stack.tasks.openstack.config.apply import AppliedConfig, apply_files
from nornir_stack.tasks.openstack.services.old_releases import OTHER_TTL_OPTIONS, SAMPLE_TTL_OPTIONS
from nornir_stack.tasks.openstack.settings import Value

_DAY = 86400


@parses_arguments
def retention(task: Task, *, days: float, history: bool = False) -> Result[AppliedConfig]:
    """Set for how long Ceilometer stores samples, and restart its services if the file changed.

    MongoDB then removes old samples by itself. For SQL databases `ceilometer-expirer` does this, from cron.

    Args:
        task: Nornir's task.
        days: Days for which samples, and events if possible, are stored.
        history: Record each change of an alarm (`record_history`).

    Raises:
        RefusedError: The release does not store samples. Use `gnocchi.archive_policy` instead.
    """
    node = Node(task)
    path = settings_of(task.host, CeilometerSettings).config
    text = node.read_file(path)
    if text is None:
        raise RefusedError(f"{node.name}: {path} does not exist. Install Ceilometer, or set ceilometer.config.")
    return apply_files(task, files={path: retention_options(text, days=days, history=history)})


def retention_options(text: str, *, days: float, history: bool) -> dict[str, dict[str, Value]]:
    """Return the options for this ceilometer.conf. Its comments reveal the option names of the release."""
    if days <= 0:
        raise UsageError(f"days={days:g}: must be above 0. Ceilometer would store samples for ever.")
    known = {option for option in (*SAMPLE_TTL_OPTIONS, *OTHER_TTL_OPTIONS) if _is_mentioned(text, option)}
    if not known:
        raise RefusedError(
            "ceilometer.conf does not mention time_to_live. Ceilometer stores no samples since Queens. Use"
            " gnocchi.archive_policy for Gnocchi."
        )
    seconds = int(days * _DAY)
    newest = next((option for option in SAMPLE_TTL_OPTIONS if option in known), SAMPLE_TTL_OPTIONS[1])
    values: dict[str, Value] = {
        option: seconds for option in (newest, *OTHER_TTL_OPTIONS) if option in known or option == newest
    }
    if newest == SAMPLE_TTL_OPTIONS[0] and SAMPLE_TTL_OPTIONS[1] in parse_ini(text).get("database", {}):
        values[SAMPLE_TTL_OPTIONS[1]] = None  # the old name of the same option, with another value
    return {"database": values, "alarm": {"record_history": history}}


def _is_mentioned(text: str, option: str) -> bool:
    return bool(re.search(rf"^\s*[#;]?\s*{option}\s*[=:]", text, re.MULTILINE))
