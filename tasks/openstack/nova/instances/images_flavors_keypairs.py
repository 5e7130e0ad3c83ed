"""Create what instances need: images in Glance, flavors and key pairs in Nova."""

import hashlib
import json
import urllib.request
from collections.abc import Mapping
from functools import partial
from http.client import HTTPException
from pathlib import Path
from typing import Any
from urllib.error import HTTPError

from nornir.core.task import Task

from nornir_stack import (
    DryRunUnknownError,
    Node,
    NornirStackError,
    OpenStackClient,
    RefusedError,
    Result,
    TimedOutError,
    UsageError,
    parses_arguments,
)
from nornir_stack.tasks.openstack.api.lookups import find_image
from nornir_stack.tasks.openstack.declared.cloud_host import cloud_settings
from nornir_stack.tasks.openstack.declared.nova_settings import GlanceImage, NovaSettings
from nornir_stack.tasks.openstack.nova.instances.declared import declared_instances
from nornir_stack.tasks.openstack.services.glance_formats import HEAD_BYTES, detect_format
from nornir_stack.tasks.openstack.topology import CLOUD_CEPH
from nornir_stack.text import did_you_mean

_CHUNK = 1 << 20
_SILENT_SECONDS = 30.0
_IMPORT_SECONDS = 3600.0
# openstacksdk sets this property of each image that it uploads.
_SHA256 = "owner_specified.openstack.sha256"
# Where an image with a `source` came from: the checksum of the URL, which may have a token, and the name of the downloaded file.
_SOURCE, _FILE = "nornir_stack_source", "nornir_stack_file"
_DECLARED = "nornir_stack_properties"  # the names of the declared properties, as a JSON list
# Glance's properties of an image with a separate kernel (Nova's manual, "Image metadata").
_BOOT_PROPERTIES = ("kernel_id", "ramdisk_id", "os_command_line")
# An image in these states does not have all its content (Glance's manual, "Image statuses").
_INCOMPLETE = frozenset({"queued", "saving", "uploading", "importing"})


def declared_item(task: Task, kind: str, name: str) -> Any:
    """Return one of the inventory's images, flavors, keypairs or instances.

    Raises:
        UsageError: The inventory does not declare it.
    """
    inventory = task.nornir.inventory
    declared: Mapping[str, Any]
    if kind == "instances":
        declared = declared_instances(inventory)
    else:
        declared = getattr(cloud_settings(inventory, NovaSettings), kind)
    if name not in declared:
        raise UsageError(f"nova.{kind}: the inventory does not declare {name!r}{did_you_mean(name, declared)}")
    return declared[name]


def download_image(task: Task, *, image: str) -> Result[bool]:
    """Download the file of an image from its `source` to this machine, if the file is missing.

    Args:
        image: The image's name in the inventory.

    Returns:
        Whether the file was missing.

    Raises:
        NornirStackError: The download failed. No file stays.
        RefusedError: The download does not have the declared checksum.
    """
    node, declared = Node(task), declared_item(task, "images", image)
    file = Path(declared.file)
    missing = bool(declared.source) and not file.exists()
    if missing:
        node.gate.change(
            f"download {declared.source}", partial(_download, node, declared.source, file, declared.sha256), idempotent=True
        )
    return node.result(missing)


def _download(node: Node, url: str, file: Path, sha256: str | None) -> None:
    part = file.with_name(f"{file.name}.part")
    try:
        file.parent.mkdir(parents=True, exist_ok=True)
        with urllib.request.urlopen(url, timeout=_SILENT_SECONDS) as answer, part.open("wb") as copy:  # noqa: S310  only HTTP
            while chunk := answer.read1(_CHUNK):
                node.gate.check(f"download {url}")
                copy.write(chunk)
            if answer.length:  # what remains of Content-Length. Python does not raise an error for it
                raise ConnectionError(f"{answer.length} bytes are missing")
        if sha256 and (found := compute_sha256(str(part))) != sha256:
            raise RefusedError(f"{url}: the SHA-256 checksum is {found}, but the inventory declares {sha256}.")
        part.rename(file)
    except TimedOutError:  # of the task. It is an OSError, too
        raise
    except (OSError, HTTPException) as error:
        if isinstance(error, HTTPError):
            error.close()
        raise NornirStackError(f"{url}: the download failed: {error}. Try again, or copy the image to {file}.") from None
    finally:
        if part.exists():
            part.unlink()


