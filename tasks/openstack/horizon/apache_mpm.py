"""Apache's Multi-Processing Module (MPM): which one is enabled and running, and how to enable another one.

Debian has links in mods-enabled (a2enmod(8)). Red Hat has one LoadModule line in conf.modules.d/00-mpm.conf that is not a comment.
The packages of both families build mod_php without thread safety, so mod_php needs the prefork MPM.
"""

import re
from dataclasses import dataclass
from typing import Literal

from nornir_stack import RefusedError
from nornir_stack.tasks.system.door import Family

type Mpm = Literal["event", "worker", "prefork"]
MPMS: tuple[Mpm, ...] = ("event", "worker", "prefork")

_LINE = re.compile(
    r"^(?P<comment>[ \t]*#[ \t]*)?(?P<load>LoadModule[ \t]+mpm_(?P<mpm>event|worker|prefork)_module\b.*)$", re.MULTILINE
)
_PHP = re.compile(r"^[ \t]*LoadModule[ \t]+(php[57]?_module)\b", re.MULTILINE | re.IGNORECASE)


@dataclass(frozen=True)
class ApachePaths:
    """Apache's control program, the folder of its modules, Red Hat's file for the MPM, and the folder of its sites."""

    ctl: str
    modules: str
    mpm_conf: str
    sites: str


DEBIAN = ApachePaths("apache2ctl", "/etc/apache2/mods-enabled", "", "/etc/apache2/conf-enabled")
REDHAT = ApachePaths("apachectl", "/etc/httpd/conf.modules.d", "/etc/httpd/conf.modules.d/00-mpm.conf", "/etc/httpd/conf.d")


def apache_paths(family: Family) -> ApachePaths:
    return DEBIAN if family.name == "debian" else REDHAT


@dataclass(frozen=True)
class ApacheState:
    """The enabled MPMs, the running one (None: Apache is not running), modules of PHP, and the text of Red Hat's file."""

    enabled: tuple[Mpm, ...]
    running: Mpm | None
    php: tuple[str, ...] = ()
    text: str = ""


def parse_mods_enabled(names: tuple[str, ...]) -> tuple[Mpm, ...]:
    """Return the enabled MPMs from the file names in Debian's mods-enabled."""
    return tuple(mpm for mpm in MPMS if f"mpm_{mpm}.load" in names)


def parse_mpm_conf(text: str) -> tuple[Mpm, ...]:
    """Return the enabled MPMs from Red Hat's 00-mpm.conf."""
    enabled = {match["mpm"] for match in _LINE.finditer(text) if not match["comment"]}
    return tuple(mpm for mpm in MPMS if mpm in enabled)


def enable_mpm(text: str, mpm: Mpm) -> str:
    """Return Red Hat's 00-mpm.conf with exactly this MPM enabled.

    Raises:
        RefusedError: The file has no line for this MPM.
    """
    lines = [match for match in _LINE.finditer(text) if match["mpm"] == mpm]
    if not lines:
        raise RefusedError(f"{REDHAT.mpm_conf} has no line for mpm_{mpm}_module. Install Apache 2.4 or newer.")
    chosen = next((match for match in lines if not match["comment"]), lines[0]).start()

    def replace(match: re.Match[str]) -> str:
        if match.start() == chosen:
            return match["load"]
        return match.group() if match["comment"] else f"#{match['load']}"

    return _LINE.sub(replace, text)


def parse_php_links(names: tuple[str, ...]) -> tuple[str, ...]:
    """Return the modules of PHP, such as `php8.2`, from the file names in Debian's mods-enabled."""
    return tuple(name.removesuffix(".load") for name in names if re.fullmatch(r"php[\d.]*\.load", name))


def parse_php_lines(text: str) -> tuple[str, ...]:
    """Return the modules of PHP from all files of Red Hat's conf.modules.d.

    Modules inside `<IfModule prefork.c>` do not count, since other MPMs do not load them.
    """
    outside = re.sub(r"<IfModule\s+!?(?:mod_mpm_)?prefork\.c>.*?</IfModule>", "", text, flags=re.DOTALL | re.IGNORECASE)
    return tuple(match[1] for match in _PHP.finditer(outside))


def must_change(state: ApacheState, mpm: Mpm) -> bool:
    """Return whether other MPMs are enabled.

    Raises:
        RefusedError: Apache runs PHP, which needs prefork.
    """
    if state.enabled == (mpm,):
        return False
    if mpm != "prefork" and state.php:
        raise RefusedError(
            f"Apache runs PHP ({', '.join(state.php)}), which only works with prefork. Use php=fpm to run PHP in php-fpm, or"
            " disable the module."
        )
    return True


def find_running_mpm(maps: str) -> Mpm | None:
    """Return the MPM of the running server from the libraries that its process has loaded."""
    return next((mpm for mpm in MPMS if f"mod_mpm_{mpm}.so" in maps), None)
