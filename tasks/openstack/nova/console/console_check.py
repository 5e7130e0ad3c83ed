"""Check the SPICE consoles of instances: the options in nova.conf, and the answer through Nova's proxy."""

import re
import struct
from dataclasses import dataclass, replace
from typing import ClassVar
from urllib.parse import parse_qs, urlsplit
from xml.sax.saxutils import unescape

from nornir.core.inventory import Inventory
from nornir.core.task import Task

from nornir_stack import Node, RefusedError, Result, Survey, UsageError, read_script, settings_of, sh
from nornir_stack.remote_files.ini import get_values
from nornir_stack.tasks.openstack.config.values import interpolate
from nornir_stack.tasks.openstack.nova.console.websocket import FirstReply, probe_websocket
from nornir_stack.tasks.openstack.services.topology_values import CONSOLE_PORT, ConsoleProxy
from nornir_stack.tasks.openstack.settings import OpenStackSettings
from nornir_stack.tasks.openstack.topology import CONTROLLER, address_of, console_proxy

NOVA_CONF = "/etc/nova/nova.conf"
_STATUS = read_script("console_status.sh")
_DEFINITION = re.compile(r"<uuid>(.+?)</uuid>\s*<nova:name>(.*?)</nova:name>")
_ALL_ADDRESSES = frozenset({"0.0.0.0", "::"})  # noqa: S104  compared, not bound
_TRUE = frozenset({"true", "1", "yes", "on"})
# The first message of a SPICE client (spice-protocol, SpiceLinkHeader and SpiceLinkMess): magic, version 2.2, size; then
# connection 0, the main channel, and one common capability: the client selects the authentication.
_BODY = struct.pack("<IBBIII", 0, 1, 0, 1, 0, 18) + struct.pack("<I", 0b1001)
SPICE = b"REDQ" + struct.pack("<III", 2, 2, len(_BODY)) + _BODY


@dataclass(frozen=True)
class RunningInstance:
    """An instance that runs, and the address of its SPICE server, or '' if it was started without SPICE."""

    id: str
    name: str
    spice_address: str


@dataclass(frozen=True)
class ConsoleConfig:
    """The console options in a host's nova.conf, and what they should fit.

    Attributes:
        enabled: SPICE is on.
        server_listen: The address at which QEMU listens.
        proxyclient_address: The address at which the proxy connects to QEMU.
        base_url: The URL that users get.
        has_certificate: The file names a certificate and its key.
        host_addresses: The addresses of the host.
        declared_url: The URL according to the inventory.
        is_compute_node: The host runs instances.
        has_proxy: The host runs the proxy.
        declared_address: The host's address according to the inventory.
        instances: The instances that run on the host.
    """

    COLUMNS: ClassVar = ("enabled", "server_listen", "base_url", "has_certificate")

    enabled: bool
    server_listen: str
    proxyclient_address: str
    base_url: str
    has_certificate: bool = False
    host_addresses: tuple[str, ...] = ()
    declared_url: str = ""
    is_compute_node: bool = True
    has_proxy: bool = False
    declared_address: str = ""
    instances: tuple[RunningInstance, ...] = ()


def console_status(task: Task) -> Result[ConsoleConfig]:
    """Show the console options in this host's nova.conf, and the SPICE address of each running instance."""
    node = Node(task)
    text = node.read_file(NOVA_CONF)
    if text is None:
        raise RefusedError(f"{node.name}: {NOVA_CONF} does not exist. Install Nova.", run="openstack.deploy")
    addresses, processes, definitions = node.read(sh(_STATUS, label="read addresses and consoles")).stdout.split("\035")
    return node.result(
        replace(
            parse_nova_conf(text, str(settings_of(task.host, OpenStackSettings).address or "")),
            host_addresses=tuple(line.split()[3].partition("/")[0] for line in addresses.splitlines()),
            declared_url=get_console_proxy(task.nornir.inventory).url,
            is_compute_node=task.host.has_parent_group("compute"),
            has_proxy=task.host.has_parent_group("controller"),
            declared_address=address_of(task.host),
            instances=parse_instances(processes, definitions),
        )
    )


def parse_instances(processes: str, definitions: str) -> tuple[RunningInstance, ...]:
    """Find Nova's instances among the running QEMUs.

    Args:
        processes: The arguments of each QEMU, one on a line, after the byte 036.
        definitions: The lines with IDs and names from libvirt's definitions.
    """
    found = []
    for uuid, name in _DEFINITION.findall(definitions):
        for arguments in (process.splitlines() for process in processes.split("\036")):
            if uuid in arguments:
                spice = arguments[arguments.index("-spice") + 1].split(",") if "-spice" in arguments else []
                address = next((word[5:] for word in spice if word.startswith("addr=")), "0.0.0.0" if spice else "")  # noqa: S104
                found.append(RunningInstance(uuid, unescape(name), address))
    return tuple(found)


