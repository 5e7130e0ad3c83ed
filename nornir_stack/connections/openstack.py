"""The connection `openstack`: a cloud's APIs through openstacksdk. A read cannot send a request that changes something."""

import logging
import math
import re
import socket
import threading
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import closing, contextmanager, suppress
from functools import partial
from http import HTTPStatus
from pathlib import Path
from typing import Any, cast

from nornir.core.configuration import Config
from nornir.core.inventory import Host
lazy from keystoneauth1 import exceptions as auth
lazy from openstack.connection import Connection
lazy from openstack.exceptions import HttpException, SDKException
lazy from urllib3 import HTTPConnectionPool, PoolManager

from nornir_stack.connections import get_connection, open_jump_shell
from nornir_stack.connections.client import Client
from nornir_stack.connections.jump_hosts import Jump, RoutedDefaults
from nornir_stack.connections.plugins import Login, Plugin
from nornir_stack.errors import (
    ApiError,
    AuthenticationError,
    ConnectError,
    ConnectionLostError,
    RefusedError,
    TimedOutError,
    UsageError,
)
from nornir_stack.secret import Secret, require_no_placeholder
from nornir_stack.text import first_line

_ANSWER_SECONDS = 60
_READ_METHODS = frozenset({"GET", "HEAD", "OPTIONS"})
# Nova's actions are POST requests. This one only reads (Nova's API reference, "Show Console Output").
_READ_ACTIONS = frozenset({"os-getConsoleOutput"})
# These libraries also raise what they log. Without a handler, Python would print it into the progress display.
for _logger in ("keystoneauth", "openstack"):
    logging.getLogger(_logger).addHandler(logging.NullHandler())
# Requests repeats the address twice before the reason.
_SKIPPED_FILE = "openstacksdk skips a clouds.yaml that is not valid YAML. Indent it with spaces, and save it as UTF-8."
_REASON = re.compile(r"HTTPS?ConnectionPool\(.*\[Errno -?\d+\] ([^'\")]+).*")
_UNTRUSTED = re.compile(r"host='([^']+)', port=(\d+).*certificate verify failed: (.+?)\.? \(_ssl")
_EXTRA = (
    "Clouds need more packages. Run scripts/install openstack in the checkout, or in a virtual environment"
    " pip install 'nornir-stack[openstack]'."
)


def get_openstack(host: Host, config: Config) -> OpenStackConnection:
    """Return the connection to the cloud that a host with `connection: openstack` represents."""
    open_shell = partial(open_jump_shell, host=host, config=config)
    names = host.defaults.names if isinstance(host.defaults, RoutedDefaults) else {}
    return cast("OpenStackConnection", get_connection(host, "openstack", config, open_shell=open_shell, names=names))


