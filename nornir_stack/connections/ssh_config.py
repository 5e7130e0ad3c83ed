"""Make asyncssh accept the spellings of ssh_config that only OpenSSH knows (readconf.c)."""

import re
import socket
from collections.abc import Callable
from contextlib import suppress
from functools import partial

from asyncssh.config import SSHClientConfig

type Respell = Callable[[list[str]], list[str]]

_CRITERION = re.compile(r"(!?(?:exec|host|localnetwork|localuser|originalhost|tagged|user))=(.+)", re.IGNORECASE)


def accept_openssh_spellings() -> None:
    """Translate the arguments of some keywords before asyncssh reads them. It has no public way to do that."""
    handlers = vars(SSHClientConfig).get("_handlers", {})
    for keyword in handlers.keys() & _RESPELLINGS.keys():
        option, handler = handlers[keyword]
        handlers[keyword] = option, partial(_handle, handler, _RESPELLINGS[keyword])


def _handle(handler: Callable[..., None], respell: Respell, config: SSHClientConfig, option: str, words: list[str]) -> None:
    words[:] = respell(words)  # asyncssh expects its own list to be used up
    if words:
        handler(config, option, words)


def _without_none(words: list[str]) -> list[str]:
    return [] if words == ["none"] else words


def _with_port_number(words: list[str]) -> list[str]:
    with suppress(OSError):
        return [str(socket.getservbyname(words[0], "tcp")), *words[1:]]
    return words


def _split_criteria(words: list[str]) -> list[str]:
    split: list[str] = []
    for word in words:
        criterion = _CRITERION.fullmatch(word)
        split += criterion.groups() if criterion else [word]
    return split


_RESPELLINGS: dict[str, Respell] = {
    "connecttimeout": _without_none,
    "serveraliveinterval": _without_none,
    "port": _with_port_number,
    "match": _split_criteria,
}
