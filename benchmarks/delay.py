"""A TCP proxy that makes the ports of this machine distant. It needs no root."""

import asyncio
import multiprocessing
import socket
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress


@contextmanager
def delayed(addresses: Sequence[str], port: int, round_trip: float) -> Iterator[int]:
    """Yield a port that leads to `port` of the same address. A round trip through it takes so many seconds."""
    with ExitStack() as stack:
        listeners: list[socket.socket] = []
        near_port = 0
        for address in addresses:
            listeners.append(stack.enter_context(socket.create_server((address, near_port))))
            near_port = listeners[0].getsockname()[1]
        proxy = multiprocessing.get_context("fork").Process(target=lambda: asyncio.run(_serve(listeners, port, round_trip / 2)))
        proxy.start()
        try:
            yield near_port
        finally:
            proxy.kill()
            proxy.join()


async def _serve(listeners: Sequence[socket.socket], port: int, delay: float) -> None:
    async def connect(near_reader: asyncio.StreamReader, near_writer: asyncio.StreamWriter) -> None:
        address, _ = near_writer.get_extra_info("sockname")
        # Otherwise Nagle's algorithm adds a delay for small packets. asyncio sets this only for the sockets that it creates.
        near_writer.get_extra_info("socket").setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        far_reader, far_writer = await asyncio.open_connection(address, port)
        await asyncio.gather(_copy(near_reader, far_writer, delay), _copy(far_reader, near_writer, delay))

    servers = [await asyncio.start_server(connect, sock=listener) for listener in listeners]
    await asyncio.gather(*(server.serve_forever() for server in servers))


async def _copy(reader: asyncio.StreamReader, writer: asyncio.StreamWriter, delay: float) -> None:
    """Pass on each piece after the delay, and read the next one meanwhile."""
    loop = asyncio.get_running_loop()

    def write(piece: bytes) -> None:
        if not writer.is_closing():
            writer.write(piece)

    with suppress(ConnectionError):
        while piece := await reader.read(1 << 18):
            loop.call_later(delay, write, piece)
    loop.call_later(delay, writer.close)
