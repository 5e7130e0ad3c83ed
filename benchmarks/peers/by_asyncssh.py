"""asyncssh without this library: one thread, and one bare shell for each host. This library cannot be faster than its transport."""

import asyncio
from collections.abc import Coroutine, Iterable
from itertools import chain
from pathlib import Path
from typing import Any

import asyncssh
from common import JOB, serve

OPTIONS = {
    "known_hosts": asyncssh.read_known_hosts(JOB.known_hosts),
    "client_keys": asyncssh.load_keypairs([JOB.key]),
    "encryption_algs": ["aes128-gcm@openssh.com"],
    "agent_path": None,
    "config": None,
}
CONTENT = Path(JOB.source).read_bytes() if JOB.source else b""
loop = asyncio.new_event_loop()
slots = asyncio.Semaphore(JOB.parallel)
shells: dict[str, asyncssh.SSHClientProcess[str]] = {}


async def connect(host: str) -> asyncssh.SSHClientConnection:
    return await asyncssh.connect(host, JOB.port, username=JOB.user, **OPTIONS)


async def execute(host: str, times: int) -> list[str]:
    async with slots:
        if host not in shells:
            connection = await connect(host)
            shells[host] = await connection.create_process("exec sh")
        answers = []
        for _ in range(times):
            shells[host].stdin.write(f"{JOB.command}\n")
            answers.append(await shells[host].stdout.readline())
        return answers


async def upload(host: str) -> None:
    async with slots:
        connection = await connect(host)
        await connection.run(f"exec cat >{JOB.target}{host}", input=CONTENT, encoding=None, check=True)


def wait_for_all(coroutines: Iterable[Coroutine[Any, Any, Any]]) -> list[Any]:
    return loop.run_until_complete(asyncio.gather(*map(loop.create_task, coroutines)))


serve(
    lambda times: chain(*wait_for_all(execute(host, times) for host in JOB.hosts)),
    lambda: wait_for_all(upload(host) for host in JOB.hosts),
)
