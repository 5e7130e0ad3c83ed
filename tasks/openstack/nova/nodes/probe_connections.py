"""Try the connections that a migration needs, before an instance depends on them."""

from collections.abc import Mapping

from nornir.core.task import Task

from nornir_stack import Command, Node, Result, command, sh
from nornir_stack.remote_files.ini import get_values
from nornir_stack.tasks.openstack.services.nova import COMPUTE_CONF, NOVA_CONF
from nornir_stack.text import url_host

_SECONDS = "30"
_TIMED_OUT = 124  # timeout(1)
# libvirt gives QEMU one of the ports 49152 to 49215 (qemu.conf). The last one is nearly always free, so it refuses a connection.
# A firewall gives no answer, or another one.
_TRY_QEMU_PORT = """LC_ALL=C timeout 10 bash -c ': </dev/tcp/$0/49215' "$1" 2>&1 | grep -q 'Connection refused' ||
{ echo 'a firewall blocks the ports 49152 to 49215' >&2; exit 1; }"""


def probe_migration(task: Task, *, targets: Mapping[str, str], live: bool, cold: bool) -> Result[tuple[str, ...] | None]:
    """Connect from this compute node to others, as Nova and libvirt do during a migration.

    Args:
        targets: Compute node to its address.
        live: Try what running instances need.
        cold: Try what stopped instances need.

    Returns:
        A sentence for each node that it does not reach. None if Nova's configuration is elsewhere, such as in a container.
    """
    node = Node(task)
    config = "\n".join(node.read_file(path) or "" for path in (NOVA_CONF, COMPUTE_CONF))
    if not config.strip():
        return node.result(None)
    if "libvirt" not in _last_value(config, "DEFAULT", "compute_driver"):
        return node.result(())

    problems = []
    for target, address in targets.items():
        for kind, probe in _list_probes(config, address, live=live, cold=cold):
            output = node.read(probe, exit_codes=None)
            if not output.ok:
                reason = "no answer" if output.exit_code == _TIMED_OUT else output.stderr.strip().rpartition("\n")[2]
                problems.append(f"{node.name} cannot migrate {kind} instances to {target}: {reason.rstrip('.')}.")
                break
    return node.result(tuple(problems))


def _list_probes(config: str, address: str, *, live: bool, cold: bool) -> list[tuple[str, Command]]:
    """List the commands that must succeed, each with the kind of instances that depend on it."""
    probes = []
    if live:
        probes.append(("running", command("timeout", _SECONDS, "virsh", "--connect", migration_uri(config, address), "uri")))
    if live and _last_value(config, "libvirt", "live_migration_tunnelled").lower() != "true":
        probes.append(("running", sh(_TRY_QEMU_PORT, address, label=f"try a port of QEMU at {address}")))
    if cold:
        login = ("runuser", "-u", "nova", "--", "ssh", "-o", "BatchMode=yes", address, "true")
        probes.append(("stopped", command("timeout", _SECONDS, *login)))
    return probes


def migration_uri(config: str, address: str) -> str:
    r"""Return the URI by which libvirt reaches another node (nova/virt/libvirt/driver.py, `_live_migration_uri`).

    >>> migration_uri("[libvirt]\nlive_migration_scheme = tls\n", "10.0.0.2")
    'qemu+tls://10.0.0.2/system'
    """
    scheme = _last_value(config, "libvirt", "live_migration_scheme") or "tcp"
    uri = _last_value(config, "libvirt", "live_migration_uri") or f"qemu+{scheme}://%s/system"
    return uri.replace("%s", url_host(address))


def _last_value(config: str, section: str, key: str) -> str:
    return "".join(get_values(config, section, key)[-1:])
