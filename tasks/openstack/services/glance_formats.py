"""Make Glance refuse an image that is declared as raw but has another format. Written by nornir_stack (openstack.deploy).

Glance 2025.1 compares content and `disk_format`, but accepts any content as raw, and has no option against that (glance/location.py,
`ImageProxy.set_data`). This module runs in Glance, with Debian's Python. A filter of the pipeline could not do the check, because
the data of an import does not pass it.
"""

from collections.abc import Callable
from functools import wraps
from importlib import import_module
from typing import IO, Any

HEAD_BYTES = 512
_CHUNK = 1 << 20
# Format to the position and the bytes of its signature (oslo.utils, format_inspector.py). An ISO or LUKS image is a valid raw disk.
_SIGNATURES = {
    "qcow2": (0, b"QFI\xfb"),
    "qed": (0, b"QED\0"),
    "vdi": (64, b"\x7f\x10\xda\xbe"),
    "vhd": (0, b"conectix"),  # codespell:ignore
    "vhdx": (0, b"vhdxfile"),
    "vmdk": (0, b"KDMV"),
}


def detect_format(head: bytes) -> str:
    """Return the format of an image from its first HEAD_BYTES."""
    for name, (position, signature) in _SIGNATURES.items():
        if head.startswith(signature, position):
            return name
    return "raw"


class Upload:
    """A stream whose first bytes are known before it is read."""

    def __init__(self, source: IO[bytes]) -> None:
        self._source = source
        self._has_ended = False
        self.head = b""
        while len(self.head) < HEAD_BYTES and not self._has_ended:
            self.head += self._read_source(HEAD_BYTES)

    def read(self, size: int) -> bytes:
        chunk, self.head = self.head[:size], self.head[size:]
        if len(chunk) < size:
            chunk += self._read_source(size - len(chunk))
        return chunk

    def close(self) -> None:
        if hasattr(self._source, "close"):
            self._source.close()

    def _read_source(self, size: int) -> bytes:
        chunk = b"" if self._has_ended else self._source.read(size)
        self._has_ended = not chunk
        return chunk


def with_format_check(set_data: Callable[..., None], error: type[Exception]) -> Callable[..., None]:
    """Return a method that raises `error` for a wrong raw image, before Glance stores any of it."""

    @wraps(set_data)
    def checked(proxy: Any, data: Any, *arguments: Any, **options: Any) -> None:
        if proxy.image.disk_format == "raw":
            data = Upload(data)
            found = detect_format(data.head)
            if found != "raw":
                while data.read(_CHUNK):  # a client that is still sending would see a broken connection, not the reason
                    pass
                raise error(
                    f"The image is declared as raw, but its format is {found}. Declare this format, or convert the file."
                )
        set_data(proxy, data, *arguments, **options)

    return checked


def app_factory(global_conf: dict[str, str], **local_conf: str) -> Any:
    """Return Glance's API with the check. PasteDeploy calls this."""
    api = import_module("glance.api.v2.router").API.factory(global_conf, **local_conf)
    image_proxy = import_module("glance.location").ImageProxy
    image_proxy.set_data = with_format_check(image_proxy.set_data, import_module("glance.common.exception").InvalidImageData)
    return api
