"""Find the workers of a site, and talk to their actors. This is the only module that imports Dask.

All coroutines run in the event loop of the connections.
"""

import asyncio
import sys
import time
from collections import defaultdict
from contextlib import suppress
from importlib.metadata import version
from pathlib import Path
from typing import Any

from distributed import Client, Security
from distributed.protocol import to_serialize

from nornir_stack.errors import ConnectError, UsageError, WorkerLostError
lazy from nornir_stack.execution.dask.messages import Parcel, Poll

CONNECT_SECONDS = 10.0
ANSWER_SECONDS = 60.0  # until a silent worker counts as lost. A closed connection counts immediately
_REPEAT_SECONDS = 5.0  # an error is repeated for this time. Otherwise each host of a site would wait for it
_TICK = 0.2


class Worker:
    """The actor of this controller on one worker."""

    def __init__(self, client: Any, address: str, future: Any) -> None:
        self._client, self._future = client, future
        self._is_lost = False
        self.address = address

    @property
    def is_alive(self) -> bool:
        return not self._is_lost and self._future.status == "finished"

    async def poll(self, poll: Poll) -> list[Parcel]:
        """Call `Actor.poll` at most once. Dask's own proxy of an actor repeats a call after a lost connection."""
        if self.is_alive:
            send = self._client.rpc(self.address).actor_execute
            reply = asyncio.ensure_future(send(actor=self._future.key, function="poll", args=[to_serialize(poll)]))
            for _ in range(round(ANSWER_SECONDS / _TICK)):  # not by the clock: this process may be suspended
                if (await asyncio.wait([reply], timeout=_TICK))[0] or not self.is_alive:
                    break
            if reply.done() and not reply.cancelled() and not reply.exception() and reply.result()["status"] == "OK":
                return list(reply.result()["result"])
            reply.cancel()
        self._is_lost = True
        self._future.release()
        raise WorkerLostError(f"lost the Dask worker {self.address} or its scheduler.")


class Cluster:
    """The connection to a scheduler. It opens on first use, and again after it was lost."""

    def __init__(self, scheduler: str, ca: str, certificate: str, key: str) -> None:
        self._address = f"tls://{scheduler.removeprefix('tls://')}"
        self._files = [str(Path(path).expanduser()) for path in (ca, certificate, key)]
        self._client: Any = None
        self._turns: dict[str, asyncio.Lock] = defaultdict(asyncio.Lock)  # for each site, and '' for the scheduler
        self._errors: dict[str, tuple[float, Exception]] = {}
        self._sites: dict[str, list[Worker]] = {}
        self._assigned: dict[tuple[str, str], Worker] = {}

    def has_worker(self, site: str, host: str) -> bool:
        return (site, host) in self._assigned and self._assigned[site, host].is_alive

    async def get_worker(self, site: str, host: str) -> Worker:
        """Return the worker of a host. A host stays with its worker, which has its connections and its lock."""
        async with self._turns[site]:
            if not self.has_worker(site, host):
                first, *others = [one for one in self._sites.get(site, ()) if one.is_alive] or await self._open_site(site)
                self._assigned[site, host], self._sites[site] = first, [*others, first]
            return self._assigned[site, host]

    async def close(self) -> None:
        """Disconnect. The workers then close their connections to the hosts."""
        client, self._client = self._client, None
        if client is not None:
            with suppress(OSError, asyncio.TimeoutError):
                await client.close()

    async def _open_site(self, site: str) -> list[Worker]:
        if site in self._errors and time.monotonic() < self._errors[site][0]:
            raise self._errors[site][1]
        try:
            return await self._start_actors(site)
        except (ConnectError, UsageError) as error:
            self._errors[site] = time.monotonic() + _REPEAT_SECONDS, error
            raise

    async def _start_actors(self, site: str) -> list[Worker]:
        try:
            client = await self._connect()
            known = (await asyncio.wait_for(client.scheduler.identity(n_workers=-1), ANSWER_SECONDS))["workers"]
        except (TimeoutError, OSError, RuntimeError) as error:
            raise ConnectError(
                f"Cannot connect to the Dask scheduler {self._address}: {error}. Check that it runs, and the files under 'dask:'."
            ) from None
        futures = {
            address: client.submit(start_actor, _describe_release(), actor=True, workers=[address], pure=False)
            for address, worker in sorted(known.items())
            if f"site-{site}" in worker["resources"]
        }
        for _ in range(round(ANSWER_SECONDS / 0.02)):
            if all(future.done() for future in futures.values()):
                break
            await asyncio.sleep(0.02)
        if workers := [Worker(client, address, future) for address, future in futures.items() if future.status == "finished"]:
            return workers
        for address, future in futures.items():
            if future.status == "error":
                raise UsageError(f"The Dask worker {address} cannot run tasks: {await future.exception()}")
        raise ConnectError(f"No Dask worker of the site '{site}' answers. Start one with `--resources site-{site}=1`.")

    async def _connect(self) -> Any:
        async with self._turns[""]:
            if self._client is None or self._client.status != "running":
                await self.close()
                ca, certificate, key = self._files
                security = Security(require_encryption=True, tls_ca_file=ca, tls_client_cert=certificate, tls_client_key=key)
                self._client = await Client(
                    self._address, security=security, timeout=CONNECT_SECONDS, asynchronous=True, set_as_default=False
                )
            return self._client


def start_actor(release: str) -> object:
    """Create the actor, on a worker. Tasks travel by name, so another release would run other code."""
    from nornir_stack.execution.dask.worker import Actor  # noqa: PLC0415  only workers need it

    if release != _describe_release():
        raise UsageError(f"it has {_describe_release()}. Install {release} there.")
    return Actor()


def _describe_release() -> str:
    return f"nornir-stack {version('nornir-stack')} on Python {sys.version_info.major}.{sys.version_info.minor}"
