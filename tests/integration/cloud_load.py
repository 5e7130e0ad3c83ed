"""Clients that use a cloud all the time through its virtual IPs, and measure how long it makes them wait."""

from __future__ import annotations

import itertools
import ssl
import subprocess
import threading
import time
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from functools import cached_property
from typing import TYPE_CHECKING, Any
from uuid import uuid4

import pymysql
import requests

import nornir_stack
from nornir_stack.lab.host_system import wait_for
from nornir_stack.tasks.openstack.topology import get_topology
from scripts.demo_cloud import ask_instance
from tests.integration.cloud_site import ALICE
from tests.integration.tenant_cloud import wait_for_answer

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from tests.integration.tenant_cloud import Cloud

_ERRORS = (OSError, pymysql.MySQLError, subprocess.CalledProcessError, KeyError)  # those of requests are OSErrors
_SECONDS = 10  # after which a client gives up, and tries again
_PATIENCE_SECONDS, _INSTANCE_SECONDS = 60, 300
_SERVERS = "/compute/v2.1/servers"
# The guest notes each block after the disk has acknowledged it. /dev is in memory.
_WRITER = (
    "[ -e /dev/writer ] || { touch /dev/written; (n=$(wc -l </blocks); while n=$((n + 1)); echo $n >>/blocks; do"
    ' sync /blocks; echo $n $(cut -d " " -f 1 /proc/uptime) >>/dev/written; sleep 0.5; done) </dev/null >/dev/null 2>&1 &'
    " echo $! >/dev/writer; }"
)
_STOP_WRITER = "kill $(cat /dev/writer); rm /dev/writer"  # its emulation is costly


