"""Hypervisors for tests that run tasks: libvirt's test driver, and a scripted shell that sees the same files.

The test driver has no streams, hotplug, resizing or migration. `Hypervisor` adds them, and notes the calls that a task makes.
"""

from __future__ import annotations

import hashlib
import re
import uuid
from contextvars import ContextVar
from io import BytesIO
from typing import TYPE_CHECKING, Any
from xml.etree import ElementTree as ET

import libvirt
from nornir.core.inventory import ConnectionOptions

from nornir_stack import hosts
from nornir_stack.connections.libvirt import LibvirtConnection
from nornir_stack.errors import ConnectError
from nornir_stack.tasks.vm.libvirt_xml.domain import NAMESPACE, DiskAttachment, disk_xml, nic_xml
from nornir_stack.tasks.vm.migration.manifest import CHECKSUMS, STAMP_FORMAT
from nornir_stack.tasks.vm.migration.preflight import PARTIAL_SUFFIX
from tests.unit.fleets import fleet

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping
    from pathlib import Path

    import pytest
    from nornir.core import Nornir

    from nornir_stack.commands import Command
    from tests.unit.scripted import ScriptedHost, Site

HV1 = hosts("hv1")
MIB = 1 << 20
ROOT_DISK, DATA_DISK, SEED_DISK = "/pool/vm1-root.qcow2", "/pool/vm1-data.qcow2", "/pool/vm1-seed.raw"
IMAGE = "/pool/cloud-aaaaaaaaaaaa.qcow2"
KEY = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIJ7Rk3bKZ0qgYkWwC1r3K3x0b8c5m2nq9p0QwErTyUiO"
OURS = f"<stack:machine xmlns:stack='{NAMESPACE}'><stack:host_key>{KEY}</stack:host_key></stack:machine>"
NOVAS = "<nova:instance xmlns:nova='http://openstack.org/xmlns/libvirt/nova/1.1'/>"
_DOMAIN = """<domain type='qemu'><name>{name}</name><metadata>{metadata}</metadata><memory>65536</memory><vcpu>1</vcpu>
<os><type arch='x86_64' machine='q35'>hvm</type></os><devices>{devices}</devices></domain>"""
_CAPABILITIES = """<capabilities><guest><arch name='x86_64'><machine>q35</machine><domain type='qemu'/></arch></guest>
</capabilities>"""
_IN_CHANGE: ContextVar[bool] = ContextVar("in_change", default=False)
# The calls that `Hypervisor.calls` lists.
_NOTED = {
    "Domain": "create shutdown destroy undefineFlags revertToSnapshot attachDeviceFlags detachDeviceFlags blockResize migrate3",
    "Network": "create destroy undefine update",
    "StoragePool": "create destroy delete undefine",
    "StorageVol": "delete resize upload",
}
# Other calls that the test driver does not have, or not completely.
_ADDED = {"Network": "XMLDesc", "StoragePool": "XMLDesc createXML", "StorageVol": "infoFlags download"}


def disk(serial: str, path: str, target: str = "vdb", **options: Any) -> str:
    return disk_xml(DiskAttachment(serial, path, **options), target)


def inventory() -> Nornir:
    """Return the hypervisors hv1, hv2 and hv3. The inventory declares vm1 on hv1, as `Hypervisor.add_vm` defines it."""
    nr = fleet({"hypervisor": ["hv1", "hv2", "hv3"], "vm": ["vm1"], "network": [], "storage": []})
    nr.inventory.defaults.data["networks"] = {"control": {"cidr": "10.0.0.0/24"}}
    for name, host in nr.inventory.hosts.items():
        host.defaults = nr.inventory.defaults
        if name == "vm1":
            continue
        host.connection_options["libvirt"] = ConnectionOptions(extras={"uri": name})
        host.data["connection"] = "local"
        host.data["hypervisor"] = {
            "networks": {"control": {"bridge": "virbr1"}},
            "pools": {"default": {"path": "/pool"}},
            "images": {"debian": {"source": "/image", "sha256": "a" * 64}},
            "accelerator": "emulated",
        }
    vm = nr.inventory.hosts["vm1"]
    vm.hostname = "10.0.0.11"
    sizes = {"cpus": 1, "memory": "64M", "disk": "1M", "console": "none"}
    vm.data["vm"] = {"hypervisor": "hv1", "networks": {"control": vm.hostname}, "authorized_keys": [KEY], **sizes}
    return nr


