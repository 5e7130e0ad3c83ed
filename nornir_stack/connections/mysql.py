"""The connection `mysql`: a database server, reached through the host's shell connection. No port has to be open."""

import math
import socket as sockets
import ssl
import threading
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from functools import cache
from typing import Any, cast

import pymysql
from nornir.core.configuration import Config
from nornir.core.inventory import Host
from pymysql.cursors import DictCursor

from nornir_stack.connections import get_connection, get_shell
from nornir_stack.connections.client import Client
from nornir_stack.connections.plugins import Login, Plugin
from nornir_stack.errors import ConnectError, ConnectReason, DatabaseError, TimedOutError, UsageError
from nornir_stack.secret import Secret, require_no_placeholder
lazy from nornir_stack.connections.shell.connection import ShellConnection

type Args = Sequence[object] | Mapping[str, object] | None

SOCKETS = ("/run/mysqld/mysqld.sock", "/var/lib/mysql/mysql.sock")  # Debian's and Red Hat's
_CONNECT_SECONDS, _ANSWER_SECONDS = 10, 60
_LOGIN_SECONDS = 15  # The kernel accepts connections for a server that hangs. A task must have time left to report that.
_NO_SERVER = 2003  # CR_CONN_HOST_ERROR
_SERVER_LOST = 2013  # CR_SERVER_LOST
# PyMySQL's code for a closed connection; server gone away, connection lost, server shutdown, connection killed
_LOST = frozenset({0, 2006, _SERVER_LOST, 1053, 1927})
# Global values would be the defaults. With wsrep_sync_wait, a member outside the Primary component does not answer SHOW. With RSU, other
# members do not get new users and databases.
_GALERA_SESSION = "SET SESSION wsrep_sync_wait = 0, wsrep_OSU_method = 'TOI'"


@cache
def _unverified_tls() -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    return context


class _Link(pymysql.Connection):
    """Without options for TLS, PyMySQL 1.2 verifies no certificate. But it reads all CAs of this machine, for each connection."""

    def _create_ssl_ctx(self, sslp: Any) -> Any:
        return super()._create_ssl_ctx(sslp) if sslp else _unverified_tls()  # type: ignore[misc]


def get_mysql(host: Host, config: Config) -> MySqlConnection:
    """Return the connection to the host's database server. Raise ConnectError or DatabaseError if it does not answer."""
    return cast("MySqlConnection", get_connection(host, "mysql", config, open_shell=lambda: get_shell(host, config)))