class Clients:
    """Each method is one request of a user. The lists have what the cloud has acknowledged."""

    def __init__(self, cloud: Cloud) -> None:
        self.cloud = cloud
        self.rows: list[str] = []
        self.objects: list[str] = []
        self.token = ""
        self._password = ""
        self._project = ""
        self.log_in()
        self.request("PUT", f":8443/v1/AUTH_{self._project}/load")
        self.query("CREATE TABLE IF NOT EXISTS load_rows (id CHAR(32) PRIMARY KEY)")

    def request(
        self, method: str, path: str, *, subject: str = "", seconds: float = _SECONDS, **options: Any
    ) -> requests.Response:
        url, authority = f"https://{self.cloud.address(20)}{path}", str(self.cloud.folder / "access/ca.pem")
        with requests.Session() as session:
            session.trust_env = False
            headers = {"X-Auth-Token": self.token, "X-Subject-Token": subject}
            answer = session.request(method, url, headers=headers, verify=authority, timeout=(2, seconds), **options)
        answer.raise_for_status()
        return answer

    def query(self, sql: str, *values: str) -> list[str]:
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        tls.check_hostname, tls.verify_mode = False, ssl.CERT_NONE
        login = {"user": "placement", "password": self._password, "database": "placement", "autocommit": True}
        with pymysql.connect(host=self.cloud.address(10), ssl=tls, connect_timeout=2, read_timeout=3, **login) as database:  # type: ignore[call-overload]
            cursor = database.cursor()
            cursor.execute(sql, values)
            return [row[0] for row in cursor.fetchall()]

    def log_in(self) -> None:
        """Get a token, and the present password of the database."""
        with nornir_stack.open(self.cloud.folder) as nr:
            self._password = get_topology(nr.inventory).password("database placement").reveal()
        self.token, self._project = self.create_token()

    def create_token(self) -> tuple[str, str]:
        """Return a new token, and the ID of its project."""
        domain = {"name": "Default"}
        identity = {"methods": ["password"], "password": {"user": {"name": "alice", "domain": domain, "password": ALICE}}}
        scope = {"project": {"name": "main", "domain": domain}}
        answer = self.request("POST", "/identity/v3/auth/tokens", json={"auth": {"identity": identity, "scope": scope}})
        return answer.headers["X-Subject-Token"], answer.json()["token"]["project"]["id"]

    def read_api(self) -> None:
        self.request("GET", _SERVERS)

    def write_row(self) -> None:
        row = uuid4().hex
        self.query("INSERT INTO load_rows VALUES (%s)", row)
        self.rows.append(row)

    def store_object(self) -> None:
        name = uuid4().hex
        self.request("PUT", f":8443/v1/AUTH_{self._project}/load/{name}", data=name)
        self.objects.append(name)

    def create_network(self) -> None:
        network = self.request("POST", "/network/v2.0/networks", json={"network": {"name": "load"}}).json()["network"]
        with suppress(*_ERRORS):
            self.request("DELETE", f"/network/v2.0/networks/{network['id']}")

    def create_volume(self) -> None:
        """Wait until it is available, which needs RabbitMQ, cinder-volume and Ceph."""
        self.delete_volumes()
        volumes = f"/volume/v3/{self._project}/volumes"
        path = f"{volumes}/{self.request('POST', volumes, json={'volume': {'size': 1, 'name': 'load'}}).json()['volume']['id']}"
        end, status = time.monotonic() + _SECONDS, "creating"
        while status == "creating" and time.monotonic() < end:
            time.sleep(1)
            status = self.request("GET", path).json()["volume"]["status"]
        if status != "available":
            raise TimeoutError(status)

    def delete_volumes(self) -> None:
        """Also those that were ready too late. They would use up the quota."""
        volumes = f"/volume/v3/{self._project}/volumes"
        for volume in self.request("GET", f"{volumes}/detail?name=load").json()["volumes"]:
            if volume["status"] in {"available", "error"}:
                self.request("DELETE", f"{volumes}/{volume['id']}")

    @cached_property
    def blank_instance(self) -> dict[str, Any]:
        """The request for an instance with an empty disk. It has nothing to boot, so its emulation needs little of the processor."""

        def describe(api: Any) -> dict[str, Any]:
            image = api.create_image(uuid4().hex, data=bytes(1 << 20), disk_format="raw", container_format="bare", wait=True)
            flavor, network = api.compute.find_flavor("tiny"), api.network.find_network("main")
            return {"name": "load", "imageRef": image.id, "flavorRef": flavor.id, "networks": [{"uuid": network.id}]}

        return {"server": self.cloud.login("alice")(describe)}

    def create_instance(self) -> float:
        """Return the seconds until an instance is active, which needs all parts of the cloud. Then delete it.

        An instance that was sent to a dead machine never starts. So the client asks for another one when it gets impatient.
        """
        request = self.blank_instance
        began = next_request = time.monotonic()
        asked: set[str] = set()
        while True:
            if time.monotonic() > began + _INSTANCE_SECONDS:
                raise TimeoutError(f"none of {len(asked)} instances is active")
            with suppress(*_ERRORS):
                active = self.request("GET", f"{_SERVERS}?status=ACTIVE").json()["servers"]
                if any(server["id"] in asked for server in active):
                    break
                if time.monotonic() >= next_request:
                    answer = self.request("POST", _SERVERS, seconds=_PATIENCE_SECONDS, json=request)
                    asked.add(answer.json()["server"]["id"])
                    next_request = time.monotonic() + _PATIENCE_SECONDS
            time.sleep(1)
        seconds = time.monotonic() - began
        with suppress(*_ERRORS):
            self.delete_instances()
        return seconds

    def delete_instances(self) -> None:
        for server in self.request("GET", f"{_SERVERS}?name=^load$").json()["servers"]:
            self.request("DELETE", f"{_SERVERS}/{server['id']}")

    def assert_nothing_is_lost(self) -> None:
        assert set(self.rows) <= set(self.query("SELECT id FROM load_rows"))
        for name in self.objects:
            assert self.request("GET", f":8443/v1/AUTH_{self._project}/load/{name}").text == name


