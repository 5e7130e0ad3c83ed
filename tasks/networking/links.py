"""Configure the links, routes and rules of a host as declared, now and at each boot. Roll back if the host is unreachable."""

from collections.abc import Mapping, Sequence
from dataclasses import replace

from nornir.core.task import Task

from nornir_stack import (
    Command,
    Duration,
    Node,
    Result,
    Rollback,
    WriteFile,
    apply_with_rollback,
    command,
    interrupts_host,
    parses_arguments,
    refuse,
    sh,
)
from nornir_stack.inventory import networks_of
from nornir_stack.tasks import system
from nornir_stack.tasks.networking.backends import networkd, networkmanager
from nornir_stack.tasks.networking.backends.base import HEADER, Backend, FileContent, Files
from nornir_stack.tasks.networking.backends.choose_backend import choose_backend, ovs_blocker
from nornir_stack.tasks.networking.devices import bond_mode, changed_vlans, offload, ovs_ports
from nornir_stack.tasks.networking.devices.interface_names import name_file
from nornir_stack.tasks.networking.planning.drift import (
    carrier_problems,
    check_applicable,
    problems,
    problems_by_link,
    virtual_ip_blockers,
)
from nornir_stack.tasks.networking.planning.link_order import is_ovs_port, kernel_devices, with_bridge_macs, with_implicit_links
from nornir_stack.tasks.networking.planning.management_path import (
    ipv6_blockers,
    management_blockers,
    port_blockers,
    vlan_parent_blockers,
)
from nornir_stack.tasks.networking.planning.removals import planned_removals, undeclared_link_blockers
from nornir_stack.tasks.networking.planning.settings_problems import networking_problems
from nornir_stack.tasks.networking.router.uplink_routes import with_upstream_routes
from nornir_stack.tasks.networking.settings import ROLLBACK_SECONDS, NetworkSettings
from nornir_stack.tasks.networking.state.applied_state import (
    APPLIED_STATE_FILE,
    AppliedState,
    format_applied_state,
    list_taken_over,
    parse_applied_state,
    released_ports,
    stale_routes_and_rules,
)
from nornir_stack.tasks.networking.state.inherited import (
    inherited_options,
    inherited_rules,
    inherited_settings,
    links_without_ipv6,
    multipath_blockers,
    source_blockers,
    undefined_device_blockers,
    unreplaced_options,
    with_inherited,
    with_kept_options,
)
from nornir_stack.tasks.networking.state.observe import NetworkState, dns_of_links, read_network
from nornir_stack.tasks.networking.uplink_settings import with_uplink_bridges
from nornir_stack.tasks.system.door import drop_in_path

NETWORKD_DROPIN = drop_in_path("systemd-networkd.service")
# When ovs-vswitchd starts, it sets the MAC addresses of its devices, and takes devices of its userspace datapath down for that.
# The kernel refuses a route that networkd adds at that moment (Network is down), and networkd does not try again. Debian has
# the same order for ifupdown (ovs-vswitchd.service: Before=networking.service). If Open vSwitch fails, networkd still starts.
_NETWORKD_ORDER = "[Unit]\nAfter=ovs-vswitchd.service\n"


@parses_arguments
@interrupts_host
def links(task: Task, *, timeout: Duration = ROLLBACK_SECONDS) -> Result[NetworkState]:
    """Configure the links, addresses, routes and rules that the inventory declares under `networking`.

    The task finds the host's network manager (networkd, ifupdown, netplan, NetworkManager or network scripts) and writes its
    files. Links that are not declared stay as they are. The value is the new state of the network.

    Args:
        timeout: Seconds in which the host must accept a new login and have the declared state.

    Raises:
        RolledBackError: The host was unreachable, had another state, or lost something that the dry run did not announce.
            So it restored its former network.
        RefusedError: The settings have errors, a device does not exist, several network managers are running, or the host
            would lose a virtual IP, or its management address in a way that neither a rollback nor a reboot repairs.
    """
    return configure_links(task, timeout=timeout)


def configure_links(task: Task, *, timeout: float = ROLLBACK_SECONDS) -> Result[NetworkState]:
    """Configure the declared network, and wait for the host's turn only if something differs.

    A deployment must pass the hosts that are as declared, even while a cluster is incomplete. Otherwise it could not repair that
    cluster. Use this with `serial=1`, so that the turns of other hosts do not outdate what it has read.
    """
    node = Node(task)
    now = read_network(node)
    applied = parse_applied_state(node.read_file(APPLIED_STATE_FILE))
    settings = check_settings(node, now, applied.devices)
    _apply(node, with_bridge_macs(with_implicit_links(settings), now), now, applied, timeout)
    return node.result(lambda: read_network(node)) if node.gate.changes else node.result(now)


