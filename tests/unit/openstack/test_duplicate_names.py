"""Names that are not unique in a cloud. Tasks find the right object and change no other."""

from __future__ import annotations

import re
from types import SimpleNamespace
from typing import TYPE_CHECKING, Any

import pytest
from openstack.exceptions import DuplicateResource

from nornir_stack.chains.chain import Chain
from nornir_stack.errors import RefusedError
from nornir_stack.execution.chain_parts import Stage, bind
from nornir_stack.selection.selectors import role
from nornir_stack.tasks.openstack.api.lookups import find_image, find_provider_network, project_id
from nornir_stack.tasks.openstack.declared.nova_settings import Instance
from nornir_stack.tasks.openstack.nova.instances.images_flavors_keypairs import compute_sha256, image
from nornir_stack.tasks.openstack.nova.instances.instance_api import find_network, list_volumes, read_instance
from tests.unit.fleets import fleet

if TYPE_CHECKING:
    from pathlib import Path

    from nornir_stack.reports.report import Report

WEB = Instance(project="test", image="debian", flavor="small", volumes={"data": 1})


def row(**words: Any) -> SimpleNamespace:
    return SimpleNamespace(**words)


def run(task: Any, cloud: object, monkeypatch: pytest.MonkeyPatch, data: dict[str, Any], **words: str) -> Report:
    """Run a task in a cloud that allows only reads."""
    api = row(read=lambda find, **_: find(cloud))
    monkeypatch.setattr("nornir_stack.connections.openstack.get_openstack", lambda *_: api)
    nr = fleet({"cloud": ["cloud1"]}, {"cloud1": {"connection": "openstack", **data}})
    return Chain("c", Stage("s", [bind(task, **words)], role("cloud"))).run(nr)


def test_a_project_of_another_domain() -> None:
    """An LDAP domain may have a project of the same name. Only projects of the default domain are found."""
    rows = [row(id="theirs", name="test", domain_id="people"), row(id="ours", name="shop", domain_id="default")]

    def find(name: str, domain_id: str = "") -> SimpleNamespace | None:
        return next((one for one in rows if one.name == name and domain_id in {"", one.domain_id}), None)

    cloud: Any = row(identity=row(find_project=find, find_role=lambda _: row(id="r"), users=list), network=None)
    assert project_id(cloud, "shop") == "ours"
    with pytest.raises(RefusedError, match="does not have the project test"):
        project_id(cloud, "test")


def volumes(*rows: tuple[str, str | None, str]) -> Any:
    """Return a cloud with volumes: ID, name, and the instance that has the volume."""
    found = [
        row(id=i, name=name, size=1, status="s", attachments=[{"server_id": at}] if at else [], volume_image_metadata=None)
        for i, name, at in rows
    ]
    return row(block_storage=row(volumes=lambda **_: found))


def test_the_attached_volume_is_found() -> None:
    """A restored backup may have the name of the attached volume. Volumes without a name are ignored."""
    cloud = volumes(("new", "web-data", "i"), ("none", None, ""), ("old", "web-data", ""))
    assert list_volumes(cloud, "p", "web", WEB, "i")["data"].id == "new"
    with pytest.raises(RefusedError, match=r"2 volumes have the name web-data: new, old. Rename all but one"):
        list_volumes(cloud, "p", "web", WEB)