def hard_reboot_warnings(survey: Survey[ConsoleConfig]) -> list[str]:
    """List the instances that still have their old console. Only a new QEMU process gets the new one."""
    return [
        f"{host}: the instance {instance.name}"
        f" {f'has its console at {instance.spice_address}' if instance.spice_address else 'was started without SPICE'}."
        f" Run `openstack server reboot --hard {instance.id}`."
        for host, config in survey.items()
        for instance in config.instances
        if instance.spice_address not in {*_ALL_ADDRESSES, config.declared_address}
    ]


def get_console_proxy(inventory: Inventory) -> ConsoleProxy:
    """Return the SPICE proxy, which runs on the controller."""
    names = CONTROLLER.resolve(inventory)
    proxies = {console_proxy(inventory.hosts[name]) for name in names}  # behind virtual IPs, all are the same
    if len(proxies) != 1:
        raise UsageError(f"The inventory has {len(names)} hosts with the role controller. The console proxy needs exactly one.")
    return proxies.pop()


def parse_nova_conf(text: str, address: str = "") -> ConsoleConfig:
    """Parse the console options of a nova.conf. Missing options have Nova's defaults.

    Args:
        text: The content of the file.
        address: The host's address, which is the default of `my_ip`.
    """

    def get_last(key: str, default: str, section: str = "spice") -> str:
        return interpolate(text, section, (get_values(text, section, key) or (default,))[-1], address)

    return ConsoleConfig(
        enabled=get_last("enabled", "false").lower() in _TRUE,
        server_listen=get_last("server_listen", "127.0.0.1"),
        proxyclient_address=get_last("server_proxyclient_address", "127.0.0.1"),
        base_url=get_last("html5proxy_base_url", "http://127.0.0.1:6082/spice_auto.html"),
        has_certificate=bool(get_last("cert", "", "DEFAULT")) and bool(get_last("key", "", "DEFAULT")),
    )


def console_problems(survey: Survey[ConsoleConfig]) -> list[str]:
    """List why users would not see the consoles of instances."""
    problems = survey.missing_problems()
    hosts: dict[str, str] = {}  # the address at which the proxy connects, to the first host that has it
    for host, config in survey.items():
        if not config.enabled:
            problems.append(f"{host}: [spice] enabled is not true in nova.conf, so its instances have no SPICE console.")
            continue
        if config.base_url != config.declared_url:
            problems.append(f"{host}: users get the URL {config.base_url} (html5proxy_base_url), not {config.declared_url}.")
        serves_users = f":{CONSOLE_PORT}/" in config.base_url  # not through Apache
        if config.has_proxy and serves_users and config.base_url.startswith("https:") and not config.has_certificate:
            problems.append(f"{host}: users get an https URL, but the proxy has no certificate ([DEFAULT] cert and key).")
        if config.is_compute_node:
            address = config.proxyclient_address
            problems += _address_problems(host, config)
            if address in hosts:
                problems.append(f"{hosts[address]} and {host} have the same server_proxyclient_address: {address}.")
            hosts.setdefault(address, host)
    return problems


def _address_problems(host: str, config: ConsoleConfig) -> list[str]:
    problems, address = [], config.proxyclient_address
    if config.host_addresses and address not in config.host_addresses:
        problems.append(
            f"{host}: the proxy connects to {address} (server_proxyclient_address), but the host has only"
            f" {', '.join(config.host_addresses)}."
        )
    if config.server_listen not in {*_ALL_ADDRESSES, address}:
        problems.append(f"{host}: the proxy connects to {address}, but QEMU listens at {config.server_listen} (server_listen).")
    return problems


def probe_spice(url: str) -> FirstReply:
    """Return the first reply of the SPICE server behind a console's URL. The proxy's WebSocket needs the token of the URL."""
    parts = urlsplit(url)
    token = (parse_qs(parts.query).get("token") or [""])[0]
    return probe_websocket(f"{parts.scheme}://{parts.netloc}/websockify?token={token}", SPICE, cookie=f"token={token}")


def spice_problem(reply: FirstReply, host: str) -> str:
    """Explain why a reply is not from a SPICE server, or return ''. A SPICE server's reply begins with REDQ."""
    if reply.data.startswith(b"REDQ"):
        return ""
    if reply.data:
        return f"The server behind the console proxy is not a SPICE server. It answers {reply.data[:16]!r}."
    return (
        f"The console page works, but the proxy does not reach QEMU: {reply.problem or 'no answer'}. Check [spice]"
        f" server_proxyclient_address in nova.conf on {host}, and read the log of nova-spicehtml5proxy."
    )