class OpenStackConnection:
    """A cloud. Functions get openstacksdk's Connection. The first request logs in."""

    def __init__(
        self,
        cloud: str = "openstack",
        clouds_file: str = "",
        password: str | Secret | None = None,
        open_shell: Callable[[str], Jump | None] | None = None,
        names: Mapping[str, str] | None = None,
    ) -> None:
        self.name = cloud
        self._thread = threading.local()  # what the current call may do: `can_change` and `deadline`
        self._arguments = (cloud, clouds_file, password)
        self._route = partial(use_routes, open_shell=open_shell, names=names or {})
        self._link = _connect(*self._arguments, self._route, self._check_request)

    def read[T](self, function: Callable[[Any], T], *, timeout: float | None = None) -> T:
        """Return what `function` returns. Raise RefusedError before it sends a request that changes something.

        If the connection breaks, call `function` once more, because a service may have been restarted. Do the same after HTTP 500,
        which a service can answer once when its connections to the database were lost in a failover.

        Args:
            function: The function.
            timeout: The time limit in seconds for all its requests together. Each request has 60 seconds at most.
        """
        with self._permit(timeout, can_change=False):
            try:
                return self._call(function)
            except AuthenticationError:
                raise
            except ConnectError:
                return self._call(function)
            except ApiError as error:
                if error.status != HTTPStatus.INTERNAL_SERVER_ERROR:
                    raise
                return self._call(function)

    def change[T](self, function: Callable[[Any], T], *, timeout: float | None = None) -> T:
        """Return what `function` returns. It may change something. For the arguments see `read`.

        After ConnectionLostError and TimedOutError, the cloud may have made the change.
        """
        with self._permit(timeout, can_change=True):
            try:
                return self._call(function)
            except ConnectError as error:
                if isinstance(error, AuthenticationError):
                    raise
                raise ConnectionLostError(f"{error} The cloud may have made the change.") from None

    def renew(self) -> None:
        """Log in again at the next request. openstacksdk finds the services in the catalog that came with the login."""
        self.close()
        self._link = _connect(*self._arguments, self._route, self._check_request)

    def close(self) -> None:
        """Close the connection."""
        with suppress(Exception):
            self._link.close()

    def _check_request(self, method: str, url: str, body: object) -> float:
        """Return the seconds that are left for a request. Raise RefusedError or TimedOutError if it may not be sent."""
        require_no_placeholder(str(body))
        # a login is a POST request that changes nothing
        reads = method.upper() in _READ_METHODS or url.rstrip("/").endswith("/auth/tokens")
        reads = reads or (url.endswith("/action") and isinstance(body, dict) and bool(body) and set(body) <= _READ_ACTIONS)
        if not reads and not getattr(self._thread, "can_change", False):
            raise RefusedError(f"{self.name}: a read tried to send a request that can change something: {method.upper()} {url}")
        remaining = getattr(self._thread, "deadline", math.inf) - time.monotonic()
        if remaining <= 0:
            raise TimedOutError(f"{self.name}: the time limit passed before this request: {method.upper()} {url}")
        return remaining

    @contextmanager
    def _permit(self, timeout: float | None, *, can_change: bool) -> Iterator[None]:
        before = getattr(self._thread, "can_change", False), getattr(self._thread, "deadline", math.inf)
        self._thread.can_change = can_change
        self._thread.deadline = math.inf if timeout is None else time.monotonic() + timeout
        try:
            yield
        finally:
            self._thread.can_change, self._thread.deadline = before

    def _call[T](self, function: Callable[[Any], T]) -> T:
        try:
            return function(self._link)
        except auth.Unauthorized as error:
            raise AuthenticationError(f"{self.name}: the login was refused: {first_line(error)}") from None
        except auth.ConnectFailure as error:
            reason = _REASON.sub(r"\1", first_line(error))
            raise ConnectError(f"{self.name}: {reason}.") from None
        except (SDKException, auth.ClientException) as error:
            if isinstance(error, auth.ConnectTimeout) and time.monotonic() >= getattr(self._thread, "deadline", math.inf):
                raise TimedOutError(f"{self.name}: no answer within the time limit: {first_line(error)}") from None
            status = error.status_code if isinstance(error, HttpException) else getattr(error, "http_status", 0)
            raise ApiError(self.name, int(status or 0), _describe(error)) from None


def _connect(
    cloud: str,
    clouds_file: str,
    password: str | Secret | None,
    route: Callable[[PoolManager], None],
    check_request: Callable[[str, str, object], float],
) -> Connection:
    try:
        from keystoneauth1.session import Session, TCPKeepAliveAdapter  # noqa: PLC0415  an extra
        from openstack.config import OpenStackConfig  # noqa: PLC0415  an extra
        from openstack.connection import Connection  # noqa: PLC0415  an extra
        from openstack.exceptions import ConfigException  # noqa: PLC0415  an extra
    except ImportError:
        raise UsageError(_EXTRA) from None

    class SingleUseAdapter(TCPKeepAliveAdapter):
        """Opens a new connection for each request.

        uWSGI's http-socket closes a connection after its answer, without notice. A pool would use the connection again before
        it notices. That request would fail, and nothing would tell whether the service has run it.
        """

        def send(self, *args: Any, **kwargs: Any) -> Any:
            with closing(TCPKeepAliveAdapter()) as adapter:  # a response that is not read yet keeps its connection
                route(adapter.poolmanager)
                return adapter.send(*args, **kwargs)

    class CheckedSession(Session):
        """Checks each request to each service."""

        def __init__(self, *args: Any, **kwargs: Any) -> None:
            super().__init__(*args, **kwargs)
            for scheme in ("http://", "https://"):
                self.session.mount(scheme, SingleUseAdapter())

        def request(self, url: str, method: str, *args: Any, **kwargs: Any) -> Any:
            remaining = check_request(method, url, kwargs.get("json"))
            if isinstance(self.verify, str) and not Path(self.verify).exists():
                raise ConnectError(
                    f"{cloud}: {self.verify} does not exist. Correct `cacert` in clouds.yaml, or deploy the cloud."
                )
            kwargs["timeout"] = min(kwargs.get("timeout") or _ANSWER_SECONDS, remaining)
            return super().request(url, method, *args, **kwargs)

    if clouds_file and not Path(clouds_file).expanduser().is_file():
        raise UsageError(f"The clouds file {clouds_file} does not exist.")
    plain = password.reveal() if isinstance(password, Secret) else password
    auth: dict[str, Any] = {"auth": {"password": plain}} if plain else {}
    try:
        files = [str(Path(clouds_file).expanduser())] if clouds_file else None
        # OS_CLIENT_CONFIG_FILE would win over the named file, and may have another cloud of the same name.
        config = OpenStackConfig(config_files=files, load_envvars=not files, session_constructor=CheckedSession)
        region = config.get_one(cloud=cloud, api_timeout=_ANSWER_SECONDS, **auth)
        # Use Keystone where the login works, whatever the catalog says. Otherwise a wrong entry of Keystone itself would stay.
        region.config.setdefault("identity_endpoint_override", region.config["auth"].get("auth_url"))
        return Connection(config=region)
    except ConfigException as error:
        hint = f" {_SKIPPED_FILE}" if "was not found" in str(error) else ""
        raise UsageError(f"Cloud '{cloud}': {first_line(error)}{hint}") from None
    except AttributeError, TypeError:  # openstacksdk does not check the types in its file
        raise UsageError(f"Cloud '{cloud}': a key in clouds.yaml has no value, or one of the wrong type. Correct it.") from None