def check_settings(node: Node, now: NetworkState, created: Mapping[str, str]) -> NetworkSettings:
    """Return the declared network with that of the uplinks, or raise RefusedError. `created` has the devices of earlier runs."""
    settings = with_uplink_bridges(node.host, now, created)
    if node.host.has_parent_group("router"):
        settings = with_upstream_routes(settings, node.inventory)
    found = networking_problems(node.name, settings, networks_of(node.host.defaults))
    _refuse([f"{NetworkSettings.key}.{problem.field}: {problem.text}" for problem in found], node)
    _refuse([*vlan_parent_blockers(settings, now), *ipv6_blockers(settings, now)], node)
    return settings


def _refuse(reasons: Sequence[str], node: Node) -> None:
    refuse([f"{node.name}: {reason}" for reason in reasons])


def _check_manager(node: Node, backend: Backend, settings: NetworkSettings, now: NetworkState) -> None:
    """Refuse links that the network manager would not configure."""
    if blocker := ovs_blocker(backend, settings, now):
        _refuse([blocker], node)
    if backend is networkmanager.BACKEND:
        _refuse(list(networkmanager.boot_blockers(settings, now)), node)


def _apply(node: Node, settings: NetworkSettings, now: NetworkState, applied: AppliedState, timeout: float) -> None:
    """Configure the network. `settings` include implicit links, `now` is the state before."""
    if not settings.links and not applied.files:
        return
    check_applicable(settings, now, node.name)
    backend = choose_backend(now, settings.manager, node.name)
    _check_manager(node, backend, settings, now)
    inherited = inherited_settings(settings, now, applied, backend.route_protocols)
    _refuse([*multipath_blockers(settings, inherited, now), *source_blockers(settings, inherited, now)], node)
    if backend.replaces_rules:
        inherited = replace(inherited, rules=inherited_rules(settings, inherited, now, applied))
    settings = with_inherited(settings, inherited)
    foreign = backend.foreign_config(node, settings, now)
    taken_over = list_taken_over(settings, now, applied)
    files = {**render_files(backend, settings, now, inherited, taken_over), **foreign.files}
    for path, lines in foreign.first_lines.items():
        files[path] = files[path]._replace(text=HEADER + lines + files[path].text.removeprefix(HEADER))
    _refuse(list(undefined_device_blockers(settings, now, foreign.created_links)), node)
    configured_by_others = foreign.configured_links if backend.replaces_definitions else None
    _refuse(list(management_blockers(settings, now, applied, configured_by_others)), node)
    if backend.replaces_definitions:
        _refuse(list(undeclared_link_blockers(settings, now, applied, foreign.configured_links)), node)
    if not backend.merges_ports:
        _refuse(list(port_blockers(settings, now, applied)), node)

    def remaining_problems(state: NetworkState) -> list[str]:
        stale = [f"not deleted: ip {words}" for words in stale_routes_and_rules(applied, settings, state)]
        ports = [f"{nic}: still a port of {master}" for nic, master in released_ports(applied, settings, state).items()]
        return [*problems(settings, state), *carrier_problems(settings, state), *stale, *ports]

    outdated = dict(files)
    stored = format_applied_state(applied.settings, applied.files, applied.inherited, applied.taken_over)
    if files[APPLIED_STATE_FILE].text == stored:
        del outdated[APPLIED_STATE_FILE]  # an older format alone does not touch the network
    steps = [*_write_steps(node, outdated), *_removal_steps(node, files, applied)]
    if any(link.tx_checksum_offload is False for link in settings.links.values()):
        system.packages(node.task, present=("ethtool",))
    reasons = remaining_problems(now)
    if steps or reasons or _undeclared_devices(settings, now, applied):
        written = [step.path for step in steps if isinstance(step, WriteFile)]
        touched = touched_links(backend, settings, now, written)
        _refuse(list(virtual_ip_blockers(touched, settings, applied.settings, now)), node)
        steps += change_commands(backend, settings, now, applied, written=written, has_steps=bool(steps))
        node.wait_for_turn()
        apply_with_rollback(
            node,
            steps,
            rollback=Rollback(
                [APPLIED_STATE_FILE, *files, *applied.files, offload.ENABLED_LINK],
                rollback_commands(backend, settings, now, applied),
            ),
            check=lambda node: remaining_problems(read_network(node)),
            timeout=timeout,
            why=[*reasons, *planned_removals(settings, now, applied)],
        )


def touched_links(backend: Backend, settings: NetworkSettings, now: NetworkState, written: Sequence[str]) -> set[str]:
    """Return the links that the network manager configures again, after these files are written."""
    touched = set(problems_by_link(settings, now))
    touched.update(backend.link_of_file(path) for path in written)
    if backend.applies_all_links or adopted_devices(backend, settings, now):
        touched.update(settings.links)
        touched.update(name for manager, name in now.configured_links if manager == "networkd")
    return touched | {name for name in settings.links if networkd.file_path(name, "network") in written}


