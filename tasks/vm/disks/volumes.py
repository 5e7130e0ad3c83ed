"""Volumes in the storage pools of a hypervisor: create, enlarge, copy and delete them."""

from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from xml.etree import ElementTree as ET

lazy from libvirt import (
    VIR_CONNECT_LIST_DOMAINS_ACTIVE,
    VIR_CONNECT_LIST_STORAGE_POOLS_ACTIVE,
    VIR_DOMAIN_BLOCK_RESIZE_BYTES,
    VIR_ERR_NO_STORAGE_VOL,
    VIR_STORAGE_VOL_GET_PHYSICAL,
    libvirtError,
    virConnect,
    virStoragePool,
    virStorageVol,
)

from nornir_stack import LibvirtClient, Node, RefusedError, Size, observe
from nornir_stack.tasks.vm.libvirt_xml.diff import parse_xml
from nornir_stack.tasks.vm.libvirt_xml.domain import disk_paths, read_domain_xml

_SECTOR = 512


@dataclass(frozen=True)
class VolumeSpec:
    """A volume to create.

    `backing` is the image that a qcow2 file is based on. `copy_of` is the image whose contents a raw file or a logical volume
    gets, since these have no backing file. `exact_name` is for a file whose name gets no extension.
    """

    pool: str
    name: str
    size: Size
    logical: bool = False
    backing: str = ""
    copy_of: str = ""
    raw: bool = False
    exact_name: bool = False

    @property
    def volume_name(self) -> str:
        """Return its name in the pool."""
        return self.name if self.logical or self.exact_name else f"{self.name}.{self.format}"

    @property
    def format(self) -> str:
        return "raw" if self.logical or self.raw or self.exact_name else "qcow2"


@dataclass(frozen=True)
class Volume:
    """An existing volume."""

    path: str
    capacity: Size


def volume_xml(spec: VolumeSpec) -> str:
    """Write the XML of a volume (https://libvirt.org/formatstorage.html). Only a logical volume gets all its space now."""
    root = ET.Element("volume")
    ET.SubElement(root, "name").text = spec.volume_name
    ET.SubElement(root, "capacity", unit="bytes").text = str(int(spec.size))
    ET.SubElement(root, "allocation", unit="bytes").text = str(int(spec.size)) if spec.logical else "0"
    if spec.logical:
        return ET.tostring(root, encoding="unicode")
    target = ET.SubElement(root, "target")
    ET.SubElement(target, "format", type=spec.format)
    if spec.format == "qcow2":  # libvirt's default is 0.10, which cannot store the checkpoints of incremental backups
        ET.SubElement(target, "compat").text = "1.1"
    permissions = ET.SubElement(target, "permissions")
    ET.SubElement(permissions, "mode").text = "0600"
    if spec.backing:
        backing = ET.SubElement(root, "backingStore")
        ET.SubElement(backing, "path").text = spec.backing
        ET.SubElement(backing, "format", type="qcow2")
    return ET.tostring(root, encoding="unicode")


def list_volumes(link: virConnect) -> dict[str, dict[str, Volume]]:
    """Map each active pool to its volumes by name."""
    return {
        pool.name(): dict(_query_volumes(pool, lambda each: (each.name(), Volume(each.path(), Size(each.info()[1])))))
        for pool in _active_pools(link)
    }


def map_volumes[T](link: virConnect, query: Callable[[virStorageVol], T]) -> list[T]:
    """Call `query` with each volume of the active pools, and return the answers."""
    return [answer for pool in _active_pools(link) for answer in _query_volumes(pool, query)]


def _query_volumes[T](pool: virStoragePool, query: Callable[[virStorageVol], T]) -> list[T]:
    """Skip volumes that disappear meanwhile. Other programs create temporary files in the folder of a pool."""
    found = []
    for each in pool.listAllVolumes():
        try:
            found.append(query(each))
        except libvirtError as error:
            if error.get_error_code() != VIR_ERR_NO_STORAGE_VOL:
                raise
    return found


def _active_pools(link: virConnect) -> list[virStoragePool]:
    return list(link.listAllStoragePools(VIR_CONNECT_LIST_STORAGE_POOLS_ACTIVE))


def backing_files(link: virConnect) -> set[str]:
    """Return the paths of all volumes that are the backing file of another one."""
    return {path for path in map_volumes(link, lambda each: parse_xml(each.XMLDesc()).findtext("backingStore/path")) if path}


def create_volume(virt: LibvirtClient, spec: VolumeSpec, content: bytes = b"", *, replace: bool = False) -> None:
    """Create a volume. After a failure the volume is deleted again.

    Args:
        virt: The hypervisor.
        spec: The volume.
        content: Is written to it.
        replace: Delete an existing volume of this name first. Use this only for volumes without data.
    """
    xml = volume_xml(spec)

    def create(link: virConnect) -> None:
        pool = link.storagePoolLookupByName(spec.pool)
        old = next((each for each in pool.listAllVolumes() if each.name() == spec.volume_name), None)
        if old is not None and replace:
            old.delete()
        elif old is not None:  # libvirt still lists a file that another program deleted
            pool.refresh()
        volume = pool.createXMLFrom(xml, link.storageVolLookupByPath(spec.copy_of)) if spec.copy_of else pool.createXML(xml)
        try:
            if volume.info()[1] < spec.size:  # a raw copy is only as large as its image
                volume.resize(spec.size)
            if content:
                _upload(link, volume, content)
        except BaseException:  # also on Ctrl-C: an incomplete disk must not stay
            volume.delete()
            raise

    origin = f", based on {spec.backing}" if spec.backing else f", a copy of {spec.copy_of}" if spec.copy_of else ""
    virt.change(f"create disk {spec.volume_name} in {spec.pool}: {spec.size}{origin}", create)