@parses_arguments
def image(task: Task, *, image: str) -> Result[str]:
    """Upload an image of the inventory to Glance, if Glance does not have it.

    Args:
        image: The image's name in the inventory.

    Returns:
        The image's ID.

    Raises:
        RefusedError: The file does not have the declared checksum or format. Or Glance has an image of this name that is incomplete, or
            has another content, source or kernel.
    """
    node = Node(task)
    declared, cloud = declared_item(task, "images", image), OpenStackClient(node)
    if download_image(task, image=image).value and node.dry_run:
        raise DryRunUnknownError(f"the checksum of {declared.file}", "its download")

    checksum = compute_sha256(declared.file)
    if declared.sha256 and checksum != declared.sha256:
        raise RefusedError(
            f"{declared.file}: the SHA-256 checksum is {checksum}, but the inventory declares {declared.sha256}."
        )
    check_format(declared.file, declared.format)
    # Another machine may have downloaded an earlier build from the same URL.
    may_differ = bool(declared.source) and not declared.sha256
    image_id = _usable_image(cloud, image, declared.file, checksum, may_differ=may_differ)
    current = _read_image(cloud, image, image_id) if image_id else {}
    origin = _origin(declared)
    if may_differ and any(current.get(key, value) != value for key, value in origin.items()):
        raise RefusedError(
            f"Glance has the image {image} from another source or file than the inventory declares. Give a new image another name"
            " and another file. If the content is the same, declare its sha256."
        )

    wanted = {**declared.properties, **_boot_properties(cloud, image, declared), **origin}
    if declared.properties or _DECLARED in current:
        wanted[_DECLARED] = json.dumps(sorted(declared.properties))
    if image_id:
        _set_properties(cloud, image, current, wanted)
    else:
        properties = {"disk_format": declared.format, "container_format": "bare", **wanted}
        # Ceph clones only raw images, and would copy another one for each instance. Glance converts an image that it imports.
        if declared.format != "raw" and CLOUD_CEPH.resolve(task.nornir.inventory):
            _wait_for_import(node, image, _upload(cloud, image, declared.file, checksum, {**properties, "use_import": True}))
        else:
            _upload(cloud, image, declared.file, checksum, properties)
    return node.result(lambda: cloud.read(f"image {image}", lambda c: _find_image(c, image)[0]))


def _origin(declared: GlanceImage) -> dict[str, str]:
    """Return the properties that record where an image came from."""
    if not declared.source:
        return {}
    return {_SOURCE: hashlib.sha256(declared.source.encode()).hexdigest(), _FILE: Path(declared.file).name}


def _boot_properties(cloud: OpenStackClient, name: str, declared: GlanceImage) -> dict[str, str]:
    """Upload the kernel and the initrd of an image if necessary. Return the properties that make instances boot with them."""
    boot = {}
    if declared.kernel:
        boot["kernel_id"] = _boot_file(cloud, f"{name}-kernel", declared.kernel, "aki")
    if declared.initrd:
        boot["ramdisk_id"] = _boot_file(cloud, f"{name}-initrd", declared.initrd, "ari")
    if declared.kernel_cmdline:
        boot["os_command_line"] = declared.kernel_cmdline
    return boot


def _read_image(cloud: OpenStackClient, name: str, image_id: str) -> dict[str, Any]:
    """Return Glance's own answer, because openstacksdk renames and converts some properties."""
    path = f"/images/{image_id}"
    return dict(cloud.read(f"image {name}", lambda c: c.image.get(path, raise_exc=True).json(), ignore_pending=True))


def _wait_for_import(node: Node, name: str, image_id: str) -> None:
    """Wait until Glance has converted an image. Raise NornirStackError if that fails."""
    if node.dry_run:
        return

    read_image = partial(_read_image, OpenStackClient(node), name, image_id)

    def has_ended(found: dict[str, Any]) -> bool:
        return found["status"] == "active" or bool(found.get("os_glance_failed_import"))

    if node.wait_until(f"Glance has converted {name}", read_image, has_ended, timeout=_IMPORT_SECONDS)["status"] != "active":
        raise NornirStackError(
            f"Glance could not convert the image {name}. Read /var/log/glance/glance-api.log on the controller. Then run"
            f" `openstack image delete {image_id}`, and this command again."
        )


def _boot_file(cloud: OpenStackClient, name: str, path: str, file_format: str) -> str:
    """Upload a kernel or an initrd if Glance does not have it. Return its ID, which is empty for a new one in a dry run.

    Their formats are `aki` and `ari`. With any other, Horizon offers them as disks, and such an instance never boots.
    """
    checksum = compute_sha256(path)
    if image_id := _usable_image(cloud, name, path, checksum):
        return image_id
    return _upload(cloud, name, path, checksum, {"disk_format": file_format, "container_format": file_format})


def _usable_image(cloud: OpenStackClient, name: str, path: str, checksum: str, *, may_differ: bool = False) -> str:
    """Return the ID of an image in Glance, or '' if it does not exist. Raise RefusedError if new instances must not use it."""
    image_id, uploaded, status = cloud.read(f"image {name}", lambda c: _find_image(c, name), ignore_pending=True)
    if image_id and uploaded != checksum and not may_differ:
        raise RefusedError(f"Glance has an image {name} with other content than {path}. Give the new image another name.")
    if status in _INCOMPLETE:
        raise RefusedError(
            f"The image {name} is {status} in Glance: its upload was interrupted or still runs. If it does not run, delete"
            f" the image with `openstack image delete {image_id}`, and run this again."
        )
    if status == "deactivated":
        raise RefusedError(
            f"The image {name} is deactivated in Glance, so new instances cannot use it. Run `openstack image set --activate"
            f" {image_id}`, or remove it from nova.images. Its instances can stay in the inventory."
        )
    return image_id


