"""The connection `mongodb`: a MongoDB server through pymongo. A read cannot send a command that changes something.

Each pymongo supports some releases of the server: 3.13 from 2.6 (Kilo's) to 6.0, current ones 4.4 and newer. Both work here.
"""

from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from typing import Any, cast

from nornir.core.configuration import Config
from nornir.core.inventory import Host
lazy import pymongo
lazy from pymongo import errors
lazy from pymongo.errors import NetworkTimeout, PyMongoError

from nornir_stack.connections import get_connection, login_parameters
from nornir_stack.connections.client import Client
from nornir_stack.connections.plugins import Login, Plugin
from nornir_stack.errors import (
    AuthenticationError,
    ConnectError,
    ConnectionLostError,
    DatabaseError,
    RefusedError,
    TimedOutError,
    UsageError,
)
from nornir_stack.secret import Secret, require_no_placeholder
lazy from nornir_stack.node import Node

_CONNECT_SECONDS = 10
_ANSWER_SECONDS = 3600
_EXTRA = (
    "MongoDB needs more packages. Run scripts/install mongodb in the checkout, or in a virtual environment"
    " pip install 'nornir-stack[mongodb]'."
)
# Commands that change nothing, from MongoDB's manual (reference/command). An aggregation can write, so its stages are checked
# too.
_READ_COMMANDS = frozenset(
    {"ping", "hello", "buildInfo", "getCmdLineOpts", "listDatabases", "listCollections", "listIndexes", "dbStats", "collStats"}
    | {"count", "find", "aggregate"}
)
_WRITE_STAGES = frozenset({"$out", "$merge"})
_LOGIN_CODES = frozenset({18, 13})  # AuthenticationFailed, Unauthorized


def get_mongodb(host: Host, config: Config, **options: Any) -> MongoConnection:
    """Return the connection to the host's MongoDB server. `options` override the host's connection options."""
    login = login_parameters(host, "mongodb")
    has_address = login["hostname"] or (login["extras"] or {}).get("server")
    if host.get("connection") == "local" and not has_address:
        options = {"server": "localhost", **options}
    return cast("MongoConnection", get_connection(host, "mongodb", config, **options))


class MongoConnection:
    """A MongoDB server. Commands are those of MongoDB's manual. The first key is the command's name."""

    def __init__(
        self,
        server: str,
        port: int = 27017,
        *,
        username: str | None = None,
        password: str | Secret | None = None,
        auth_source: str = "admin",
        connect_timeout: float = _CONNECT_SECONDS,
    ) -> None:
        self.name = f"mongodb {server}:{port}"
        self.alive = True
        milliseconds = int(connect_timeout * 1000)
        self._options: dict[str, Any] = {
            "host": server,
            "port": port,
            "directConnection": True,
            "serverSelectionTimeoutMS": milliseconds,
            "connectTimeoutMS": milliseconds,
            "retryWrites": False,
        }
        if username:
            plain = password.reveal() if isinstance(password, Secret) else password or ""
            self._options |= {"username": username, "password": plain, "authSource": auth_source}
        self._client = self._create_client(_ANSWER_SECONDS)

    def read(self, database: str, command: Mapping[str, Any], *, timeout: float | None = None) -> dict[str, Any]:
        """Return the answer to a command that changes nothing. Raise RefusedError for any other command.

        Args:
            database: The name of the database.
            command: The command.
            timeout: The time limit in seconds. The maximum and the default are one hour.
        """
        name = next(iter(command))
        stages = {key for stage in command.get("pipeline", ()) for key in stage}
        if name not in _READ_COMMANDS or stages & _WRITE_STAGES:
            raise RefusedError(f"{self.name}: a read tried to send the command '{name}', which can change data.")
        return self._send(database, command, timeout)

    def change(self, database: str, command: Mapping[str, Any], *, timeout: float | None = None) -> dict[str, Any]:
        """Send a command that changes something, once, and return the answer. For the arguments see `read`.

        After ConnectionLostError and TimedOutError, the server may have run the command.
        """
        try:
            return self._send(database, command, timeout)
        except ConnectError as error:
            if isinstance(error, AuthenticationError):
                raise
            raise ConnectionLostError(f"{error} The server may have run the command.") from None

    def close(self) -> None:
        """Close the connection."""
        self.alive = False
        with suppress(Exception):
            self._client.close()

    def _create_client(self, timeout: float) -> pymongo.MongoClient[dict[str, Any]]:
        try:
            import pymongo  # noqa: PLC0415  an extra
        except ImportError:
            raise UsageError(_EXTRA) from None
        return pymongo.MongoClient(**self._options, socketTimeoutMS=int(timeout * 1000))

    @contextmanager
    def _limit_time(self, timeout: float | None) -> Iterator[pymongo.MongoClient[dict[str, Any]]]:
        """Return a client that waits at most `timeout` seconds for an answer."""
        if not timeout:
            yield self._client
            return
        try:
            from pymongo import timeout as limit  # noqa: PLC0415  an extra; new in 4.2
        except ImportError:
            client = self._create_client(min(timeout, _ANSWER_SECONDS))
            try:
                yield client
            finally:
                client.close()
        else:
            with limit(min(timeout, _ANSWER_SECONDS)):
                yield self._client

    def _send(self, database: str, command: Mapping[str, Any], timeout: float | None) -> dict[str, Any]:
        try:
            with self._limit_time(timeout) as client:
                return dict(client[database].command(dict(command)))
        except errors.ConfigurationError as error:  # for example, the server is too old for this pymongo
            raise UsageError(f"{self.name}: {error}") from None
        except errors.PyMongoError as error:
            if timeout and _is_timeout(error):
                raise TimedOutError(f"{self.name}: no answer within {timeout:.3g} s.") from None
            if isinstance(error, errors.OperationFailure):
                if error.code in _LOGIN_CODES:
                    raise AuthenticationError(f"{self.name}: the login was refused: {error}") from None
                raise DatabaseError(self.name, error.code or 0, str(error)) from None
            raise ConnectError(f"{self.name} does not answer: {str(error).partition(', Timeout')[0]}.") from None