def adopted_devices(backend: Backend, settings: NetworkSettings, now: NetworkState) -> list[str]:
    """List the masters that another program has created, and that networkd gets now, such as a bridge of libvirt."""
    if backend.name != "networkd":
        return []
    masters = [name for name, link in settings.links.items() if link.kind in {"bridge", "bond"} and link.ports]
    return [name for name in masters if name in now.links and f"netdev {name}" not in now.link_files]


def render_files(
    backend: Backend,
    settings: NetworkSettings,
    now: NetworkState,
    inherited: NetworkSettings | None = None,
    taken_over: Sequence[str] = (),
) -> Files:
    """Return all of our files: the network manager's, units of systemd, names of NICs, and the applied state.

    `settings` include what is `inherited`.
    """
    files = backend.render(settings, now.datapath, dns_of_links(settings, now), links_without_ipv6(settings, now))
    for name, text in inherited_options(settings, now, backend).items():
        path = backend.options_file(name, files)
        if path in files:
            files[path] = with_kept_options(files[path], text)
    for name in settings.links:
        path = networkd.file_path(name, "netdev")
        if path in files:
            kept = unreplaced_options(now.link_files.get(f"netdev {name}", ""), networkd.REPLACED_NETDEV)
            files[path] = with_kept_options(files[path], kept)
    if backend.uses_networkd and any(link.kind == "ovs-bridge" for link in settings.links.values()):
        files[NETWORKD_DROPIN] = FileContent(_NETWORKD_ORDER)
    devices = kernel_devices(settings)
    if names := [name for name, link in devices.items() if link.tx_checksum_offload is False]:
        files[offload.UNIT_FILE] = FileContent(offload.render_unit(names))
    for name, link in devices.items():
        if link.kind == "ethernet" and name in now.links and (mac := now.links[name].permanent_mac):
            path, text = name_file(name, mac)
            files[path] = FileContent(text)
    files[APPLIED_STATE_FILE] = FileContent(
        format_applied_state(settings, list(files), inherited or NetworkSettings(), taken_over)
    )
    return files


def _write_steps(node: Node, files: Files) -> list[Command | WriteFile]:
    """Return the steps that write the files that differ."""
    steps: list[Command | WriteFile] = []
    folders = set()
    for path, content in files.items():
        now = node.file_state(path)
        if now is not None and now.content == content.text.encode() and now.mode.lstrip("0") == content.mode.lstrip("0"):
            continue
        folder = path.rpartition("/")[0]
        if folder not in folders and node.file_state(folder) is None:
            steps.append(command("mkdir", "-p", folder))
        folders.add(folder)
        steps.append(WriteFile(path, content.text, content.mode))
    paths = {step.path for step in steps if isinstance(step, WriteFile)}
    if paths & {offload.UNIT_FILE, NETWORKD_DROPIN}:
        steps.append(command("systemctl", "daemon-reload"))
    if offload.UNIT_FILE in paths:
        steps.append(command("systemctl", "enable", offload.UNIT))
    return steps


def _removal_steps(node: Node, files: Files, applied: AppliedState) -> list[Command | WriteFile]:
    """Return the steps that delete files of an earlier run."""
    stale = [path for path in applied.files if path not in files and node.file_state(path) is not None]
    steps: list[Command | WriteFile] = []
    if offload.UNIT_FILE in stale:
        steps.append(command("systemctl", "disable", offload.UNIT))
    if stale:
        steps.append(command("rm", "-f", "--", *stale))
    return steps


def change_commands(
    backend: Backend,
    settings: NetworkSettings,
    now: NetworkState,
    applied: AppliedState,
    *,
    written: Sequence[str],
    has_steps: bool,
) -> list[Command]:
    """Return the commands after the files are written: delete what is no longer declared, and apply the rest.

    Args:
        backend: The host's network manager.
        settings: The declared network with implicit links.
        now: The state before the change.
        applied: What an earlier run applied.
        written: Paths of the files that changed.
        has_steps: True if files were written or deleted.
    """
    names = list(problems_by_link(settings, now))
    names += filter(None, map(backend.link_of_file, written))
    if has_steps:
        # A missing lease is not a difference, because a DHCP server may not answer. But the client must start with new files.
        names += _links_without_lease(settings, now)

    # Delete bridges last, after their NICs have their own addresses again. Other devices go first, which frees their ports.
    stale = _undeclared_devices(settings, now, applied)
    bridges = [name for name in stale if applied.devices[name] == "bridge"]
    commands = [_delete_device(name, applied.devices[name]) for name in stale if name not in bridges]
    commands += apply_commands(backend, settings, now, names, has_steps=has_steps)
    commands += [_delete_device(name, "bridge") for name in bridges]
    for nic, master in released_ports(applied, settings, now).items():
        commands.append(_release_port(nic, master, now))
    # The network manager may have deleted these already.
    for words in stale_routes_and_rules(applied, settings, now):
        commands.append(sh('ip "$@" 2>/dev/null; :', *words.split(), label=f"ip {words}"))
    return commands


