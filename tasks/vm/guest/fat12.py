"""Write a small FAT12 file system, as cloud-init expects it on a seed disk."""

import struct
from collections.abc import Mapping

_SIZE = 1 << 20
_SECTOR, _ENTRY, _FATS, _ROOT_ENTRIES, _SECTORS_PER_FAT = 512, 32, 2, 112, 6
# Attributes of a directory entry, and the parts of a long name.
_LONG, _LABEL, _ARCHIVE = 0x0F, 0x08, 0x20
_LONG_CHARACTERS, _LAST = 13, 0x40


def fat12_image(label: str, files: Mapping[str, bytes]) -> bytes:
    """Write a file system of 1 MiB with long names (Microsoft's "FAT General Overview", 2000).

    The same files always give the same bytes. Raises ValueError if they do not fit.
    """
    sectors = _SIZE // _SECTOR
    root_sectors = _ROOT_ENTRIES * _ENTRY // _SECTOR
    first_data = 1 + _FATS * _SECTORS_PER_FAT + root_sectors
    chain, root, data = [0xFF8, 0xFFF], bytearray(_entry(label.ljust(11).encode(), _LABEL, 0, 0)), bytearray()
    for number, (name, content) in enumerate(files.items()):
        clusters = -(-len(content) // _SECTOR)
        start = len(chain) if clusters else 0
        chain += [*range(start + 1, start + clusters), 0xFFF] if clusters else []
        data += content.ljust(clusters * _SECTOR, b"\0")
        short = f"FILE{number:04d}".ljust(11).encode()
        root += _long_entries(name, short) + _entry(short, _ARCHIVE, start, len(content))
    if first_data * _SECTOR + len(data) > _SIZE or len(root) > _ROOT_ENTRIES * _ENTRY:
        raise ValueError("the files do not fit on the seed disk of 1 MiB")
    packed = b"".join(_twelve_bits(*chain[i : i + 2]) for i in range(0, len(chain), 2))
    table = packed.ljust(_SECTORS_PER_FAT * _SECTOR, b"\0")
    whole = _boot_sector(label, sectors) + table * _FATS + bytes(root).ljust(root_sectors * _SECTOR, b"\0") + bytes(data)
    return whole.ljust(_SIZE, b"\0")


def _boot_sector(label: str, sectors: int) -> bytes:
    shape = (_SECTOR, 1, 1, _FATS, _ROOT_ENTRIES, sectors, 0xF8, _SECTORS_PER_FAT, 32, 2, 0, 0)
    head = b"\xeb\x3c\x90NORNIR  " + struct.pack("<HBHBHHBHHHII", *shape)
    tail = struct.pack("<BBBI", 0x80, 0, 0x29, 0x53454544) + label.ljust(11).encode() + b"FAT12   "
    return (head + tail).ljust(_SECTOR - 2, b"\0") + b"\x55\xaa"


def _twelve_bits(low: int, high: int = 0) -> bytes:
    return struct.pack("<I", low | high << 12)[:3]


def _entry(short: bytes, attributes: int, start: int, size: int) -> bytes:
    date = 0x21  # 1980-01-01
    return short + struct.pack("<BBBHHHHHHHI", attributes, 0, 0, 0, date, date, 0, 0, date, start, size)


def _long_entries(name: str, short: bytes) -> bytes:
    total = 0
    for byte in short:
        total = ((total & 1) << 7 | total >> 1) + byte & 0xFF
    text = name.encode("utf-16-le") + b"\0\0"
    width = _LONG_CHARACTERS * 2
    pieces = [name.encode("utf-16-le")[i : i + width] for i in range(0, len(text) - 2, width)]
    entries = []
    for number, piece in enumerate(pieces, 1):
        full = piece if len(piece) == width else (piece + b"\0\0").ljust(width, b"\xff")
        order = number | (_LAST if number == len(pieces) else 0)
        entries.append(bytes([order]) + full[:10] + bytes([_LONG, 0, total]) + full[10:22] + b"\0\0" + full[22:26])
    return b"".join(reversed(entries))