def _is_timeout(error: PyMongoError) -> bool:
    return bool(getattr(error, "timeout", isinstance(error, NetworkTimeout)))  # pymongo 3 does not have this property


class MongoPlugin(Plugin[MongoConnection]):
    """Nornir's connection plugin `mongodb`."""

    name = "mongodb"

    def connect(
        self,
        login: Login,
        *,
        server: str | None = None,
        port: int = 27017,
        username: str | None = None,
        password: str | Secret | None = None,
        auth_source: str = "admin",
        connect_timeout: float = _CONNECT_SECONDS,
    ) -> MongoConnection:
        """Connect to the server and log in.

        Args:
            login: Only its hostname is used. The user is one of the host, not of MongoDB.
            server: The address of the server. By default, the host's.
            port: The TCP port.
            username: The user in MongoDB.
            password: The user's password.
            auth_source: The database that has the user.
            connect_timeout: The time limit in seconds.

        Raises:
            UsageError: There is neither a `server` nor a hostname.
        """
        address = server or login.hostname
        if not address:
            raise UsageError("The connection 'mongodb' needs a hostname, or the option 'server'.")
        connection = MongoConnection(
            address,
            port,
            username=username,
            password=password,
            auth_source=auth_source,
            connect_timeout=connect_timeout,
        )
        try:
            connection.read("admin", {"ping": 1})
        except BaseException:  # also on Ctrl-C: nothing else can close the connection
            connection.close()
            raise
        return connection


class MongoClient(Client["MongoConnection"]):
    """Reads and changes one database of a MongoDB server. Raises DatabaseError, ConnectError, TimedOutError.

    Args:
        node: The task's node.
        database: The name of the database.
        options: `server`, `port`, `username`, `password`, ... They override the host's connection options.
    """

    modules = ("pymongo",)
    install_hint = _EXTRA

    def __init__(self, node: Node, database: str, **options: Any) -> None:
        super().__init__(node)
        self.database = database
        self._options = options

    def _connect(self, host: Host, config: Config) -> MongoConnection:
        return get_mongodb(host, config, **self._options)

    def read(self, command: Mapping[str, Any], *, ignore_pending: bool = False) -> dict[str, Any]:
        """Return the server's answer to a command that changes nothing."""
        return self._read(
            f"{next(iter(command))} in {self.database}",
            lambda server, timeout: server.read(self.database, command, timeout=timeout),
            ignore_pending=ignore_pending,
        )

    def change(
        self, command: Mapping[str, Any], *, description: str, diff: str = "", idempotent: bool = False
    ) -> dict[str, Any] | None:
        """Send a command that changes something. In a dry run, only record the change and return None."""
        require_no_placeholder(str(command))
        return self._change(
            description,
            lambda server, timeout: server.change(self.database, command, timeout=timeout),
            diff=diff,
            idempotent=idempotent,
        )
