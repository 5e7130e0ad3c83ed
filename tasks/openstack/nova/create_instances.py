"""Create the instances of the inventory, and wait until they answer by SSH."""

from collections.abc import Mapping
from dataclasses import dataclass
from functools import partial

from nornir.core.inventory import Inventory
from nornir.core.task import Task

from nornir_stack import (
    BoundTask,
    Check,
    Node,
    OpenStackClient,
    RefusedError,
    Result,
    Run,
    Survey,
    TimedOutError,
    UsageError,
    bind,
    chain,
    hosts,
    parses_arguments,
    read_script,
    refuse,
    sh,
)
from nornir_stack.tasks.keys.door import add_known_host
from nornir_stack.tasks.openstack.declared.cloud_host import CLOUD, cloud_settings, skipped_cloud_blockers
from nornir_stack.tasks.openstack.declared.nova_settings import BOOT_VOLUME, Instance, InstanceSettings, NovaSettings
from nornir_stack.tasks.openstack.firewall.deploy import update_firewall
from nornir_stack.tasks.openstack.firewall.ports import has_private_floating_ips
from nornir_stack.tasks.openstack.nova.instances import instance_api as api
from nornir_stack.tasks.openstack.nova.instances.declared import declared_instances
from nornir_stack.tasks.openstack.nova.instances.images_flavors_keypairs import declared_item, flavor, image, keypair
from nornir_stack.tasks.openstack.nova.instances.instance_plan import (
    HostKey,
    InstanceState,
    Step,
    host_key_mismatch,
    instance_blocker,
    parse_host_keys,
    plan_steps,
)
from nornir_stack.tasks.openstack.nova.instances.virtual_ip import allow_virtual_ip
from nornir_stack.tasks.system.door import boot_seconds
from nornir_stack.tasks.vm.door import ssh_check
from nornir_stack.text import did_you_mean, format_duration, shorten_list

_BOOT_SECONDS = 900.0
_SSH_SECONDS = 1200.0  # an emulated instance needs minutes until its sshd runs
_PAUSE = 1.0
_SCAN = read_script("scan_host_keys.sh")


@dataclass(frozen=True)
class ReachableInstance:
    """The address at which an instance should answer, and the host keys on its console."""

    address: str = ""
    host_keys: tuple[str, ...] = ()


@chain("nova.deploy_instances", hosts=CLOUD, needs=[OpenStackClient])
def deploy_instances(run: Run) -> None:
    """Create the declared instances, with their images, flavors and key pairs, and wait until they answer by SSH.

    These are the hosts with `instance:`, and `nova.instances`. The SSH host keys of hosts are added to known_hosts.
    An existing instance keeps its ID. If it has another image, flavor or address, the chain refuses to change it.
    If a floating IP is in a private network, the chain first updates the rules of `openstack.deploy_firewall`.
    """
    settings = cloud_settings(run.inventory, NovaSettings)
    instances = declared_instances(run.inventory)
    ssh_from = _ssh_sources(run.inventory, instances)
    run.refuse(skipped_cloud_blockers(run.inventory))
    if not instances:
        raise RefusedError(
            "The inventory has no instances. Add hosts with the role instance, or `nova: instances:` to the host of the cloud."
        )

    if has_private_floating_ips(run.inventory):
        update_firewall(run)
    parts: list[BoundTask] = [bind(image, image=name) for name in settings.images]
    parts += [bind(flavor, flavor=name) for name in settings.flavors]
    parts += [bind(keypair, keypair=name) for name in settings.keypairs]
    if parts:
        run.stage("images, flavors and key pairs", parts, CLOUD)

    # Nova builds the other instances while `instance` completes the first.
    _, *others = instances
    tasks: list[BoundTask] = [bind(begin_instance, instance=name) for name in others]
    tasks += [bind(instance, instance=name) for name in instances]
    members = tuple(name for name, declared in instances.items() if isinstance(declared, InstanceSettings))
    missing = _list_missing(run, members)
    run.stage("instances", tasks, CLOUD)

    with_virtual_ip = [name for name, declared in instances.items() if declared.virtual_ip]
    if with_virtual_ip:
        run.stage("virtual IPs", [bind(allow_virtual_ip, instance=name) for name in with_virtual_ip], CLOUD)
    if members:
        answer = ssh_check(hosts(*members), timeout=boot_seconds(run.inventory, members, _SSH_SECONDS))
        run.stage("host keys", [bind(trust_host_keys, instances=members, new=missing)], CLOUD, after=answer)
    if ssh_from:
        _check_by_ssh(run, ssh_from)
    run.conclude(f"The cloud has the declared instances: {shorten_list(list(instances))}.")


