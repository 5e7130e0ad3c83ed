"""Saved labs. A save is an archive of the lab's folder, and a manifest that says what its hosts depend on."""

import hashlib
import os
import re
import shutil
from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path

from pydantic import BaseModel

from nornir_stack.errors import UsageError
from nornir_stack.lab import archive, host_system
from nornir_stack.lab.container import Container
from nornir_stack.lab.host_system import LabError
from nornir_stack.lab.images import cache_folder
from nornir_stack.lab.spec import LabSpec
from nornir_stack.stored_formats import StoredFormat
from nornir_stack.text import format_size

_FORMAT = StoredFormat("the save of a lab")
_NAME = re.compile(r"[a-zA-Z0-9][a-zA-Z0-9._-]{0,63}")
_RESERVE_BYTES = 5 << 30  # the hosts need room too. A small file system keeps a tenth


class SavedHost(BaseModel):
    """What the files of a host depend on. `packages` is a checksum of those in its image."""

    address: str
    image: Path
    packages: str
    device: str


class Manifest(BaseModel):
    """The description of a save. `size` is the space that its files need, in bytes."""

    size: int
    hosts: dict[str, SavedHost]


def list_saves(spec: LabSpec) -> list[Save]:
    """List the saves of a lab by name."""
    names = sorted(path.name for path in _folder_of(spec).glob("*"))
    return [Save(spec, name) for name in names if _NAME.fullmatch(name)]


def _folder_of(spec: LabSpec) -> Path:
    return cache_folder() / "saves" / spec.name


@dataclass(frozen=True)
class Save:
    """A save of a lab, existing or not. It is in the cache, because its hosts need the images there."""

    spec: LabSpec
    name: str

    def __post_init__(self) -> None:
        if not _NAME.fullmatch(self.name):
            raise UsageError(
                f"Invalid name '{self.name}' for a save. Use a letter or digit, and up to 63 of a-z, A-Z, 0-9, '.', '-' and '_'."
            )

    @property
    def folder(self) -> Path:
        return _folder_of(self.spec) / self.name

    @property
    def archive(self) -> Path:
        return self.folder / "files.tar.zst"

    def plan(self, containers: Iterable[Container]) -> Manifest:
        """Describe a new save of these hosts. Refuse if its name is in use, or if it could fill the disk."""
        if self.folder.exists():
            raise UsageError(f"The save '{self.name}' exists already. Use another name, or delete {self.folder}.")
        hosts = {}
        for container in containers:
            if image := container.image:
                hosts[container.host.name] = SavedHost(
                    address=container.host.address, image=image, packages=_hash_packages(image), device=container.device
                )
        if not hosts:
            raise UsageError(f"The lab '{self.spec.name}' does not have a host to save. Run: nornir-stack lab up")
        size = archive.measure(self.spec.state)
        self.folder.parent.mkdir(parents=True, exist_ok=True)
        host_system.remove(self._unfinished)
        self._require_room(self.folder.parent, size)
        return Manifest(size=size, hosts=hosts)

    @property
    def _unfinished(self) -> Path:
        return self.folder.with_name(".unfinished")

    def write(self, manifest: Manifest) -> None:
        """Write the save. No host may write meanwhile."""
        new = self._unfinished
        file = new / self.archive.name
        new.mkdir()
        try:
            file.touch(mode=0o600)  # it has the keys and the secrets
            archive.pack(self.spec.state, file)
            (new / "manifest.json").write_text(_FORMAT.format_json(manifest.model_dump(mode="json")))
            os.sync()
            new.rename(self.folder)
        finally:
            host_system.remove(new)

    def unpack(self, target: Path) -> None:
        """Unpack the save into a new folder. Refuse a save that is damaged, or whose hosts would not work."""
        manifest = self.read_manifest()
        for name, host in manifest.hosts.items():
            self._check_host(name, host)
        self._require_room(target.parent, manifest.size)
        if not archive.is_intact(self.archive):
            raise self._damaged(f"{self.archive.name} is missing, cut or changed")
        target.mkdir(mode=0o700)
        archive.unpack(self.archive, target)
        for name in manifest.hosts:
            if not (target / "containers" / name / "upper").is_dir():
                raise self._damaged(f"its archive does not have the host {name}")

    def read_manifest(self) -> Manifest:
        """Read the manifest. Refuse a save that is unknown, damaged or of a later release."""
        if not self.folder.exists():
            names = ", ".join(save.name for save in list_saves(self.spec))
            advice = f"Saves: {names}." if names else "Create one with: nornir-stack lab save NAME"
            raise UsageError(f"The lab '{self.spec.name}' does not have a save '{self.name}'. {advice}")
        file = self.folder / "manifest.json"
        try:
            return Manifest.model_validate(_FORMAT.parse_json(file.read_text(), where=str(file)))
        except OSError, ValueError:
            raise self._damaged("its manifest.json is unreadable") from None

    def _check_host(self, name: str, saved: SavedHost) -> None:
        for host in self.spec.hosts:
            if host.name == name and host.address != saved.address:
                raise UsageError(
                    f"{name} has the address {saved.address} in the save '{self.name}', but {host.address} in the inventory."
                    " Use the inventory that you saved the lab with."
                )
        if not saved.image.is_dir() or _hash_packages(saved.image) != saved.packages:
            raise LabError(
                f"The save '{self.name}' needs the image {saved.image}, which was deleted or built again."
                f" Delete {self.folder}, and load another save."
            )
        file = host_system.file_of_loop(saved.device) if saved.device else ""
        if file and not Path(file).is_relative_to(self.spec.state.resolve()):
            raise LabError(
                f"{name} has its disk at {saved.device} in the save '{self.name}', but {file} uses that device now."
                " Take that lab down, or detach the file."
            )

    def _damaged(self, reason: str) -> LabError:
        return LabError(
            f"The save '{self.name}' is damaged: {reason}. The lab is unchanged. Delete {self.folder}, and load another save."
        )

    def _require_room(self, folder: Path, size: int) -> None:
        disk = shutil.disk_usage(folder)
        needed = size + min(_RESERVE_BYTES, disk.total // 10)
        if disk.free < needed:
            raise LabError(
                f"The save '{self.name}' needs {format_size(needed)} of free space in {folder}, which has {format_size(disk.free)}."
                f" Delete files, such as older saves in {self.folder.parent}."
            )


def _hash_packages(image: Path) -> str:
    return hashlib.sha256((image / "var/lib/dpkg/status").read_bytes()).hexdigest()
