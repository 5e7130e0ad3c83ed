"""The jobs of `nornir-stack schedule`, as data, and which of them fit an inventory."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace

from nornir.core.inventory import Host, Inventory

from nornir_stack.inventory.schedule_settings import ScheduleData
from nornir_stack.settings import data_layers

_MINUTE, _HOUR = 60, 3600
_PERCONA = "galera.product=percona"  # the commands for backups refuse it
_TEXTFILES = "/var/lib/prometheus/node-exporter"  # Debian's node_exporter reads this folder


@dataclass(frozen=True)
class Step:
    """A chain that a job runs.

    Attributes:
        command: `check`, which changes nothing, or `run`.
        role: The step fits an inventory with a host of this role. '' means any host.
        also: The inventory must also have a host of each of these roles.
        key: One of these hosts must also have this setting, such as `neutron.provider_networks`.
        unless: No host may have this setting, or this value of it, such as `galera.product=percona`.
        solution: The chain that solves the usual problems, with its parameters.
        optional: The job does not report the problems of this step, and waits only briefly for the lock of another run.
    """

    command: str
    chain: str
    words: tuple[str, ...] = ()
    role: str = ""
    also: tuple[str, ...] = ()
    key: str = ""
    unless: str = ""
    solution: str = ""
    optional: bool = False


@dataclass(frozen=True)
class Job:
    """A scheduled job.

    Attributes:
        calendar: When it starts, as in systemd.time(7).
        cron: The same for a crontab.
        delay: A random delay of at most this many seconds, so that several jobs and sites do not start together.
        timeout: Seconds after which the job is ended.
    """

    name: str
    summary: str
    steps: tuple[Step, ...]
    calendar: str
    cron: str
    delay: int
    timeout: int


JOBS = (
    Job(
        name="status",
        summary="status of the database cluster, of Ceph and of the cloud",
        steps=(
            Step("run", "galera.status", role="db", solution="galera.recover"),  # it commits a row, and takes no lock
            Step("check", "ceph.status", role="ceph"),
            Step("check", "site.status", role="loadbalancer", also=("controller",), key="loadbalancer.public"),
            Step(
                "run",
                "site.status",
                (f"textfile={_TEXTFILES}",),
                role="loadbalancer",
                also=("controller", "monitoring"),
                key="loadbalancer.public",
                optional=True,
            ),
        ),
        calendar="*:0/5",
        cron="*/5 * * * *",
        delay=30,
        timeout=4 * _MINUTE,
    ),
    Job(
        name="health",
        summary="health, disks and certificates of all hosts",
        steps=(
            Step("check", "maintenance.check_health"),  # takes no lock, so it also works during a backup
            # The alert HealthCheckMissing reports a host that does not get its metrics.
            Step("run", "maintenance.check_health", (f"textfile={_TEXTFILES}",), role="monitoring", optional=True),
            Step("run", "galera.status", (f"textfile={_TEXTFILES}",), role="db", also=("monitoring",), optional=True),
        ),
        calendar="*:20",
        cron="20 * * * *",
        delay=5 * _MINUTE,
        timeout=15 * _MINUTE,
    ),
    Job(
        name="endpoints",
        summary="endpoints of the cloud",
        steps=(Step("check", "keystone.check_endpoints", role="cloud"),),
        calendar="*:40",
        cron="40 * * * *",
        delay=5 * _MINUTE,
        timeout=15 * _MINUTE,
    ),
    Job(
        name="probe",
        summary="creation of an object, a volume and a port in the cloud",
        steps=(Step("run", "site.probe", role="loadbalancer", also=("controller", "cloud"), key="loadbalancer.public"),),
        calendar="*:50",
        cron="50 * * * *",
        delay=5 * _MINUTE,
        timeout=15 * _MINUTE,
    ),
    Job(
        name="backup",
        summary="verified backups of databases, configuration and the cloud",
        steps=(
            Step("run", "galera.backup", role="db", unless=_PERCONA, solution="galera.backup"),
            Step("check", "galera.list_backups", ("max_age=26h",), role="db", unless=_PERCONA, solution="galera.backup"),
            Step("run", "maintenance.backup", key="maintenance.archive", solution="maintenance.backup"),
            Step("run", "site.backup", role="cloud", key="site_backup", solution="site.backup"),
        ),
        calendar="01:30",
        cron="30 1 * * *",
        delay=15 * _MINUTE,
        timeout=12 * _HOUR,
    ),
    Job(
        name="restore",
        summary="test that the newest backup can be restored",
        steps=(
            Step("run", "galera.test_restore", role="db", unless=_PERCONA, solution="galera.backup"),
            Step("run", "site.verify_backups", role="cloud", key="site_backup"),
        ),
        calendar="Sun 14:00",  # the time limit of the backup has passed, and this job ends before the next one
        cron="0 14 * * 0",
        delay=15 * _MINUTE,
        timeout=11 * _HOUR,
    ),
    Job(
        name="members",
        summary="differences between the data of the database members",
        steps=(Step("run", "galera.compare_members", role="db"),),  # it records what differs, and takes no lock
        calendar="21:30",  # before the backup, which avoids a member that differs
        cron="30 21 * * *",
        delay=15 * _MINUTE,
        timeout=12 * _HOUR,
    ),
    Job(
        name="logs",
        summary="limits of logs, and the disks below them",
        steps=(Step("run", "maintenance.limit_logs", key="maintenance.logs"),),  # it deletes old logs
        calendar="00:30",
        cron="30 0 * * *",
        delay=15 * _MINUTE,
        timeout=_HOUR,
    ),
    Job(
        name="drift",
        summary="differences between the inventory and the hosts",
        steps=(
            Step("check", "networking.deploy", key="networking"),
            Step("check", "vm.deploy", role="hypervisor"),
            Step("check", "vm.deploy_uplinks", role="hypervisor", key="uplinks"),
            Step("check", "ceph.deploy", role="ceph"),
            Step("check", "galera.deploy", role="db"),
            Step("check", "galera.deploy_arbitrator", role="arbitrator"),
            Step("check", "loadbalancer.deploy", role="loadbalancer"),
            Step("check", "web.deploy", role="web"),
            Step("check", "openstack.deploy", role="controller", key="openstack", unless="packstack"),
            Step("check", "config.apply", key="config"),
            Step("check", "keystone.deploy_ldap", role="cloud", key="keystone.ldap_domains"),
            Step("check", "neutron.deploy_networks", role="cloud", key="neutron.provider_networks"),
            Step("check", "neutron.deploy_projects", role="cloud", key="neutron.projects"),
            Step("check", "nova.deploy_instances", role="cloud", key="nova.instances"),
            Step("check", "nova.deploy_instances", role="instance"),
            Step("check", "octavia.deploy_load_balancers", role="cloud", key="octavia.load_balancers"),
            Step("check", "monitoring.deploy", role="monitoring"),
        ),
        calendar="05:30",
        cron="30 5 * * *",
        delay=15 * _MINUTE,
        timeout=2 * _HOUR,
    ),
    Job(
        name="certificates",
        summary="certificates of the cloud and of the database cluster",
        steps=(
            Step("run", "openstack.renew_certificates", role="controller", key="openstack.secret", unless="packstack"),
            Step("check", "galera.check_tls", role="db", solution="galera.deploy"),
        ),
        calendar="07:00",
        cron="0 7 * * *",
        delay=15 * _MINUTE,
        timeout=15 * _MINUTE,
    ),
    Job(
        name="audit",
        summary="open ports and readable secrets",
        steps=(Step("check", "maintenance.audit"),),
        calendar="06:45",
        cron="45 6 * * *",
        delay=5 * _MINUTE,
        timeout=15 * _MINUTE,
    ),
    Job(
        name="updates",
        summary="pending updates of all hosts",
        steps=(
            # Old lists would hide updates. If this step fails, the next one reports them as a pending change.
            Step("run", "maintenance.refresh_lists", optional=True),
            Step("check", "maintenance.patch"),
        ),
        calendar="Mon 07:30",
        cron="30 7 * * 1",
        delay=15 * _MINUTE,
        timeout=_HOUR,
    ),
)


def fitting_jobs(inventory: Inventory, settings: ScheduleData) -> tuple[Job, ...]:
    """Return the jobs that fit the roles and settings of an inventory, each with the steps that fit."""
    jobs = [
        replace(job, steps=tuple(_with_settings(one, settings) for one in job.steps if _fits(one, inventory))) for job in JOBS
    ]
    return tuple(job for job in jobs if job.steps)


def backup_place_problems(inventory: Inventory, settings: ScheduleData) -> list[str]:
    """Say that the nightly backups of the database would stay on its members, although the operator has not chosen that."""
    chains = {step.chain for job in fitting_jobs(inventory, settings) for step in job.steps}
    has_bucket = any(_has(host, "galera.backup_bucket") for host in inventory.hosts.values())
    if "galera.backup" not in chains or "site.backup" in chains or has_bucket or settings.backup_host:
        return []
    return [
        (
            "Each backup of the database stays on the member that made it, and is lost with it. Name another host as"
            " schedule.backup_host in defaults.yaml, or declare galera.backup_bucket. If you have no other host, name a member."
        )
    ]


def _fits(step: Step, inventory: Inventory) -> bool:
    for role in step.also:
        if not any(host.has_parent_group(role) for host in inventory.hosts.values()):
            return False
    hosts = [host for host in inventory.hosts.values() if not step.role or host.has_parent_group(step.role)]
    return any(_has(host, step.key) for host in hosts) and not (step.unless and any(_has(host, step.unless) for host in hosts))


def _has(host: Host, key: str) -> bool:
    name, _, value = key.partition("=")
    found = next(filter(None, (_value(layer, name.split(".")) for layer in data_layers(host))), None)
    return not key or (found == value if value else found is not None)


def _value(data: Mapping[str, object], path: Sequence[str]) -> object:
    found: object = data
    for key in path:
        found = found.get(key) if isinstance(found, dict) else None
    return found


def _with_settings(step: Step, settings: ScheduleData) -> Step:
    """Add the parameters of backups from the inventory."""
    place = [f"storage_host={settings.backup_host}"] if settings.backup_host else []
    place += [f"folder={settings.backup_folder}"] if settings.backup_folder else []
    keep = f"keep_full={settings.keep_backups}"
    if step.chain == "galera.backup":
        return replace(step, words=(*place, keep), solution=" ".join([step.solution, *place, keep]))
    if step.chain in {"galera.list_backups", "galera.test_restore"}:
        return replace(step, words=(*step.words, *place), solution=" ".join([step.solution, *place, keep]))
    return step
