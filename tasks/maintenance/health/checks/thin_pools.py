"""Thin pools of LVM, such as that of Cinder. `df` does not show them, and a full one breaks the file systems of all its volumes."""

from collections.abc import Iterator, Mapping

from nornir_stack.tasks.maintenance.health.check_definition import Context, HealthCheck, HealthProblem, severity_above


def parse_thin_pools(text: str) -> dict[str, float]:
    """Return the used percent of the data or the metadata of each pool, whichever is more. An inactive pool has no figures."""
    pools = {}
    for line in text.splitlines():
        match line.split():
            case [name, data, metadata]:
                pools[name] = max(float(data), float(metadata))
    return pools


def thin_pool_problems(pools: Mapping[str, float], context: Context) -> Iterator[HealthProblem]:
    """Report pools that are nearly full."""
    for name, percent in pools.items():
        if severity := severity_above(percent, context.care.disk_used):
            yield HealthProblem(severity, f"thin pool {name}", f"{percent:.0f} % full. Delete volumes, or extend it: lvextend.")


THIN_POOLS: HealthCheck[Mapping[str, float]] = HealthCheck(
    name="thin-pools",
    script="""\
if has lvs && [ -d /sys/module/dm_thin_pool ] && [ $container = no ]; then
    ask 20 lvs --noheadings --select segtype=thin-pool --options lv_full_name,data_percent,metadata_percent
fi""",
    parse=lambda sections: parse_thin_pools(sections["thin-pools"]),
    find_problems=thin_pool_problems,
)