@dataclass
class Load:
    """The times at which each kind of request has succeeded, and its last error."""

    successes: dict[str, list[float]] = field(default_factory=dict)
    errors: dict[str, str] = field(default_factory=dict)
    pauses: dict[str, float] = field(default_factory=dict)

    def wait_for_all(self, timeout: float) -> None:
        """Wait until each kind of request has succeeded twice more."""
        now = time.monotonic()

        def waiting() -> list[str]:
            return [name for name, times in self.successes.items() if sum(time > now for time in times) < 2]

        with suppress(nornir_stack.NornirStackError):
            wait_for(lambda: not waiting(), timeout, "all clients")
        assert not waiting(), {name: self.errors.get(name) for name in waiting()}

    def forget_earlier_pauses(self) -> None:
        """Measure from the last success of each client. An overloaded lab also makes them wait before a fault."""
        for times in self.successes.values():
            del times[:-1]

    def __str__(self) -> str:
        return ", ".join(f"{name} {seconds:.1f} s" for name, seconds in self.pauses.items())


@contextmanager
def keeping_blocks(guest: str) -> Iterator[None]:
    """Let an instance write. After the block, its disk must have all that it had acknowledged before."""
    last = int(ask_instance(f"touch /blocks; {_WRITER}; sleep 5; tail -n 1 /dev/written", address=guest, timeout=60).split()[0])
    yield
    compare = f'[ "$(head -n {last} /blocks)" = "$(seq {last})" ] && echo complete'
    wait_for_answer(guest, f"echo 1 >/proc/sys/vm/drop_caches; {compare}", "complete")


@contextmanager
def under_load(clients: Clients, guest: str, *, is_intense: bool = False) -> Iterator[Load]:
    """Run all clients, and let the instance at `guest` write. Afterwards `pauses` has the longest time between two successes.

    An intense load is for short faults. Its costly clients pause less, so their pauses are exact, but they leave no processor time
    for a deployment. A client that created instances all the time would overload two cores, so the tests ask for them.
    """

    def ping() -> None:
        subprocess.run(["ping", "-q", "-c", "1", "-W", "1", guest], check=True, capture_output=True)

    costly_pause = 4 if is_intense else 20
    probes: dict[str, tuple[Callable[[], object], float]] = {  # each with the seconds between two requests
        "floating IP": (ping, 0.3),
        "database writes": (clients.write_row, 1),
        "API reads": (clients.read_api, 1),
        "tokens": (clients.create_token, costly_pause),
        "objects": (clients.store_object, costly_pause),  # the replicators visit each of them twice a minute
        "new networks": (clients.create_network, costly_pause),
        "new volumes": (clients.create_volume, costly_pause),
    }
    load, stop = Load({name: [] for name in probes}), threading.Event()

    def repeat(name: str) -> None:
        probe, pause = probes[name]
        while not stop.wait(pause):
            try:
                probe()
                load.successes[name].append(time.monotonic())
            except _ERRORS as error:
                load.errors[name] = repr(error)
                print(time.strftime("%X"), f"{name}: {error!r}")  # noqa: T201  the cause of a long pause

    clients.log_in()
    ask_instance(f"touch /blocks; {_WRITER}; : >/dev/written", address=guest)
    threads = [threading.Thread(target=repeat, args=(name,), daemon=True) for name in probes]
    for thread in threads:
        thread.start()
    try:
        load.wait_for_all(180)
        yield load
        load.wait_for_all(300)
    finally:
        stop.set()
        for thread in threads:
            thread.join()
    blocks = ask_instance(f"{_STOP_WRITER}; cat /dev/written", address=guest, timeout=60).splitlines()
    written = [float(line.split()[1]) for line in blocks]
    for name, times in {**load.successes, "disk writes": written}.items():
        load.pauses[name] = max(later - earlier for earlier, later in itertools.pairwise(times))