def _list_missing(run: Run, instances: tuple[str, ...]) -> tuple[str, ...]:
    """Return those of the instances that the cloud does not have yet."""
    if not instances:
        return ()
    clouds = run.read(bind(missing_instances, instances=instances), CLOUD, name="new instances").require_all()
    (missing,) = clouds.values()
    return missing


def missing_instances(task: Task, *, instances: tuple[str, ...]) -> Result[tuple[str, ...]]:
    """List those of the declared instances that do not exist."""
    node = Node(task)
    cloud = OpenStackClient(node)
    missing = []
    for name in instances:
        read = partial(api.read_instance, name=name, desired=declared_item(task, "instances", name))
        if not cloud.read(f"instance {name}", read, ignore_pending=True).id:
            missing.append(name)
    return node.result(tuple(missing))


def _ssh_sources(inventory: Inventory, instances: Mapping[str, Instance]) -> dict[str, str]:
    """Map each instance with `check_ssh_from` to this host. Raise UsageError if the inventory does not have the host."""
    sources = {name: declared.check_ssh_from for name, declared in instances.items() if declared.check_ssh_from}
    for name, host in sources.items():
        if host not in inventory.hosts:
            raise UsageError(
                f"nova.instances.{name}.check_ssh_from: unknown host {host!r}{did_you_mean(host, inventory.hosts)}"
            )
    return sources


def _check_by_ssh(run: Run, ssh_from: Mapping[str, str]) -> None:
    """Check each instance from its host in `ssh_from`. A dry run leaves out the instances that do not exist yet."""
    status = bind(instance_status, instances=tuple(ssh_from))
    clouds = run.read(status, CLOUD, name="addresses").require_all()
    for targets in clouds.values():
        for name, target in targets.items():
            _check_server_at(run, name, target.address, ssh_from[name])


def _check_server_at(run: Run, name: str, address: str, source: str) -> None:
    """Wait until an instance answers `source` by SSH, then compare its host key with the keys on its console."""
    scan = bind(ssh_host_keys, address=address)
    timeout = boot_seconds(run.inventory, [name], _SSH_SECONDS)
    answers = Check(scan, partial(ssh_problems, instance=name, address=address), hosts(source), timeout=timeout)
    run.stage(f"{name} answers by SSH", [], hosts(source), after=answers)

    offered = run.read(scan, hosts(source), name=f"host keys of {name}", allow_missing=True).get(source, ())
    find_problems = partial(host_key_problems, instance=name, address=address, offered=offered)
    keys_match = Check(bind(instance_status, instances=(name,)), find_problems, CLOUD)
    run.stage(f"console of {name}", [], CLOUD, after=keys_match)


def ssh_problems(scanned: Survey[tuple[str, ...]], instance: str, address: str) -> list[str]:
    """List the hosts from which the instance does not answer by SSH."""
    silent = [f"{instance}: no answer by SSH at {address} from {host}." for host, keys in scanned.items() if not keys]
    return scanned.missing_problems() + silent


def host_key_problems(
    found: Survey[dict[str, ReachableInstance]], instance: str, address: str, offered: tuple[str, ...]
) -> list[str]:
    """Report another server at the instance's address."""
    targets = [instances[instance] for _, instances in found.items()]
    mismatches = (host_key_mismatch(instance, address, offered, target.host_keys) for target in targets)
    return found.missing_problems() + list(filter(None, mismatches))


@parses_arguments
def instance_status(task: Task, *, instances: tuple[str, ...]) -> Result[dict[str, ReachableInstance]]:
    """Show the addresses of instances, and the SSH host keys on their consoles.

    Args:
        instances: Names of instances in the inventory.
    """
    node = Node(task)
    cloud = OpenStackClient(node)
    found: dict[str, ReachableInstance] = {}
    for name in instances:
        read = partial(api.read_console, name=name, desired=declared_item(task, "instances", name))
        state, console = cloud.read(f"console of {name}", read)
        if state.id:
            found[name] = ReachableInstance(state.floating_ip or state.address, parse_host_keys(console))
    return node.result(found)


def trust_host_keys(task: Task, *, instances: tuple[str, ...], new: tuple[str, ...] = ()) -> None:
    """Add the SSH host keys of instances to known_hosts, as cloud-init prints them on the console.

    Nova keeps only the end of a long console. So the key is also saved as metadata of the instance.

    Args:
        instances: Names of hosts with `instance:`.
        new: Those that this run has created. Only they may replace a known key.

    Raises:
        RefusedError: An instance has another key than the known one.
        TimedOutError: A console shows no host keys.
    """
    node = Node(task)
    cloud = OpenStackClient(node)
    for name in instances:
        found = _wait_for_host_key(node, cloud, name, declared_item(task, "instances", name))
        if found.key and not found.is_saved:
            cloud.change(f"save the host key of {name}", partial(api.save_host_key, found=found), idempotent=True)
        if found.key:
            add_known_host(node, task.nornir.inventory.hosts[name], found.key, is_new=name in new)


