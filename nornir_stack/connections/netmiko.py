"""Network devices with a prompt, such as routers and switches, through netmiko. Servers use `ssh`, which has exit codes."""

import re
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import partial
from ipaddress import ip_address
from typing import Any
from weakref import WeakSet

from nornir.core.configuration import Config
from nornir.core.exceptions import ConnectionNotOpen, PluginNotRegistered
from nornir.core.inventory import Host
lazy from netmiko.exceptions import NetmikoBaseException, ReadTimeout

from nornir_stack.connections import DEVICE_TRIAL, get_connection, login_parameters
from nornir_stack.connections.client import Client
from nornir_stack.connections.device_answers import change_error, read_error
from nornir_stack.connections.ssh_errors import explain_network, reason_of
from nornir_stack.errors import (
    AuthenticationError,
    ConnectError,
    ConnectionLostError,
    DeviceError,
    HostKeyError,
    TimedOutError,
    UsageError,
)
from nornir_stack.secret import Secret
from nornir_stack.text import first_line
lazy from nornir_stack.value_parsers import AnyAddress

_CONNECT_SECONDS = 10  # netmiko's default of conn_timeout
_ANSWER_SECONDS = 60.0
_QUIET_SECONDS = 0.5
_EXTRA = (
    "Network devices need more packages. Run scripts/install netmiko in the checkout, or in a virtual environment"
    " pip install 'nornir-stack[netmiko]'."
)
_QUESTION = r"Proceed ?\?"
_READY: WeakSet[Any] = WeakSet()


def get_device(host: Host, config: Config, name: str = "netmiko") -> DeviceConnection:
    """Return the connection to a network device.

    The host's `platform` is netmiko's device type, or nornir-netmiko's name for it. The host key is always checked, with the
    user's known_hosts or the option `alt_key_file`.
    """
    try:
        from netmiko.exceptions import NetmikoAuthenticationException  # noqa: PLC0415  an extra
        from paramiko.ssh_exception import BadHostKeyException, SSHException  # type: ignore[import-untyped]  # noqa: PLC0415
    except ImportError:
        raise UsageError(_EXTRA) from None
    login = login_parameters(host, "netmiko")
    extras = login["extras"] or {}
    if not (login["hostname"] or extras.get("host") or extras.get("ip")):
        raise UsageError("The connection 'netmiko' needs a hostname.")
    try:
        return DeviceConnection(host.name, _wait_for_prompt(get_connection(host, name, config, **_strict_options(host))))
    except PluginNotRegistered:
        raise UsageError(_EXTRA) from None
    except NetmikoAuthenticationException as error:
        raise AuthenticationError(f"{host.name}: the login was refused: {first_line(error)}") from None
    except ReadTimeout:
        raise ConnectError(
            f"{host.name}: no prompt after the login. Check that 'platform' is the type of the device."
        ) from None
    except (SSHException, OSError, EOFError) as error:
        if isinstance(error, BadHostKeyException) or "known_hosts" in str(error):
            raise HostKeyError(f"{host.name}: the host key is not trusted: {first_line(error)}") from None
        if cause := _find_network_error(error):
            text = explain_network(cause, extras.get("conn_timeout", _CONNECT_SECONDS))
            raise ConnectError(f"{host.name}: {text}", reason_of(cause)) from None
        raise ConnectError(f"{host.name}: {first_line(error)}") from None


def try_device_login(host: Host, config: Config) -> None:
    """Log in once more, next to the open connection. Raise ConnectError if that fails."""
    try:
        get_device(host, config, DEVICE_TRIAL)
    except ValueError as error:  # netmiko does not recognize the prompt
        raise ConnectError(f"{host.name}: {first_line(error)}") from None
    finally:
        with suppress(ConnectionNotOpen):
            host.close_connection(DEVICE_TRIAL)


def _find_network_error(error: Exception) -> OSError | None:
    """Return the operating system's error, which netmiko replaces by "TCP connection to device failed"."""
    cause = error.__context__
    of_each_address = getattr(cause, "errors", {})  # paramiko's NoValidConnectionsError
    cause = next(iter(of_each_address.values()), cause)
    return cause if isinstance(cause, OSError) else None


