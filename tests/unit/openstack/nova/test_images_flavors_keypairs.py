"""Images, flavors and key pairs are created once, and never replaced."""

from __future__ import annotations

import hashlib
import io
import json
from typing import TYPE_CHECKING, Any
from unittest.mock import Mock

import pytest

from nornir_stack import bind
from nornir_stack.tasks.openstack.declared.cloud_host import CLOUD
from nornir_stack.tasks.openstack.nova.instances.images_flavors_keypairs import download_image, flavor, image, keypair
from tests.unit.openstack.cloud_hosts import cloud_fleet
from tests.unit.openstack.memory_cloud import MemoryCloud
from tests.unit.scripted import reasons

if TYPE_CHECKING:
    from pathlib import Path

    from tests.unit.scripted import Script, Site

KEY = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIFxCyS7oTl9v6Yc6iZ7i9p0V0k1N6k0uDq7oU9m2bJ5s"
CONTENT = b"QFI\xfb and a disk"
UPLOADED = {"status": "active", "properties": {"owner_specified.openstack.sha256": hashlib.sha256(CONTENT).hexdigest()}}
IMAGE, FLAVOR, KEYPAIR = bind(image, image="debian"), bind(flavor, flavor="small"), bind(keypair, keypair="ops")


@pytest.fixture
def cloud(monkeypatch: pytest.MonkeyPatch) -> MemoryCloud:
    cloud = MemoryCloud(monkeypatch)
    cloud.effects["get"] = lambda path, **_: Mock(json=lambda: cloud.item("image", path.removeprefix("/images/")))
    cloud.effects["update_image_properties"] = lambda image, **properties: image.update(properties)
    return cloud


@pytest.fixture
def file(tmp_path: Path) -> Path:
    (tmp_path / "debian").write_bytes(CONTENT)
    return tmp_path / "debian"


def build(scripted: Script, file: Path, /, **settings: Any) -> Site:
    images = {"debian": {"file": str(file), **settings}}
    nova = {"images": images, "flavors": {"small": {"vcpus": 1, "ram": 512}}, "keypairs": {"ops": KEY}}
    return scripted(cloud_fleet({}, {"cloud1": {"nova": nova}}))


@pytest.mark.parametrize(
    ("end", "reason"), [({"status": "active"}, ""), ({"os_glance_failed_import": "ceph"}, "could not convert")]
)
def test_an_image_for_ceph_is_converted(
    scripted: Script, cloud: MemoryCloud, file: Path, end: dict[str, str], reason: str
) -> None:
    """The task waits for Glance, because no instance can boot from the image before."""
    site = scripted(cloud_fleet({"ceph": ["s1"]}, {"cloud1": {"nova": {"images": {"debian": {"file": str(file)}}}}}))
    state = {"status": "importing"}
    cloud.effects["create_image"] = lambda **_: cloud.add("image", "debian", **UPLOADED)
    cloud.effects["get"] = lambda *_, **__: Mock(json=lambda: state)
    cloud.work.append(lambda: state.update(end))
    report = site.run(IMAGE, on=CLOUD)
    assert (report.ok, cloud.work) == (not reason, [])
    assert reason in reasons(report)
    assert "use_import=True" in cloud.requests[0]


def test_a_kernel_is_not_offered_as_a_disk(scripted: Script, cloud: MemoryCloud, file: Path) -> None:
    """Horizon's list of boot sources leaves out the container formats aki and ari."""
    cloud.effects["create_image"] = lambda name, container_format, **more: cloud.add(
        "image", name, container=container_format, **more, **UPLOADED
    )
    site = build(scripted, file, kernel=str(file), initrd=str(file))
    assert site.run(IMAGE, on=CLOUD).ok
    formats = {image.name: image.container for image in cloud.items["image"]}
    assert formats == {"debian-kernel": "aki", "debian-initrd": "ari", "debian": "bare"}
    assert site.run(IMAGE, on=CLOUD).changed == ()


def test_missing_parts_are_created_once(scripted: Script, cloud: MemoryCloud, file: Path) -> None:
    """The existing file is not downloaded again."""
    site = build(scripted, file, source="http://mirror.invalid/debian")
    cloud.effects["create_image"] = lambda **sent: cloud.add("image", "debian", **sent, **UPLOADED)
    for task in (IMAGE, FLAVOR, KEYPAIR) * 2:
        assert site.run(task, on=CLOUD).ok
    assert [request.split()[0] for request in cloud.requests] == ["create_image", "create_flavor", "create_keypair"]