def declare(site: Site, host: str, **settings: Any) -> None:
    """Replace settings of vm1 or of a hypervisor in the inventory."""
    key = "vm" if host == "vm1" else "hypervisor"
    data = site.nr.inventory.hosts[host].data
    data[key] = {**data[key], **settings}


def token_in(text: str) -> str:
    (token,) = set(re.findall(r"confirm=(\w+)", text))
    return str(token)


class _Stream:
    """Has the methods of `virStream`. It takes only a part of short data, as a full socket does."""

    def __init__(self) -> None:
        self.buffer = BytesIO()
        self.finish: Callable[[], object] = lambda: None
        self.abort = self.finish

    def recv(self, length: int) -> bytes:
        return self.buffer.read(length)

    def send(self, data: bytes) -> int:
        is_small = len(data) < 100
        return self.buffer.write(data[:3] if is_small else data)


class Hypervisor:
    """A hypervisor with the running pool `default` in /pool, and the running network `control` on virbr1.

    Attributes:
        link: Its libvirt.
        calls: What tasks did to its VMs, networks, pools and volumes, in order, such as `destroy vm1`.
        files: Path to content, for all volumes.
        locked: The files that a running VM has open, here or on another hypervisor.
        inode: That of all its files. Hypervisors with the same number share their storage.
        free: Bytes that are free in each pool.
        guests_obey: With False, guests ignore the request to shut down or to release a device.
        migration_flags: Those of the last live migration from here.
    """

    def __init__(self, shell: ScriptedHost, node_file: Path) -> None:
        self.shell = shell
        self.link = libvirt.open(f"test://{node_file}")
        self.calls: list[str] = []
        self.files: dict[str, bytes] = {}
        self.locked: set[str] = set()
        self.unreadable: set[str] = set()
        self.inode = int(shell.name.removeprefix("hv"))
        self.free = 100 * MIB
        self.guests_obey = True
        self.migration_flags = 0
        self._events: dict[str, Callable[[], object]] = {}
        self.link.close = lambda: 0  # tests look at it after the run
        self.link.isAlive = lambda: shell.reachable
        self.link.newStream = _Stream
        self.link.getCapabilities = lambda: _CAPABILITIES
        self._network_definitions: dict[str, str] = {}
        self._define_network, self.link.networkDefineXML = self.link.networkDefineXML, self._remember_network
        self.add_pool("default", "/pool")
        self.add_network("control", "virbr1")
        self._answer_shell()

    def add_pool(self, name: str, folder: str) -> None:
        kind, source = "dir", ""
        if folder.startswith("/dev/"):
            kind, source = "logical", f"<source><name>{name}</name></source>"
        xml = f"<pool type='{kind}'><name>{name}</name>{source}<target><path>{folder}</path></target></pool>"
        pool = self.link.storagePoolDefineXML(xml)
        pool.create()
        pool.setAutostart(1)

    def add_network(self, name: str, bridge: str) -> None:
        xml = f"<network><name>{name}</name><uuid>{uuid.uuid4()}</uuid><bridge name='{bridge}'/></network>"
        network = self.link.networkDefineXML(xml)
        network.create()
        network.setAutostart(1)

    def add_volume(self, path: str, *, size: int = MIB, backing: str = "") -> None:
        """Add a volume, or replace it. Its content names the hypervisor and the path."""
        folder, _, name = path.rpartition("/")
        if path in self.files:
            self.link.storageVolLookupByPath(path).delete()
        more = "<target><format type='qcow2'/></target>"
        if backing:
            more += f"<backingStore><path>{backing}</path><format type='qcow2'/></backingStore>"
        (pool,) = [pool for pool in self.link.listAllStoragePools() if f"<path>{folder}</path>" in pool.XMLDesc()]
        pool.createXML(f"<volume><name>{name}</name><capacity>{size}</capacity>{more}</volume>")
        self.files[path] = f"{self.shell.name}:{path}".encode()

    def add_vm(self, name: str = "vm1", *devices: str, state: str = "running", metadata: str = OURS) -> None:
        """Add a VM with a root disk, a NIC on `control`, and more devices. It is `running`, `paused` or `off`."""
        root = f"/pool/{name}-root.qcow2"
        self.add_volume(root)
        all_devices = "".join([disk("root", root, "vda"), nic_xml(name, "control"), *devices])
        domain = self.link.defineXML(_DOMAIN.format(name=name, metadata=metadata, devices=all_devices))
        domain.setAutostart(1)
        if state != "off":
            domain.create()
        if state == "paused":
            domain.suspend()

    def vm(self, name: str = "vm1") -> libvirt.virDomain:
        return self.link.lookupByName(name)

    @property
    def vms(self) -> dict[str, bool]:
        """Each VM, and whether it runs."""
        return {domain.name(): bool(domain.isActive()) for domain in self.link.listAllDomains()}

    def before(self, event: str, action: Callable[[], object]) -> None:
        """Call `action` once, before a call as `calls` lists it, or before a shell command that begins with `event`."""
        self._events[event] = action

    def fail(self, call: str) -> None:
        """Make libvirt refuse a call once."""

        def refuse() -> None:
            raise libvirt.libvirtError("refused by the test")

        self.before(call, refuse)

    def _happen(self, line: str) -> None:
        for event in list(self._events):
            if line.startswith(event):
                self._events.pop(event)()

    # The shell

    def _answer_shell(self) -> None:
        self._answer_paths(STAMP_FORMAT, self._stamp)  # first, because disk_locks.sh contains this text too
        self._answer_paths("look for other users of the disks", self._list_image_files)
        self._answer_paths("look for open disks", self._describe_lock)
        self._answer_paths("look for the files of", self._describe_lock)
        self._answer_paths(CHECKSUMS, self._checksum)
        self._answer_paths("look for free space", self._describe_space)
        self._answer_paths("look for copies with temporary names", self._uncommitted)
        self._answer_paths("rename the copies", self._rename)
        self.shell.answer("read the ports of the bridges", "management eth0\n")

    def _answer_paths(self, text: str, answer: Callable[[str], str]) -> None:
        """Answer a command with the lines for each path in its arguments."""

        def reply(command: Command) -> str:
            self._happen(command.line)
            lines = [answer(word) for word in command.argv if word.startswith("/")]
            return "".join(f"{line}\n" for line in lines if line)

        self.shell.answer(text, reply)

    def _stamp(self, path: str) -> str:
        return f"{self.inode} 1.0" if path in self.files else ""

    def _list_image_files(self, path: str) -> str:
        line = f"{self.inode}:{path} {path}"
        return f"{line}\nunreadable {path}" if path in self.unreadable else line

    def _describe_lock(self, path: str) -> str:
        lock = "held" if path in self.locked else "free"
        return f"{lock} {self._stamp(path) or 'absent absent'} {path}"

    def _checksum(self, path: str) -> str:
        if path not in self.files:
            return f"absent {path}"
        return f"{hashlib.sha256(self.files[path]).hexdigest()} {path}"

    def _describe_space(self, path: str) -> str:
        room = f"room 1 {self.free} 1 {path}"
        return f"there {len(self.files[path])} {path}\n{room}" if path in self.files else room

    def _uncommitted(self, path: str) -> str:
        is_committed = path in self.files and path + PARTIAL_SUFFIX not in self.files
        return "" if is_committed else path

    def _rename(self, path: str) -> str:
        content = self.files[path + PARTIAL_SUFFIX]
        self.link.storageVolLookupByPath(path + PARTIAL_SUFFIX).delete()
        self.add_volume(path)
        self.files[path] = content
        return ""

    # libvirt

    def _remember_network(self, xml: str) -> libvirt.virNetwork:
        network = self._define_network(xml)
        self._network_definitions[network.name()] = xml
        return network

    def call(self, real: Callable[..., Any], target: Any, *arguments: Any) -> Any:
        """Note a call of libvirt, and make it."""
        kind, method = type(target).__name__.removeprefix("vir"), real.__name__
        if _IN_CHANGE.get() and method in _NOTED[kind].split():
            name = target.path() if kind == "StorageVol" else target.name()
            line = f"{method.removesuffix('Flags')} {name}"
            self._happen(line)
            self.calls.append(line)
        return self._make_call(kind, real, target, *arguments)

    def _make_call(self, kind: str, real: Callable[..., Any], target: Any, *arguments: Any) -> Any:
        method = real.__name__
        match kind, method:
            case "Domain", "undefineFlags":
                arguments = (arguments[0] & libvirt.VIR_DOMAIN_UNDEFINE_SNAPSHOTS_METADATA,)  # it lacks other flags
            case _, "XMLDesc":
                arguments = ()  # libvirt 9 has no flag for the definition here
            case "Network", "create":
                self._define_network(self._network_definitions[target.name()])  # it would start the earlier one
            case "Domain", "shutdown" | "detachDeviceFlags" if not self.guests_obey:
                return 0
            case "Domain", "attachDeviceFlags" | "detachDeviceFlags":
                return self._change_device(target, *arguments, attach=method.startswith("attach"))
            case "Domain", "migrate3":
                return self._migrate(target, *arguments)
            case _, "blockResize" | "resize":
                self.calls[-1] += " to " + " ".join(map(str, arguments))
                return 0
            case "StorageVol", _:
                return self._call_volume(real, target, *arguments)
        result = real(target, *arguments)
        if method == "createXML":
            self.files[result.path()] = b""
        return result

    def _call_volume(self, real: Callable[..., Any], volume: libvirt.virStorageVol, *arguments: Any) -> Any:
        path = volume.path()
        match real.__name__:
            case "infoFlags":
                return [0, volume.info()[1], len(self.files[path])]
            case "download":
                arguments[0].buffer = BytesIO(self.files[path])
            case "upload":
                stream = arguments[0]
                stream.finish = lambda: self.files.update({path: stream.buffer.getvalue()})
            case "delete":
                real(volume)
                del self.files[path]
        return 0

    def _change_device(self, domain: libvirt.virDomain, device: str, flags: int, *, attach: bool) -> None:
        config, live = domain.XMLDesc(libvirt.VIR_DOMAIN_XML_INACTIVE), domain.XMLDesc()
        if flags & libvirt.VIR_DOMAIN_AFFECT_LIVE:
            token = _IN_CHANGE.set(False)
            domain.destroy()  # the test driver changes a running VM only in this way
            _IN_CHANGE.reset(token)
            self.link.createXML(_with_device(live, device, attach=attach))
        if flags & libvirt.VIR_DOMAIN_AFFECT_CONFIG:
            config = _with_device(config, device, attach=attach)
        self.link.defineXML(config)

    def _migrate(self, domain: libvirt.virDomain, target: libvirt.virConnect, _: object, flags: int) -> None:
        self.migration_flags = flags
        token = _IN_CHANGE.set(False)
        target.defineXML(domain.XMLDesc(libvirt.VIR_DOMAIN_XML_INACTIVE)).create()
        domain.destroy()
        domain.undefine()
        _IN_CHANGE.reset(token)


