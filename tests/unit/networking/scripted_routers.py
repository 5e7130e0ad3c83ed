"""Routers for an SSH server on loopback. Their answers follow the vendors' manuals and sources: no real IOS or VyOS runs here."""

from __future__ import annotations

from dataclasses import dataclass, field
from ipaddress import IPv4Network
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Callable

    import asyncssh


@dataclass
class Terminal:
    """One login. `candidate` is None outside of configuration mode."""

    candidate: list[str] | None = None
    is_asked: bool = False


@dataclass
class Router:
    """Its routes are `NETWORK GATEWAY`.

    Attributes:
        before_timer: The routes that the timer brings back. None if it does not run.
        is_near: The client is on a link of the router.
        locks_out: While the router has this route, logins fail.
        hooks: A line, and what happens once directly after it.
    """

    running: list[str]
    saved: list[str]
    before_timer: list[str] | None = None
    is_near: bool = True
    uses_routes: bool = True
    rejects: tuple[str, ...] = ()
    locks_out: str = ""
    hooks: dict[str, Callable[[], object]] = field(default_factory=dict)
    lines: list[str] = field(default_factory=list)

    async def serve(self, process: asyncssh.SSHServerProcess[bytes]) -> None:
        terminal = Terminal()
        if self.locks_out not in self.running:
            self.lines.append("LOGIN")
            process.stdout.write(self.prompt(terminal).encode())
            while received := await process.stdin.readline():
                line = received.decode().strip("\0\r\n")
                if line == "exit" and terminal.candidate is None:
                    break
                self.lines.append(line)
                answer = self._answer(terminal, line)
                self.hooks.pop(line, lambda: None)()
                text = f"{line}\n{answer}" if terminal.is_asked else f"{line}\n{answer}\n{self.prompt(terminal)}"
                process.stdout.write(text.replace("\n", "\r\n").encode())
        process.exit(0)

    def end_timer(self) -> None:
        if self.before_timer is not None:
            self.running, self.before_timer = self.before_timer, None

    def _answer(self, terminal: Terminal, line: str) -> str:
        if line in self.rejects:
            return "% Invalid input"
        if line == "show ip route static":
            return "\n".join(f"S {route.replace(' ', ' [1/0] via ')}" for route in self.running if self.uses_routes)
        if line == "show ip route 127.0.0.1":
            return 'Routing entry for 127.0.0.0/8\n  Known via "connected"' if self.is_near else "% Network not in table"
        if not line or "terminal length" in line or "terminal width" in line:
            return ""
        return self.answer(terminal, line)

    def prompt(self, terminal: Terminal) -> str:
        raise NotImplementedError

    def answer(self, terminal: Terminal, line: str) -> str:
        raise NotImplementedError


@dataclass
class Cisco(Router):
    has_archive: bool = True

    def prompt(self, terminal: Terminal) -> str:
        return "r1#" if terminal.candidate is None else "r1(config)#"

    def answer(self, terminal: Terminal, line: str) -> str:  # noqa: C901  one case for each command
        match terminal.candidate is not None, line.split():
            case False, ["show", "running-config" | "startup-config" as which, *_]:
                routes = map(str.split, self.running if which == "running-config" else self.saved)
                return "\n".join(f"ip route {IPv4Network(net).with_netmask.replace('/', ' ')} {via}" for net, via in routes)
            case False, ["show", "archive"]:
                return "The next archive file will be named flash:a-1" if self.has_archive else "%Archive feature not enabled"
            case False, ["show", "archive", "config", "rollback", "timer"]:
                return "%No Rollback Confirmed Change pending" if self.before_timer is None else "Timer value: 3 min"
            case False, ["configure", "terminal", *timer]:
                terminal.candidate = []
                if timer:
                    self.before_timer = list(self.running)
            case False, ["configure", "confirm"]:
                self.before_timer = None
            case False, ["write", "memory"]:
                self.saved = list(self.running)
            case True, ["ip", "route", net, mask, via]:
                self.running.append(f"{IPv4Network(f'{net}/{mask}')} {via}")
            case True, ["no", "ip", "route", net, mask, via]:
                self.running.remove(f"{IPv4Network(f'{net}/{mask}')} {via}")
            case True, ["end"]:
                terminal.candidate = None
            case _:
                return "% Invalid input"
        return ""


class VyOs(Router):
    def prompt(self, terminal: Terminal) -> str:
        return "vyos@r1:~$ " if terminal.candidate is None else "[edit]\nvyos@r1# "

    def answer(self, terminal: Terminal, line: str) -> str:
        if terminal.candidate is not None:
            return self._configure(terminal, terminal.candidate, line)
        if line == "configure":
            terminal.candidate = list(self.running)
            return ""
        if line.startswith("systemctl is-active"):
            state = "inactive" if self.before_timer is None else "active"
            return f"{state}\nls: cannot access '/var/run/confirm.job': No such file or directory"
        if line.startswith(("show configuration commands", "vyos-config-to-commands /config/config.boot")):
            routes = self.running if line.startswith("show") else self.saved
            return "\n".join(f"set protocols static route {route.replace(' ', ' next-hop ')}" for route in routes)
        return f"Invalid command: [{line}]"

    def _configure(self, terminal: Terminal, candidate: list[str], line: str) -> str:
        match line.split():
            case ["set", *_, net, "next-hop", via]:
                candidate.append(f"{net} {via}")
            case ["delete", *_, net, "next-hop", via]:
                candidate.remove(f"{net} {via}")
            case ["commit"]:
                self.running = list(candidate)
            case ["commit-confirm", minutes]:
                terminal.is_asked = True
                return f"commit-confirm will automatically reboot in {minutes} minutes unless changes\nare confirmed.\nProceed ? [Y/n] "
            case ["y"] if terminal.is_asked:
                terminal.is_asked = False
                self.before_timer, self.running = self.running, list(candidate)
            case ["confirm"]:
                self.before_timer = None
            case ["save"]:
                self.saved = list(self.running)
            case ["exit", *_]:
                terminal.candidate = None
            case _:
                return f"Invalid command: [{line}]"
        return ""