class MySqlConnection:
    """A database server. It runs one statement at a time, and reconnects after a restart of the server.

    `read` cannot change a table, because its session is read-only. The server accepts a few other statements there, for
    example SET GLOBAL. Use `change` for those.
    """

    def __init__(
        self,
        open_shell: Callable[[], ShellConnection],
        *,
        username: str | None = None,
        password: str | Secret | None = None,
        port: int = 3306,
        socket: str | None = None,
    ) -> None:
        self._open_shell = open_shell
        self._username, self._password = username, password
        self._port, self._sockets = port, (socket,) if socket else SOCKETS
        self._turn = threading.RLock()
        self._link: pymysql.Connection[DictCursor] | None = None
        self._deadline = math.inf
        self.alive = True

    def read(self, sql: str, args: Args = None, *, timeout: float | None = None) -> list[dict[str, Any]]:
        """Return the rows of a statement that only reads (SELECT, SHOW), by column name.

        Args:
            sql: The statement.
            args: The values for %s, or for %(name)s.
            timeout: The time limit in seconds. The maximum and the default are 60.
        """
        with self._limit_time(timeout):
            return self._retry_once(lambda: self._fetch(sql, args))

    def change(self, sql: str, args: Args = None, *, timeout: float | None = None) -> int:
        """Run and commit a statement that changes something. Return the number of affected rows.

        The statement is never sent twice. If the connection is lost meanwhile, nothing tells whether the server has run it.
        For the arguments see `read`.
        """
        with self._limit_time(timeout):
            self._retry_once(lambda: self._fetch("SET SESSION TRANSACTION READ WRITE"))
            try:
                with self._connected().cursor() as cursor:
                    return cursor.execute(sql, args)
            except (pymysql.MySQLError, OSError) as error:
                raise self._to_database_error(error) from None
            finally:
                with suppress(DatabaseError, ConnectError, pymysql.MySQLError, OSError):
                    self._fetch("SET SESSION TRANSACTION READ ONLY")

    def close(self) -> None:
        """Close the connection."""
        self.alive = False
        self._disconnect()

    @contextmanager
    def _limit_time(self, timeout: float | None) -> Iterator[None]:
        """Wait for this thread's turn, and set the deadline for the answer."""
        with self._turn:
            seconds = min(timeout or _ANSWER_SECONDS, _ANSWER_SECONDS)
            self._deadline = time.monotonic() + seconds
            try:
                yield
            except DatabaseError as error:
                if error.code in _LOST and seconds < _ANSWER_SECONDS and time.monotonic() >= self._deadline:
                    raise TimedOutError(f"{error}: no answer within {seconds:.3g} s") from None
                raise
            finally:
                self._deadline = math.inf

    def _fetch(self, sql: str, args: Args = None) -> list[dict[str, Any]]:
        with self._connected().cursor() as cursor:
            cursor.execute(sql, args)
            return [dict(row) for row in cursor.fetchall()]

    def _retry_once[T](self, run: Callable[[], T]) -> T:
        """Call `run`. If the old connection turns out to be lost, call it again with a new one."""
        is_new = self._link is None
        try:
            return run()
        except (pymysql.MySQLError, OSError) as error:
            failure = self._to_database_error(error)
            if is_new or failure.code not in _LOST or time.monotonic() >= self._deadline:
                raise failure from None
        try:
            return run()
        except (pymysql.MySQLError, OSError) as error:
            raise self._to_database_error(error) from None

    def _to_database_error(self, error: Exception) -> DatabaseError:
        code, message = (*error.args, "", "")[:2] if isinstance(error, pymysql.MySQLError) else (_SERVER_LOST, str(error))
        code = code if isinstance(code, int) else _SERVER_LOST
        if code in _LOST:
            self._disconnect()
        return DatabaseError("database", code, str(message) or type(error).__name__)

    def _connected(self) -> "pymysql.Connection[DictCursor]":  # noqa: UP037  only the stubs are generic
        if self._link is None:
            user, password, server = self._open_server()
            link: pymysql.Connection[Any] = _Link(
                user=user,
                password=password,
                charset="utf8mb4",
                cursorclass=DictCursor,
                autocommit=True,
                connect_timeout=_CONNECT_SECONDS,
                read_timeout=_LOGIN_SECONDS,
                write_timeout=_ANSWER_SECONDS,
                # Not a transaction for each query: a Galera member outside the Primary component refuses BEGIN, but answers
                # SHOW.
                init_command="SET SESSION TRANSACTION READ ONLY",
                defer_connect=True,
                ssl_disabled=not self._username,  # the Unix socket needs no TLS
            )
            try:
                link.connect(server)
                with suppress(pymysql.OperationalError):  # a server without Galera does not have the variables
                    link.query(_GALERA_SESSION)
            except BaseException:  # also on Ctrl-C: PyMySQL does not close a socket that it was given
                server.close()
                raise
            self._link = link
        # PyMySQL reads this before each packet, and has no method to set it
        remaining = max(min(self._deadline - time.monotonic(), _ANSWER_SECONDS), 0.01)
        self._link._read_timeout = remaining  # type: ignore[attr-defined]  # noqa: SLF001
        return self._link

    def _open_server(self) -> tuple[str, str, sockets.socket]:
        """Return the database user, the password, and a socket to the server."""
        shell = self._open_shell()
        if self._username:
            password = self._password.reveal() if isinstance(self._password, Secret) else self._password or ""
            return self._username, password, self._open_socket(shell, ("127.0.0.1", self._port))
        if not shell.root:
            raise UsageError(
                "The login on the host is not root, so it needs a database user. Use sudo, or set 'username' and 'password' in"
                " 'connection_options: mysql: extras'."
            )
        return "root", "", self._open_socket(shell, *self._sockets)

    def _open_socket(self, shell: ShellConnection, *targets: str | tuple[str, int]) -> sockets.socket:
        for target in targets:
            try:
                return shell.open_socket(target)
            except ConnectError as error:
                failure = error
        if not shell.alive or failure.reason is not ConnectReason.CLOSED:
            raise failure  # it is not known whether a server runs
        raise DatabaseError("database", _NO_SERVER, f"no server answers: {failure}")

    def _disconnect(self) -> None:
        if self._link is not None:
            with suppress(pymysql.MySQLError, OSError):
                self._link.close()
            self._link = None