def _with_device(xml: str, device_xml: str, *, attach: bool) -> str:
    """Add a device to a VM, or remove the device with the same MAC address or target."""
    root, device = ET.fromstring(xml), ET.fromstring(device_xml)  # noqa: S314  written by libvirt and the task
    (devices,) = root.findall("devices")
    if attach:
        devices.append(device)
    else:
        tag, attribute = ("mac", "address") if device.tag == "interface" else ("target", "dev")
        value = device.findall(tag)[0].get(attribute)
        devices.remove(devices.findall(f"*/{tag}[@{attribute}='{value}']/..")[0])
    return ET.tostring(root, encoding="unicode")


def connect_hypervisors(site: Site, folder: Path, patch: pytest.MonkeyPatch) -> Mapping[str, Hypervisor]:
    """Give each hypervisor of `inventory` its own test driver."""
    node_file = folder / "node.xml"
    node_file.write_text("<node><memory>8388608</memory></node>")
    hypervisors = {name: Hypervisor(site[name], node_file) for name in ("hv1", "hv2", "hv3")}
    owners = {hypervisor.link: hypervisor for hypervisor in hypervisors.values()}
    real_change = LibvirtConnection.change

    def connect(uri: str, **_: bool) -> libvirt.virConnect:
        if not site[uri].reachable:
            raise ConnectError(f"{uri}: no answer")
        return hypervisors[uri].link

    def change(connection: LibvirtConnection, function: Callable[[libvirt.virConnect], Any]) -> Any:
        token = _IN_CHANGE.set(True)
        try:
            return real_change(connection, function)
        finally:
            _IN_CHANGE.reset(token)

    def intercept(kind: str, method: str) -> None:
        real = getattr(getattr(libvirt, f"vir{kind}"), method)

        def call(target: Any, *arguments: Any) -> Any:
            link = target
            while not isinstance(link, libvirt.virConnect):  # a volume may have its pool here
                link = link._conn
            return owners[link].call(real, target, *arguments)

        patch.setattr(f"libvirt.vir{kind}.{method}", call)

    for kind, methods in [*_NOTED.items(), *_ADDED.items()]:
        for method in methods.split():
            intercept(kind, method)
    patch.setattr("nornir_stack.connections.libvirt._connect", connect)
    patch.setattr(LibvirtConnection, "change", change)
    return hypervisors