def delete_volume(virt: LibvirtClient, spec: VolumeSpec) -> None:
    """Delete a volume that was just created."""
    where = f"{spec.volume_name} in {spec.pool}"
    virt.change(
        f"delete disk {where}",
        lambda link: link.storagePoolLookupByName(spec.pool).storageVolLookupByName(spec.volume_name).delete() and None,
        diff=f"-{where}\n",
    )


def _upload(link: virConnect, volume: virStorageVol, content: bytes) -> None:
    stream = link.newStream()
    try:
        volume.upload(stream, 0, len(content))
        rest = content
        while rest:
            rest = rest[stream.send(rest[: 1 << 16]) :]
        stream.finish()
    except BaseException:  # also on Ctrl-C: libvirt locks the volume until its stream ends
        stream.abort()
        raise


def stream_copy(source: virConnect, path: str, target: virConnect, pool: str, volume_name: str) -> None:
    """Copy a volume to another hypervisor, through this machine.

    Args:
        source: The hypervisor with the volume.
        path: The volume.
        target: The other hypervisor.
        pool: A pool there, of the same type.
        volume_name: The name of the copy. A volume of this name is the rest of an earlier attempt, and is deleted first.
    """
    old = source.storageVolLookupByPath(path)
    there = target.storagePoolLookupByName(pool)
    there.refresh()
    for rest in there.listAllVolumes():
        if rest.name() == volume_name:
            rest.delete()
    length = old.infoFlags(VIR_STORAGE_VOL_GET_PHYSICAL)[2]
    logical = parse_xml(there.XMLDesc()).get("type") == "logical"
    new = there.createXML(volume_xml(VolumeSpec(pool, volume_name, Size(length), logical, exact_name=True)))
    down, up = source.newStream(), target.newStream()
    try:
        old.download(down, 0, length)
        new.upload(up, 0, length)
        while piece := down.recv(1 << 18):
            while piece:
                piece = piece[up.send(piece) :]
        down.finish()
        up.finish()
    except BaseException:  # also on Ctrl-C, as above
        for stream in (down, up):
            with suppress(libvirtError):
                stream.abort()
        new.delete()
        raise


def refresh_pools(node: Node, virt: LibvirtClient) -> None:
    """Make libvirt find files that other programs wrote to its pools."""

    def refresh(link: virConnect) -> None:
        for pool in _active_pools(link):
            pool.refresh()

    if not node.dry_run:
        virt.change("refresh the pools", refresh, idempotent=True)


def must_grow(spec: VolumeSpec, current: int, vm: str, extent: int = _SECTOR) -> bool:
    """Tell whether a disk of `current` bytes must be enlarged.

    Args:
        spec: The disk as declared.
        current: Its size now.
        vm: Its VM.
        extent: Bytes in an extent of a logical volume, or in a sector of a file.

    Raises:
        RefusedError: If the disk would become smaller.
    """
    desired = round_up(spec.size, extent)
    if desired < current:
        raise RefusedError(
            f"{vm}: disk {spec.volume_name} has {Size(current)}, and the inventory declares {spec.size}. A disk cannot shrink. "
            "Correct the inventory."
        )
    return desired > current


def round_up(size: int, extent: int) -> int:
    """Round a size up to whole extents."""
    return -(-size // extent) * extent


def enlarge(node: Node, spec: VolumeSpec, volume: Volume, vm: str) -> None:
    """Enlarge a disk to its declared size, also while its VM runs.

    Raises:
        RefusedError: If the disk would become smaller, or if another VM has it open.
    """
    if spec.size == volume.capacity:
        return
    virt = LibvirtClient(node)
    extent = _extent(node, volume.path) if spec.logical else _SECTOR
    if not must_grow(spec, volume.capacity, vm, extent):
        return
    size = round_up(spec.size, extent)
    users = virt.read(f"the VMs that use {volume.path}", lambda link: _vms_using(link, volume.path), ignore_pending=True)
    if others := [name for name in users if name != vm]:
        raise RefusedError(f"{vm}: disk {spec.volume_name} is open in {', '.join(others)}, and was not enlarged.")
    # libvirt cannot resize logical volumes. It notices their new size when it refreshes the pool, which is the last step.
    if spec.logical and int(observe(node, "blockdev", "--getsize64", volume.path).text) < size:
        description = f"enlarge {volume.path} to {Size(size)}"
        node.change("lvextend", "--size", f"{size}b", volume.path, description=description)

    def resize(link: virConnect) -> None:
        if users:  # only the QEMU of the VM may write to the file
            link.lookupByName(vm).blockResize(volume.path, size, VIR_DOMAIN_BLOCK_RESIZE_BYTES)
        else:
            link.storageVolLookupByPath(volume.path).resize(size)

    if users or not spec.logical:
        virt.change(f"enlarge disk {spec.volume_name}: {volume.capacity} to {Size(size)}", resize, idempotent=True)
    if spec.logical:
        refresh_pools(node, virt)


def _extent(node: Node, path: str) -> int:
    """Return the bytes of an extent in the volume group of a logical volume (vgs(8))."""
    words = ("vgs", "--noheadings", "--nosuffix", "--units", "b", "-o", "vg_extent_size", path.split("/")[2])
    return int(observe(node, *words).text)


def _vms_using(link: virConnect, path: str) -> list[str]:
    running = link.listAllDomains(VIR_CONNECT_LIST_DOMAINS_ACTIVE)
    return [each.name() for each in running if path in disk_paths(read_domain_xml(link, each))]