@pytest.mark.parametrize(
    ("task", "kind", "existing", "reason"),
    [
        (IMAGE, "image", {"name": "debian", "status": "active"}, "an image debian with other content"),
        (IMAGE, "image", {"name": "debian", **UPLOADED, "status": "saving"}, "is saving in Glance"),
        (IMAGE, "image", {"name": "debian", **UPLOADED, "status": "deactivated"}, "is deactivated in Glance"),
        (FLAVOR, "flavor", {"name": "small", "vcpus": 2, "ram": 512, "disk": 0}, "with another size"),
        (KEYPAIR, "keypair", {"name": "ops", "public_key": "ssh-ed25519 AAAA"}, "another key of the name ops"),
        (bind(flavor, flavor="large"), "flavor", {}, "does not declare 'large'"),
    ],
)
def test_another_object_of_the_same_name_stays(
    scripted: Script, cloud: MemoryCloud, file: Path, *, task: Any, kind: str, existing: dict[str, Any], reason: str
) -> None:
    """Instances may use it."""
    cloud.add(kind, "existing", **existing)
    assert reason in build(scripted, file).refusal(task, on=CLOUD)


@pytest.mark.usefixtures("cloud")
@pytest.mark.parametrize(
    ("settings", "reason"),
    [
        ({"sha256": "a" * 64}, "but the inventory declares aaa"),
        ({"format": "raw"}, "its format is 'raw'"),
        ({"file": "/nonexistent/debian"}, "cannot read the image file"),
    ],
)
def test_a_wrong_file_is_not_uploaded(scripted: Script, file: Path, settings: dict[str, str], reason: str) -> None:
    """An image cannot be corrected after its upload."""
    assert reason in build(scripted, file, **settings).refusal(IMAGE, on=CLOUD)


@pytest.mark.parametrize(
    ("properties", "requests"),
    [({"hw_vif_model": "e1000"}, []), ({"hw_vif_model": "e1000", "os_distro": "debian"}, ["debian os_distro=debian"])],
)
def test_only_different_properties_are_set(
    scripted: Script, cloud: MemoryCloud, file: Path, properties: dict[str, str], requests: list[str]
) -> None:
    """Other properties of the image stay."""
    cloud.add(
        "image", "debian", **UPLOADED, hw_vif_model="e1000", owner="admin", nornir_stack_properties=json.dumps(list(properties))
    )
    assert build(scripted, file, properties=properties).run(IMAGE, on=CLOUD).ok
    assert [request.removeprefix("update_image_properties ") for request in cloud.requests] == requests


def test_a_property_that_leaves_the_inventory_is_not_ignored(scripted: Script, cloud: MemoryCloud, file: Path) -> None:
    debian = cloud.add("image", "debian", **UPLOADED)
    assert build(scripted, file, properties={"hw_vif_model": "e1000"}).run(IMAGE, on=CLOUD).ok
    assert "unset --property hw_vif_model debian" in build(scripted, file).refusal(IMAGE, on=CLOUD)
    del debian["hw_vif_model"]
    assert build(scripted, file).run(IMAGE, on=CLOUD).ok
    debian["hw_vif_model"] = "set by hand"
    assert build(scripted, file).run(IMAGE, on=CLOUD).ok


def test_a_wrong_download_does_not_become_the_image(scripted: Script, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The next run would take an existing file as complete."""

    class Download(io.BytesIO):
        length = 0

    monkeypatch.setattr("urllib.request.urlopen", lambda *_, **__: Download(b"the page of a proxy"))
    site = build(scripted, tmp_path / "images/debian", source="http://mirror.invalid/debian", sha256="a" * 64)
    assert "but the inventory declares aaa" in reasons(site.run(bind(download_image, image="debian"), on=CLOUD))
    assert list((tmp_path / "images").iterdir()) == []


@pytest.mark.parametrize("edit", [{"source": "http://mirror.invalid/next"}, {"file": "next"}])
def test_another_source_is_refused(scripted: Script, cloud: MemoryCloud, file: Path, edit: dict[str, str]) -> None:
    """An image of release 0.1.0 first gets the record of its source. With a checksum, the place does not matter."""
    cloud.add("image", "debian", **UPLOADED)
    declared = {"source": "http://mirror.invalid/debian"}
    assert build(scripted, file, **declared).run(IMAGE, on=CLOUD).ok
    assert build(scripted, file, **declared).run(IMAGE, on=CLOUD).changed == ()
    edited = declared | edit
    if "file" in edit:
        edited["file"] = str(file.copy(file.with_name(edit["file"])))
    assert "from another source or file" in build(scripted, file, **edited).refusal(IMAGE, on=CLOUD)
    assert build(scripted, file, **edited, sha256=hashlib.sha256(CONTENT).hexdigest()).run(IMAGE, on=CLOUD).ok


def test_edits_of_an_existing_image_are_not_ignored(scripted: Script, cloud: MemoryCloud, file: Path) -> None:
    """A new command line takes effect. Another format, or the removal of the kernel, is refused."""
    debian = cloud.add("image", "debian", **UPLOADED, kernel_id="debian-kernel", os_command_line="root=LABEL=a")
    cloud.add("image", "debian-kernel", **UPLOADED)
    assert build(scripted, file, kernel=str(file), kernel_cmdline="root=LABEL=A").run(IMAGE, on=CLOUD).ok
    assert debian.os_command_line == "root=LABEL=A"
    assert "unset --property kernel_id debian" in build(scripted, file).refusal(IMAGE, on=CLOUD)
    assert "its format is 'raw'" in build(scripted, file, format="raw").refusal(IMAGE, on=CLOUD)