def use_routes(manager: PoolManager, open_shell: Callable[[str], Jump | None] | None, names: Mapping[str, str]) -> None:
    """Let urllib3 resolve the names of the inventory, and connect through the jump host of an address if it has one.

    Args:
        manager: The connections of one adapter.
        open_shell: Returns the shell of the jump host for an address, or None.
        names: DNS name to address. This machine need not resolve them.
    """

    def pool_class(base: type[HTTPConnectionPool]) -> type[HTTPConnectionPool]:
        class JumpConnection(base.ConnectionCls):  # type: ignore[name-defined,misc]
            host: str

            def _new_conn(self) -> socket.socket:
                name, address = self.host, names.get(self.host, self.host)
                if open_shell and (shell := open_shell(address)):
                    return shell.open_socket((address, self.port))
                self.host = address
                try:
                    return cast("socket.socket", super()._new_conn())
                finally:
                    self.host = name  # for the header `Host`, and for the certificate

        return type(base.__name__, (base,), {"ConnectionCls": JumpConnection})

    manager.pool_classes_by_scheme = {scheme: pool_class(base) for scheme, base in manager.pool_classes_by_scheme.items()}


def _describe(error: BaseException) -> str:
    """Return the first line of an error. For a certificate that is not trusted, return the reason and the next step."""
    untrusted = _UNTRUSTED.search(str(error))
    if untrusted is None:
        return first_line(error)
    host, port, reason = untrusted.groups()
    remedy = "In clouds.yaml, `cacert: FILE` must name the certificate of its CA, and `auth_url` a name in the certificate."
    return f"This machine does not trust the certificate of {host}:{port}: {reason}. {remedy}"


class OpenStackPlugin(Plugin[OpenStackConnection]):
    """Nornir's connection plugin `openstack`."""

    name = "openstack"

    def connect(
        self,
        login: Login,
        *,
        cloud: str = "openstack",
        clouds_file: str = "",
        password: str | Secret | None = None,
        open_shell: Callable[[str], Jump | None] | None = None,
        names: Mapping[str, str] | None = None,
    ) -> OpenStackConnection:
        """Read clouds.yaml. The first request logs in.

        Args:
            login: Not used: it may be inherited from hosts.
            cloud: The cloud's name in clouds.yaml.
            clouds_file: The path of clouds.yaml. By default, openstacksdk searches for it: `OS_CLIENT_CONFIG_FILE`,
                ./clouds.yaml, ~/.config/openstack and /etc/openstack. With a path, the variables `OS_*` are ignored.
            password: The password. By default, the one in clouds.yaml.
            open_shell: Returns the shell of the jump host for an address, or None if it has none.
            names: DNS names with their addresses. They win over those of this machine.
        """
        del login
        return OpenStackConnection(cloud, clouds_file, password, open_shell, names)


class OpenStackClient(Client["OpenStackConnection"]):
    """Reads and changes a cloud through its APIs. Raises ApiError, ConnectError, TimedOutError.

        services = OpenStackClient(node).read("services", lambda cloud: list(cloud.identity.services()))

    `cloud` is openstacksdk's Connection. openstacksdk fetches lists while they are iterated: call list() within the function.
    """

    modules = ("openstack",)
    install_hint = _EXTRA
    only_for = "openstack"

    def _connect(self, host: Host, config: Config) -> OpenStackConnection:
        return get_openstack(host, config)

    def read[T](self, description: str, read: Callable[[Any], T], *, ignore_pending: bool = False) -> T:
        """Return what `read` returns. Its session sends only GET requests."""
        return self._read(description, lambda cloud, timeout: cloud.read(read, timeout=timeout), ignore_pending=ignore_pending)

    def change[T](self, description: str, change: Callable[[Any], T], *, diff: str = "", idempotent: bool = False) -> T | None:
        """Call `change` and return its result. In a dry run, only record the change and return None."""
        return self._change(
            description, lambda cloud, timeout: cloud.change(change, timeout=timeout), diff=diff, idempotent=idempotent
        )

    def renew(self) -> None:
        """Log in again at the next call. Do this after a change of endpoints: the login brings the catalog."""
        self._read("log in again", lambda cloud, _: cloud.renew(), ignore_pending=True)