def _wait_for_host_key(node: Node, cloud: OpenStackClient, name: str, desired: Instance) -> HostKey:
    found = node.wait_until(
        f"the console of {name} shows its host keys",
        lambda: cloud.read(f"host key of {name}", lambda c: api.read_host_key(c, name=name, desired=desired)),
        lambda now: now.key,
        timeout=_SSH_SECONDS,
        pause=_PAUSE,
        check=False,
    )
    if not (found.key or node.dry_run):
        raise TimedOutError(f"The console of {name} shows no SSH host keys. See `openstack console log show {name}`.")
    return found


def ssh_host_keys(task: Task, *, address: str) -> Result[tuple[str, ...]]:
    """Show the SSH host keys of the server at an address, or nothing if no server answers within 10 seconds.

    Args:
        address: The address, as this host reaches it.
    """
    node = Node(task)
    lines = node.read(sh(_SCAN, address, label=f"ssh-keyscan {address}")).text.splitlines()
    return node.result(tuple(line.partition(" ")[2] for line in lines if not line.startswith("#")))


def begin_instance(task: Task, *, instance: str) -> None:
    """Ask Nova for a missing instance, and do not wait for it. `nova.instance` completes it.

    Args:
        instance: The instance's name in the inventory.
    """
    node = Node(task)
    desired, cloud = declared_item(task, "instances", instance), OpenStackClient(node)
    if not node.dry_run:  # `instance` shows the change
        current = cloud.read(f"instance {instance}", lambda c: api.read_instance(c, instance, desired))
        if not current.id and not current.is_busy and (step := plan_steps(instance, current, desired)[0]).action == "boot":
            _run_step(cloud, instance, desired, step, "")


@parses_arguments
def instance(task: Task, *, instance: str) -> Result[InstanceState]:
    """Create an instance of the inventory, or complete it: volumes, floating IP. Start it if it is off.

    Args:
        instance: The instance's name in the inventory.

    Raises:
        RefusedError: Nova cannot create the instance, or the existing instance would have to be deleted first.
    """
    node = Node(task)
    desired, cloud = declared_item(task, "instances", instance), OpenStackClient(node)
    current = _wait_until_settled(node, cloud, instance, desired)
    for step in plan_steps(instance, current, desired):
        _run_step(cloud, instance, desired, step, current.id)
        if not node.dry_run:
            current = _wait_until_settled(node, cloud, instance, desired)
            refuse(instance_blocker(instance, current, desired))
    return node.result(lambda: cloud.read(f"instance {instance}", lambda c: api.read_instance(c, instance, desired)))


def _run_step(cloud: OpenStackClient, name: str, desired: Instance, step: Step, instance_id: str) -> None:
    volume = f"{name}-{step.volume}"
    if step.action == "boot":
        source = f"volume {name}-{BOOT_VOLUME}" if desired.disk else f"image {desired.image}"
        cloud.change(
            f"create instance {name}",
            lambda c: api.boot_instance(c, name, desired),
            diff=f"+{name} in {desired.project}: {source}, flavor {desired.flavor}, key pair {desired.keypair or '(none)'}\n",
        )
    elif step.action == "start":
        cloud.change(f"start instance {name}", lambda c: c.compute.start_server(instance_id), idempotent=True)
    elif step.action == "create volume":
        source = f" from image {desired.image}" if step.volume == BOOT_VOLUME else ""
        cloud.change(
            f"create volume {volume}",
            lambda c: api.create_volume(c, name, desired, step.volume),
            diff=f"+{volume} {desired.volume_sizes[step.volume]} GiB{source}\n",
        )
    elif step.action == "attach volume":
        cloud.change(f"attach volume {volume} to {name}", lambda c: api.attach_volume(c, name, desired, step.volume))
    else:
        cloud.change(
            f"add {desired.floating_ip or 'a floating IP'} of {desired.floating_ip_network} to {name}",
            lambda c: api.add_floating_ip(c, name, desired),
        )


def _wait_until_settled(node: Node, cloud: OpenStackClient, name: str, desired: Instance) -> InstanceState:
    """Wait until Nova and Cinder have finished their work on an instance."""
    current = node.wait_until(
        f"Nova has finished its work on {name}",
        lambda: cloud.read(f"instance {name}", lambda c: api.read_instance(c, name, desired)),
        lambda now: not now.is_busy,
        timeout=_BOOT_SECONDS,
        pause=_PAUSE,
        check=False,
    )
    if current.is_busy and not node.dry_run:
        doing = current.task_state or current.status
        minutes = format_duration(_BOOT_SECONDS, roughly=True)
        raise TimedOutError(f"The instance {name} is still {doing} after {minutes}. Check nova-compute: nova.node_status.")
    return current