def _links_without_lease(settings: NetworkSettings, now: NetworkState) -> list[str]:
    names = []
    for name, link in kernel_devices(settings).items():
        has_lease = name in now.links and now.links[name].dhcp_addresses
        if link.dhcp and not has_lease:
            names.append(name)
    return names


def apply_commands(
    backend: Backend, settings: NetworkSettings, now: NetworkState, names: Sequence[str], *, has_steps: bool
) -> list[Command]:
    """Return the commands that apply the files to these links. Open vSwitch goes first, because its devices have addresses."""
    devices = kernel_devices(settings)
    recreated = changed_vlans.affected(settings, now)
    affected = [name for name in devices if name in names or name in recreated]
    # Open vSwitch refuses a device that is a port of a Linux bridge or bond.
    ovs_nics = [name for name in devices if is_ovs_port(name, settings) and name in now.links]
    taken = [name for name in ovs_nics if now.links[name].master not in {"", "ovs-system"}]
    commands = [command("ip", "link", "set", "dev", name, "nomaster") for name in taken]
    commands += ovs_ports.apply_commands(settings, now) + changed_vlans.apply_commands(settings, now)
    if backend.changes_bond_mode:
        ports = [port for name in bond_mode.mismatched(settings, now) for port in settings.links[name].ports]
        affected += [name for name in devices if name in ports and name not in affected]
    else:
        commands += bond_mode.apply_commands(settings, now)
    if has_steps or affected:
        commands += backend.apply(affected, settings)
    if has_steps and adopted_devices(backend, settings, now):
        # After a reload, networkd 257 says "Failed to create netdev: File exists", and adds no port. Its start accepts the device.
        commands.append(command("systemctl", "restart", "systemd-networkd.service"))
    without_offload = [name for name in affected if settings.links[name].tx_checksum_offload is False]
    return commands + offload.apply_commands(without_offload)


def rollback_commands(backend: Backend, settings: NetworkSettings, now: NetworkState, applied: AppliedState) -> list[Command]:
    """Return the commands after the former files are restored: delete new devices, then restore Open vSwitch and the rest."""
    devices = kernel_devices(settings)
    new = [name for name, link in devices.items() if link.kind in {"bridge", "bond", "vlan"} and name not in now.links]
    commands = ovs_ports.rollback_commands(settings, now, released_ports(applied, settings, now))
    if new:
        script = 'for link; do ip link delete dev "$link" 2>/dev/null; done; :'
        commands.append(sh(script, *reversed(new), label=f"ip link delete {' '.join(new)}"))
    commands += changed_vlans.rollback_commands(settings, now)
    former = [link for path in applied.files if (link := backend.link_of_file(path)) in now.links]
    deleted = _undeclared_devices(settings, now, applied)
    commands += ovs_ports.recreate_bridges([name for name in deleted if name in now.bridges], now)
    existing = [name for name in devices if name in now.links]
    if backend is networkmanager.BACKEND:  # it would activate any profile of an idle link, even one without autoconnect
        existing = [name for name in existing if not now.networkmanager.is_idle(name)]
    commands += backend.rollback(list(dict.fromkeys([*existing, *former, *deleted])))
    if not backend.changes_bond_mode:
        commands += bond_mode.rollback_commands(settings, now)
    return commands


def _undeclared_devices(settings: NetworkSettings, now: NetworkState, applied: AppliedState) -> list[str]:
    """List the devices that an earlier run created, and that the inventory no longer has."""
    return [name for name in applied.devices if name not in settings.links and name in now.links]


def _release_port(nic: str, master: str, now: NetworkState) -> Command:
    """Remove a NIC from its bridge or bond, as the next boot would."""
    if master in now.bridges:
        return command("ovs-vsctl", "--timeout=30", "--if-exists", "del-port", master, nic)
    return command("ip", "link", "set", "dev", nic, "nomaster")


def _delete_device(name: str, kind: str) -> Command:
    if kind == "ovs-bridge":
        return command("ovs-vsctl", "--timeout=30", "--if-exists", "del-br", name)
    # NetworkManager deletes a device itself when its profile is deleted.
    is_gone = '! [ -e "/sys/class/net/$1" ]'
    return sh(f'{is_gone} || ip link delete dev "$1" || {is_gone}', name, label=f"ip link delete dev {name}")
