"""The module that runs in Glance refuses wrong raw images, and passes all other data on unchanged."""

import io
from types import SimpleNamespace

import pytest

from nornir_stack.tasks.openstack.services.glance_formats import with_format_check


class Trickle(io.BytesIO):
    """A client that sends three bytes at a time."""

    def read(self, size: int | None = -1) -> bytes:
        return super().read(min(size or 0, 3))


def store(source: io.BytesIO, disk_format: str) -> bytes:
    stored = []

    def set_data(_proxy, data, _size, *, backend) -> None:
        assert backend == "ceph"
        stored.extend(iter(lambda: data.read(100), b""))
        data.close()

    proxy = SimpleNamespace(image=SimpleNamespace(disk_format=disk_format))
    with_format_check(set_data, ValueError)(proxy, source, 0, backend="ceph")
    return b"".join(stored)


@pytest.mark.parametrize("stream", [io.BytesIO, Trickle])
@pytest.mark.parametrize(
    ("content", "disk_format"), [(b"", "raw"), (b"QFI", "raw"), (bytes(range(256)) * 9, "raw"), (b"QFI\xfb" * 200, "qcow2")]
)
def test_a_true_image_is_stored_whole(stream: type[io.BytesIO], content: bytes, disk_format: str) -> None:
    source = stream(content)
    assert store(source, disk_format) == content
    assert source.closed


@pytest.mark.parametrize("stream", [io.BytesIO, Trickle])
@pytest.mark.parametrize(
    ("head", "found"), [(b"QFI\xfb", "qcow2"), (b"KDMV", "vmdk"), (bytes(64) + b"\x7f\x10\xda\xbe", "vdi")]
)
def test_another_format_is_not_raw(stream: type[io.BytesIO], head: bytes, found: str) -> None:
    """The client can finish its upload, so that it gets the answer."""
    source = stream(head + bytes(2000))
    with pytest.raises(ValueError, match=f"declared as raw, but its format is {found}"):
        store(source, "raw")
    assert source.read(1) == b""