def test_an_interrupted_upload_of_an_image(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Glance shows the name and checksum before the content is complete. The error has the command that deletes the image."""
    (tmp_path / "disk").write_bytes(b"QFI\xfb")
    found = row(
        id="g", status="queued", properties={"owner_specified.openstack.sha256": compute_sha256(str(tmp_path / "disk"))}
    )
    cloud = row(image=row(find_image=lambda _: found, get=lambda *_, **__: row(json=dict)))
    data = {"nova": {"images": {"debian": {"file": str(tmp_path / "disk")}}}}
    report = run(image, cloud, monkeypatch, data, image="debian")
    assert "The image debian is queued in Glance" in report.stage("s").host("cloud1").error
    assert "openstack image delete g" in report.stage("s").host("cloud1").error
    found.status = "active"
    assert run(image, cloud, monkeypatch, data, image="debian").changed == ()


def existing_image(folder: Path, status: str, **declared: object) -> tuple[Any, dict[str, Any]]:
    """Return a cloud that has the image `debian`, and an inventory that declares it."""
    (folder / "disk").write_bytes(b"QFI\xfb")
    found = row(id="g", status=status, properties={"owner_specified.openstack.sha256": compute_sha256(str(folder / "disk"))})
    record = {"nornir_stack_properties": '["hw_vif_model", "min_disk"]'}
    answer = row(json=lambda: {"id": "g", "min_disk": 2, "hw_vif_model": "e1000", **record})
    cloud = row(image=row(find_image=lambda _: found, get=lambda *_, **__: answer))
    return cloud, {"nova": {"images": {"debian": {"file": str(folder / "disk"), **declared}}}}


def test_an_existing_image_gets_new_properties(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The content of an image never changes, but its properties do.

    Source: https://github.com/terraform-provider-openstack/terraform-provider-openstack/issues/1994
    """
    same = {"min_disk": "2", "hw_vif_model": "e1000"}
    for properties, changed in ((same, ()), ({**same, "os_distro": "debian"}, ("s cloud1: set properties of image debian",))):
        cloud, data = existing_image(tmp_path, "active", properties=properties)
        assert run(image, cloud, monkeypatch, data, image="debian").changed == changed


def test_a_deactivated_image_is_named(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """An admin deactivated it on purpose, so the task does not activate it.

    Source: https://github.com/osism/openstack-image-manager/issues/2
    """
    cloud, data = existing_image(tmp_path, "deactivated")
    report = run(image, cloud, monkeypatch, data, image="debian")
    assert "The image debian is deactivated in Glance" in report.stage("s").host("cloud1").error
    assert report.changed == ()


def test_two_networks_of_one_name_in_a_project() -> None:
    """An instance does not start in the network that Neutron happens to list first.

    Source: https://github.com/ansible/ansible/issues/26634
    """
    networks = [row(id="b"), row(id="a")]
    cloud = row(identity=row(find_project=lambda *_, **__: row(id="p")), network=row(networks=lambda **_: networks))
    with pytest.raises(RefusedError, match=r"2 networks test in one project: a, b\. Rename all but one"):
        find_network(cloud, WEB)
    networks.pop()
    assert find_network(cloud, WEB).id == "b"


def duplicate(name: str) -> None:
    raise DuplicateResource(name)


def test_a_user_names_a_network_like_the_provider_network() -> None:
    """An admin sees the networks of all projects. The external network counts.

    Source: https://github.com/ansible/ansible/issues/37921
    """
    networks = [row(id="theirs", is_router_external=False), row(id="ours", is_router_external=True)]
    cloud = row(network=row(find_network=duplicate, networks=lambda **_: networks))
    assert find_provider_network(cloud, "public").id == "ours"


def test_a_user_names_an_image_like_a_public_image() -> None:
    """A private image counts only for instances of its own project.

    Source: https://github.com/ansible/ansible-modules-core/issues/3110
    """
    images = [row(id="theirs", visibility="private", owner="other"), row(id="ours", visibility="public", owner="admin")]
    cloud = row(image=row(find_image=duplicate, images=lambda **_: images))
    assert find_image(cloud, "debian").id == find_image(cloud, "debian", "test").id == "ours"
    with pytest.raises(RefusedError, match="2 images debian: ours, theirs"):
        find_image(cloud, "debian", "other")


def instances(*servers: tuple[str, str], ports: tuple[SimpleNamespace, ...] = ()) -> Any:
    """Return a cloud with instances: name and status. Its filter works like that of Nova."""
    found = [row(id=name, name=name, status=status, task_state=None, image=None, flavor={}) for name, status in servers]
    return row(
        identity=row(find_project=lambda *_, **__: row(id="p")),
        compute=row(servers=lambda name, **_: [one for one in found if re.search(name, one.name)]),
        network=row(ports=lambda **_: ports, ips=lambda **_: [], networks=lambda **_: [row(id="test")]),
        block_storage=row(volumes=lambda **_: []),
    )


@pytest.mark.parametrize("name", ["web (old)", "a+b", "web[1]", "a.b"])
def test_a_name_is_not_a_regular_expression(name: str) -> None:
    """Otherwise each run would create the instance again.

    Source: https://github.com/jenkinsci/openstack-cloud-plugin/pull/214
    """
    assert read_instance(instances(("axb", "ACTIVE"), (name, "ACTIVE")), name, WEB).id == name


def test_a_deleted_instance_does_not_exist() -> None:
    """Nova lists an instance for a moment after its deletion.

    Source: https://github.com/hashicorp/terraform/issues/28965
    """
    assert not read_instance(instances(("web", "DELETED")), "web", WEB).id


def test_an_instance_with_more_ports() -> None:
    """The address and the floating IP belong to the oldest port in the declared network.

    Source: https://github.com/grycap/im/issues/1586
    """
    rows = (("storage", "back", "2026-01-01"), ("added", "test", "2026-03-01"), ("own", "test", "2026-02-01"))
    ports = tuple(row(id=name, network_id=network, created_at=day, fixed_ips=[]) for name, network, day in rows)
    assert read_instance(instances(("web", "ACTIVE"), ports=ports), "web", WEB).port == "own"


@pytest.mark.parametrize(
    ("content", "declared", "found"), [(b"QFI\xfb", "raw", "qcow2"), (b"KDMV", "raw", "vmdk"), (b"abc", "qcow2", "raw")]
)
def test_an_image_has_its_declared_format(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, content: bytes, declared: str, found: str
) -> None:
    """A cloud that others installed accepts qcow2 as raw. In the other case its error names only the media type.

    Source: https://github.com/openshift/installer/pull/4279
    """
    (tmp_path / "disk").write_bytes(content)
    data = {"nova": {"images": {"debian": {"file": str(tmp_path / "disk"), "format": declared}}}}
    report = run(image, row(image=row(find_image=lambda _: None)), monkeypatch, data, image="debian")
    assert f"the file is a {found} image, but its format is '{declared}'" in report.stage("s").host("cloud1").error


def test_an_instance_without_a_compute_node_has_a_reason() -> None:
    """Nova shows this fault only for the single instance, not in the list.

    Source: https://github.com/docker-archive-public/docker.machine/issues/1261
    """
    cloud = instances(("web", "ERROR"))
    (listed,) = cloud.compute.servers(name="web")
    cloud.compute.get_server = lambda _: row(**vars(listed), fault={"code": 500, "message": "No valid host was found. "})
    assert "No valid host" in read_instance(cloud, "web", WEB).fault