class DeviceConnection:
    """A network device. The output of a command is the only sign of its success."""

    def __init__(self, name: str, link: Any) -> None:
        self._name = name
        self._link = link

    def read(self, command: str, *, timeout: float | None = None) -> str:
        """Return the output of a show command. The maximum and the default of `timeout` are 60 seconds."""
        seconds = _limit(timeout)
        output = str(self._call(command, lambda: self._link.send_command(command, read_timeout=seconds), seconds))
        if error := read_error(output):
            raise DeviceError(self._name, command, error)
        return output

    def change(self, lines: Sequence[str], *, timeout: float | None = None) -> str:
        """Send lines in configuration mode and return the output. Call `save` to keep them after a reboot."""
        description, seconds = f"configure: {lines[0] if lines else 'nothing'}...", _limit(timeout)
        return str(self._call(description, lambda: self._configure(lines, seconds), seconds))

    def _configure(self, lines: Sequence[str], seconds: float) -> str:
        """Send one line at a time, so that an answer belongs to its line."""
        has_prompts = not any(line.startswith("banner ") for line in lines)  # the text of a banner gets no prompt
        send = partial(self._link.send_config_set, read_timeout=seconds, cmd_verify=has_prompts)
        output = ""
        for number, line in enumerate(lines):
            answer = send([line], enter_config_mode=number == 0, exit_config_mode=False)
            output += answer
            if error := change_error(answer.replace(line.strip(), "", 1)):  # without the echo
                self._leave_configuration_mode()
                raise DeviceError(self._name, line, error)
        # Drivers of devices with `commit` stay in configuration mode here, and the others leave it.
        return output + str(send([], enter_config_mode=False, cmd_verify=True))

    def _leave_configuration_mode(self) -> None:
        try:
            self._link.clear_buffer()
            self._link.exit_config_mode()
        except Exception:  # noqa: BLE001  the rejected line is the error to report. The next command opens a new session
            with suppress(Exception):
                self._link.disconnect()

    def execute(self, lines: Sequence[str], *, timeout: float | None = None) -> str:
        """Send commands in the current mode, which they may change. Answer "Proceed?" with yes."""
        seconds = _limit(timeout)
        return "".join(self._call(line, partial(self._execute, line, seconds), seconds) for line in lines)

    def _execute(self, line: str, seconds: float) -> str:
        prompt = rf"{re.escape(self._link.base_prompt)}.*[#>$]"
        send = partial(self._link.send_command, read_timeout=seconds, strip_prompt=False)
        answer = str(send(line, expect_string=f"{prompt}|{_QUESTION}"))
        if re.search(_QUESTION, answer):
            answer += send("y", expect_string=prompt, cmd_verify=False)
        if error := change_error(answer):
            self._leave_configuration_mode()
            raise DeviceError(self._name, line, error)
        return answer

    def read_addresses(self) -> tuple[AnyAddress, AnyAddress] | None:
        """Return the addresses of this machine and of the device in the connection. Return None behind a proxy."""
        try:
            own = self._link.remote_conn.get_transport().sock
            return ip_address(own.getsockname()[0]), ip_address(own.getpeername()[0])
        except AttributeError:  # a ProxyCommand, or a console
            return None

    def save(self, command: str) -> str:
        """Save the configuration by the device's own command (`write memory`)."""
        output = str(self._call(command, lambda: self._link.save_config(cmd=command)))
        if error := change_error(output):
            raise DeviceError(self._name, command, error)
        return output

    def _call(self, description: str, function: Callable[[], Any], timeout: float = _ANSWER_SECONDS) -> Any:
        try:
            return function()
        except ReadTimeout:
            with suppress(Exception):
                self._link.disconnect()  # the next command would take a late answer for its own
            raise TimedOutError(f"{self._name}: no prompt within {timeout:.3g} s after: {description}") from None
        except (NetmikoBaseException, OSError, EOFError) as error:
            with suppress(Exception):
                self._link.disconnect()
            raise ConnectionLostError(f"{self._name}: connection lost during: {description} ({first_line(error)})") from None


def _limit(timeout: float | None) -> float:
    return min(timeout or _ANSWER_SECONDS, _ANSWER_SECONDS)


def _wait_for_prompt(link: Any) -> Any:
    """Wait until a new session is quiet.

    netmiko sends the first command while a shell such as vtysh still starts. It would take the late echo for the answer.
    """
    if link not in _READY:
        link.write_channel(link.RETURN)
        link.read_channel_timing(last_read=_QUIET_SECONDS)
        _READY.add(link)
    return link


def _strict_options(host: Host) -> dict[str, Any]:
    """Return netmiko's options to check the host key, and the secrets in plain text."""
    login = login_parameters(host, "netmiko")
    extras = login["extras"] or {}
    plain = {"password": login["password"], **extras}
    revealed = {name: value.reveal() for name, value in plain.items() if isinstance(value, Secret)}
    return {**revealed, "ssh_strict": True, "system_host_keys": True, "alt_host_keys": bool(extras.get("alt_key_file"))}


class DeviceClient(Client["DeviceConnection"]):
    """Reads and changes a network device with a prompt. Raises ConnectionLostError, TimedOutError.

    A device has no exit codes. If its answer looks like an error, such as `% Invalid input`, the client raises DeviceError. It does
    not know the errors of every device, so read what you changed again, to verify it.
    """

    modules = ("netmiko", "nornir_netmiko")
    install_hint = _EXTRA
    only_for = "netmiko"

    def _connect(self, host: Host, config: Config) -> DeviceConnection:
        return get_device(host, config)

    def read(self, command: str, *, ignore_pending: bool = False) -> str:
        """Return the output of a show command."""
        return self._read(command, lambda device, timeout: device.read(command, timeout=timeout), ignore_pending=ignore_pending)

    def change(self, lines: Sequence[str], *, description: str = "", idempotent: bool = False) -> str | None:
        """Send lines in configuration mode and return the output. In a dry run, only record them and return None.

        Raises:
            DeviceError: The device rejected a line. The later lines are not sent, and the session leaves configuration mode.
                The earlier lines stay in effect, or in the candidate configuration if the device keeps one without a commit.
        """
        shown = "\n".join(f"+{line}" for line in lines)
        return self._change(
            description or "; ".join(lines),
            lambda device, timeout: device.change(lines, timeout=timeout),
            diff=f"--- configuration\n+++ configuration\n{shown}\n",
            idempotent=idempotent,
        )

    def execute(self, lines: Sequence[str]) -> str | None:
        """Like `change`, but in the current mode, as for `configure confirm`. Answer "Proceed?" with yes."""
        return self._change("; ".join(lines), lambda device, timeout: device.execute(lines, timeout=timeout), idempotent=True)

    def try_new_login(self) -> None:
        """Log in once more. Raise ConnectError if that fails."""
        self._gate.read("a new login", lambda: try_device_login(self._host, self._config))

    def read_addresses(self) -> tuple[AnyAddress, AnyAddress] | None:
        """Return this machine's and the device's address in the connection, or None behind a proxy."""
        return self._read("the addresses of the connection", lambda device, _: device.read_addresses())

    def save(self, command: str) -> str | None:
        """Save the device's configuration, so that a reboot keeps it, by the device's own command (`write memory`)."""
        return self._change(command, lambda device, _: device.save(command), idempotent=True)