class MySqlPlugin(Plugin[MySqlConnection]):
    """Nornir's connection plugin `mysql`. `get_mysql` opens it, because it needs the host's shell."""

    name = "mysql"

    def connect(
        self,
        login: Login,
        *,
        open_shell: Callable[[], ShellConnection] | None = None,
        username: str | None = None,
        password: str | Secret | None = None,
        port: int = 3306,
        socket: str | None = None,
    ) -> MySqlConnection:
        """Connect to the server.

        By default, the database user is root by socket login, without a password. The login on the host must be root or use
        sudo. With a `username`, connect to 127.0.0.1 on the host by TCP.

        Args:
            login: Not used.
            open_shell: Returns the host's shell.
            username: The database user.
            password: The password of the database user.
            port: The TCP port.
            socket: The path of the Unix socket. By default, Debian's or Red Hat's.
        """
        del login
        if open_shell is None:
            raise UsageError("The connection 'mysql' needs the host's shell. Open it with get_mysql(host, config).")
        connection = MySqlConnection(open_shell, username=username, password=password, port=port, socket=socket)
        connection.read("SELECT 1")
        return connection


class MySqlClient(Client["MySqlConnection"]):
    """Reads and changes a MySQL or MariaDB server by SQL. Raises DatabaseError, ConnectError, TimedOutError."""

    def _connect(self, host: Host, config: Config) -> MySqlConnection:
        return get_mysql(host, config)

    @staticmethod
    def new_link(**options: Any) -> "pymysql.Connection[pymysql.cursors.Cursor]":  # noqa: UP037  only the stubs are generic
        """Return a connection of PyMySQL with these options, to test the login of another user. Pass a socket to its `connect`."""
        return _Link(defer_connect=True, **options)

    @staticmethod
    def sockets(host: Host) -> tuple[str, ...]:
        """Return the paths at which the connection looks for the Unix socket of the host's server."""
        socket = (host.get_connection_parameters("mysql").extras or {}).get("socket")
        return (socket,) if socket else SOCKETS

    def read(self, sql: str, *args: object, ignore_pending: bool = False, timeout: float | None = None) -> list[dict[str, Any]]:
        """Return the rows of a statement that only reads, by column name.

        After `timeout` seconds, raise TimedOutError. The next statement then has a new session.
        """

        def fetch(server: MySqlConnection, remaining: float | None) -> list[dict[str, Any]]:
            return server.read(sql, args or None, timeout=self._gate.remaining(timeout) if timeout else remaining)

        return self._read(sql, fetch, ignore_pending=ignore_pending)

    def change(self, sql: str, *args: object, description: str = "", diff: str = "", idempotent: bool = False) -> None:
        """Run a statement that changes something. In a dry run, only record it.

        Args:
            sql: The statement, with %s for each of `args`.
            args: The values.
            description: The text for reports. By default, the statement.
            diff: The diff for reports. By default, the description.
            idempotent: A retry may run the statement again.
        """
        require_no_placeholder(sql, *map(str, args))  # as PyMySQL converts a Secret
        self._change(
            description or sql,
            lambda server, timeout: server.change(sql, args or None, timeout=timeout),
            diff=diff,
            idempotent=idempotent,
        )

    def pairs(self, sql: str, *args: Sequence[object], timeout: float | None = None) -> dict[str, str]:
        """Return name to value, for SHOW STATUS and SHOW VARIABLES. For `timeout` see `read`."""
        return {str(row["Variable_name"]): str(row["Value"]) for row in self.read(sql, *args, timeout=timeout)}