def _set_properties(cloud: OpenStackClient, name: str, current: Mapping[str, Any], wanted: Mapping[str, str]) -> None:
    """Set properties of an existing image. Others stay. Raise RefusedError if it has one that is no longer declared."""
    for key in (*_BOOT_PROPERTIES, *json.loads(current.get(_DECLARED, "[]"))):
        if current.get(key) and key not in wanted:
            raise RefusedError(
                f"The image {name} has the property {key}, but the inventory does not declare it. Give the new image another name,"
                f" or run `openstack image unset --property {key} {current['id']}`."
            )
    new = {key: value for key, value in wanted.items() if not _is_same(str(current.get(key)), value)}
    if new:
        cloud.change(
            f"set properties of image {name}",
            lambda c: c.image.update_image_properties(c.image.get_image(current["id"]), **new),
            diff="".join(f"+{key}={value}\n" for key, value in new.items()),
            idempotent=True,
        )


def _is_same(current: str, wanted: str) -> bool:
    """Compare two values of a property. openstacksdk changes the spelling of `true` and `false`."""
    return current == wanted or (wanted.lower() in {"true", "false"} and current.lower() == wanted.lower())


def check_format(path: str, declared: str) -> None:
    """Raise RefusedError if a file does not have its declared format. No instance would boot from it."""
    with Path(path).open("rb") as file:
        found = detect_format(file.read(HEAD_BYTES))
    if found != declared:
        raise RefusedError(
            f"{path}: the file is a {found} image, but its format is '{declared}'. Correct 'format', or convert the file."
        )


def _upload(cloud: OpenStackClient, name: str, path: str, checksum: str, properties: dict[str, Any]) -> str:
    def send(c: Any) -> Any:
        with Path(path).open("rb") as file:
            return c.image.create_image(name=name, data=file, wait=True, sha256=checksum, visibility="public", **properties)

    created = cloud.change(
        f"upload image {name} from {path}", send, diff=f"+{name} {properties['disk_format']} sha256 {checksum}\n"
    )
    return created.id if created else ""


def compute_sha256(path: str) -> str:
    """Compute the SHA-256 checksum of a file of this machine, in hexadecimal digits.

    Raises:
        UsageError: The file cannot be read.
    """
    try:
        with Path(path).open("rb") as file:
            return hashlib.file_digest(file, "sha256").hexdigest()
    except OSError as error:
        raise UsageError(f"{path}: cannot read the image file: {error.strerror}.") from None


@parses_arguments
def flavor(task: Task, *, flavor: str) -> Result[None]:
    """Create a flavor of the inventory, if Nova does not have it.

    Args:
        flavor: The flavor's name in the inventory.

    Raises:
        RefusedError: Nova has a flavor of this name with another size.
    """
    node = Node(task)
    declared, cloud = declared_item(task, "flavors", flavor), OpenStackClient(node)
    desired = {"vcpus": declared.vcpus, "ram": declared.ram, "disk": declared.disk}
    found = cloud.read(f"flavor {flavor}", lambda c: c.compute.find_flavor(flavor, get_extra_specs=False))
    if found:
        current = {word: getattr(found, word) for word in desired}
        if current != desired:
            raise RefusedError(
                f"Nova has a flavor {flavor} with another size: {_format_flavor(current)}. Give the new flavor another name."
            )
    else:
        cloud.change(
            f"create flavor {flavor}",
            lambda c: c.compute.create_flavor(name=flavor, **desired),
            diff=f"+{flavor} {_format_flavor(desired)}\n",
        )
    return node.result()


def _format_flavor(size: dict[str, int]) -> str:
    return f"{size['vcpus']} vCPUs, {size['ram']} MiB of memory, {size['disk']} GiB of disk"


@parses_arguments
def keypair(task: Task, *, keypair: str) -> Result[None]:
    """Register a public key of the inventory in Nova, for the user of this login.

    Args:
        keypair: The key pair's name in the inventory.

    Raises:
        RefusedError: Nova has another key of this name.
    """
    node = Node(task)
    public_key, cloud = declared_item(task, "keypairs", keypair), OpenStackClient(node)
    found = cloud.read(f"key pair {keypair}", lambda c: c.compute.find_keypair(keypair))
    if found and found.public_key.split()[:2] != public_key.split()[:2]:
        raise RefusedError(
            f"Nova has another key of the name {keypair}. Give the new key another name, or delete the old one with"
            f" `openstack keypair delete {keypair}`."
        )
    if not found:
        cloud.change(
            f"create key pair {keypair}",
            lambda c: c.compute.create_keypair(name=keypair, public_key=public_key),
            diff=f"+{keypair} {public_key}\n",
        )
    return node.result()


def _find_image(cloud: Any, name: str) -> tuple[str, str, str]:
    """Return an image's ID, its checksum and its status in Glance; empty strings if the image does not exist."""
    found = find_image(cloud, name)
    if found is None:
        return "", "", ""
    return found.id, str((found.properties or {}).get(_SHA256) or ""), found.status
