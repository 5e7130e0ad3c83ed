"""Usage: syn_scan.py PORTS ADDRESS... Print each ADDRESS:PORT that answers a SYN. PORTS is like `22,5900-5999`.

It runs alone in instances, which do not have nmap.
"""

import socket
import struct
import sys
import time

_SOURCE_PORT, _SYN, _SYN_ACK = 61999, 0x02, 0x12
_BATCH, _PAUSE = 100, 0.005


def checksum(data: bytes) -> int:
    return 0xFFFF - int.from_bytes(data, "big") % 0xFFFF  # the sum of all words, with their carries (RFC 1071)


def collect(raw: socket.socket, found: set[str]) -> None:
    try:
        while True:
            packet, (address, _) = raw.recvfrom(100, socket.MSG_DONTWAIT)
            port, own, flags = struct.unpack_from("!HH9xB", packet, (packet[0] & 15) * 4)
            if own == _SOURCE_PORT and flags & _SYN_ACK == _SYN_ACK:
                found.add(f"{address}:{port}")
    except BlockingIOError:
        return


def sweep(raw: socket.socket, address: str, ports: list[int], found: set[str]) -> None:
    with socket.socket(type=socket.SOCK_DGRAM) as route:
        route.connect((address, 9))
        pseudo_header = socket.inet_aton(route.getsockname()[0]) + socket.inet_aton(address) + struct.pack("!HH", 6, 20)
    for number, port in enumerate(ports):
        header = struct.pack("!HHIIBBH", _SOURCE_PORT, port, 1, 0, 5 << 4, _SYN, 1024)
        raw.sendto(header + struct.pack("!HH", checksum(pseudo_header + header), 0), (address, 0))
        if number % _BATCH == 0:
            time.sleep(_PAUSE)
            collect(raw, found)


def main(text: str, *addresses: str) -> None:
    ranges = [part.partition("-")[::2] for part in text.split(",")]
    ports = [port for first, last in ranges for port in range(int(first), int(last or first) + 1)]
    found: set[str] = set()
    with socket.socket(socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_TCP) as raw:
        for address in addresses:
            # The first packets wait for ARP, and only few of them fit into its queue.
            for batch in (ports[:_BATCH], ports):
                sweep(raw, address, batch, found)
                time.sleep(1.5)
                collect(raw, found)
    sys.stdout.write("".join(f"{answer}\n" for answer in sorted(found)))


if __name__ == "__main__":
    main(*sys.argv[1:])
