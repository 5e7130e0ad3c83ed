"""Package repositories with their keys, priorities, mirrors and proxies."""

import re
from collections.abc import Mapping, Sequence
from fnmatch import fnmatchcase
from urllib.parse import urlsplit

from nornir.core.task import Task

from nornir_stack import (
    Node,
    RefusedError,
    Result,
    UsageError,
    continues_dry_run,
    observe,
    parses_arguments,
    read_script,
    settings_of,
    sh,
)
from nornir_stack.settings import URL
from nornir_stack.tasks.system.facts import get_family
from nornir_stack.tasks.system.settings import System
from nornir_stack.tasks.system.software import dnf
from nornir_stack.tasks.system.software.pinned_versions import Pin, install_versions, plan_versions

_HEAD = "# Written by nornir_stack.\n"
_PROXY_FILE = "/etc/apt/apt.conf.d/80nornir-stack-proxy"
_APT_PRIORITY = 700  # the default is 500
_FORCING_PRIORITY = 1000  # apt installs such a version even if it is older, apt_preferences(5)
_DNF_PRIORITY = 10  # the default is 99, and the lowest number wins
_NAME = re.compile(r"^[a-z0-9][a-z0-9_-]*$")
_WORD = re.compile(r"[\w./+~:-]+")
_URI = re.compile(URL)
_PACKAGE = re.compile(r"[\w.+:*?-]+", re.ASCII)
_KEYRING = re.compile(r"/[\w./+:@~-]*", re.ASCII)
_ARMOR = "-----BEGIN PGP"
_CHECK = read_script("repository_check.sh")
_LIST_PINS = read_script("list_apt_pins.sh")
_LIST_SOURCES = read_script("list_repository_files.sh")


@continues_dry_run
def repository(
    task: Task,
    *,
    label: str,
    uri: str,
    key: str,
    suite: str = "",
    components: Sequence[str] = ("main",),
    preferred: bool = False,
) -> Result[str]:
    """Add a package repository. Return the path of its file.

    apt trusts only the given key for these packages. rpm has one set of trusted keys for all repositories.

    Args:
        label: The name of the repository.
        uri: Its address: for apt the archive root, for dnf the baseurl.
        key: The armored public key, or the absolute path of a keyring on the host.
        suite: Necessary for apt, such as `bookworm`. A suite that ends with `/` has no components.
        components: The components, for apt only.
        preferred: Prefer its packages to those of other repositories, also with a lower version. apt never downgrades for this.
    """
    _check_arguments(label, uri)
    if odd := [word for word in (suite, *components) if word and not _WORD.fullmatch(word)]:
        raise UsageError(f"{label}: {odd[0]!r} is not a suite or component, such as bookworm or main")
    is_armored = key.lstrip().startswith(_ARMOR)
    if not (is_armored or _KEYRING.fullmatch(key)):
        raise UsageError(f"repository {label}: key is neither an armored public key nor an absolute path")
    node = Node(task)
    family = get_family(node)
    keyring = f"{family.path('keyrings')}/{label}.asc" if is_armored else key
    if not is_armored and node.file_state(keyring) is None:
        raise RefusedError(
            f"{node.name}: the keyring {keyring} does not exist. Install its package, or set key to the key itself."
        )
    if family.manager == "dnf":
        path, text = f"{family.path('repositories')}/{label}.repo", render_repo_file(label, uri, keyring, preferred=preferred)
    else:
        if not suite:
            raise UsageError(f"repository {label}: apt needs a suite, such as bookworm")
        path, text = f"{family.path('repositories')}/{label}.sources", render_sources_file(uri, suite, components, keyring)
        _check_apt_reads(node, path, text, uri)
    if is_armored:
        node.make_directory(family.path("keyrings"))
        node.write_file(keyring, key.strip() + "\n")
    if family.manager == "apt":
        pin = f'{_HEAD}Package: *\nPin: origin "{urlsplit(uri).hostname or ""}"\nPin-Priority: {_APT_PRIORITY}\n'
        _write_or_remove(node, _preference_file(label), pin if preferred else "")
    node.write_file(path, text)
    return node.result(path)


def _check_apt_reads(node: Node, path: str, text: str, uri: str) -> None:
    """Refuse a file that would stop apt. apt reads no source at all if two files give one repository different keys."""
    check = sh(_CHECK, path, uri.partition("://")[2].rstrip("/") or uri, stdin=text, label=f"let apt check {path}")
    done = observe(node, check, exit_codes=None)
    if not done.ok:
        error = done.stderr.strip().partition("\n")[0]
        raise RefusedError(
            f"{node.name}: with {path}, apt could not read its sources ({error}). "
            f"Remove the repository from {' and '.join(done.lines) or 'the other file'}, or use the same key."
        )


@parses_arguments
def remove_repository(task: Task, *, names: Sequence[str]) -> Result[None]:
    """Remove repositories with their keys and pins.

    Args:
        names: Names of files, without their endings. If a package brought the file (epel-release), remove the package.
    """
    for name in names:
        _check_arguments(name)
    node = Node(task)
    family = get_family(node)
    for name in names:
        keyring = f"{family.path('keyrings')}/{name}.asc"
        sources = f"{family.path('repositories')}/{name}"
        if family.manager == "apt":
            paths = [f"{sources}.sources", f"{sources}.list", keyring, _preference_file(name), _pin_file(name)]
        else:
            paths = [f"{sources}.repo", keyring]
            if keys := observe(node, dnf.trusted_keys_command(keyring)).lines:
                command = dnf.remove_keys_command(keys)
                node.change(command, description=f"remove the key of {name} from rpm", idempotent=True)
        for path in paths:
            node.remove_file(path)
    return node.result()


@continues_dry_run
def pin_packages(
    task: Task, *, label: str, packages: Sequence[str], to: str, priority: int = 1001
) -> Result[str] | Result[None]:
    """Pin packages to a version, a release or a server. Only for apt: with dnf use `system.packages held=`.

    Installed packages whose version does not match get the pinned one, on one host of a group at a time. Raises RefusedError if no
    repository has that version, or if the database server of a cluster member would change.

    Args:
        label: The name of the pin.
        packages: Names or patterns.
        to: `version 1:10.11*`, `release n=bookworm` or `origin "HOST"`, see apt_preferences(5).
        priority: Below 1000 the pin is only a preference for later installations, and changes no package.
    """
    _check_arguments(label)
    if not re.fullmatch(r"(version|release|origin) \S[^\n]*", to):
        raise UsageError(f"to: {to!r} is not valid. Write `version ...`, `release ...` or `origin ...`.")
    if not packages:
        raise UsageError("packages: name at least one package.")
    if odd := [name for name in packages if not _PACKAGE.fullmatch(name)]:
        raise UsageError(f"packages: {odd[0]!r} is not the name of a package, or a pattern such as mariadb-*")
    node = Node(task)
    if get_family(node).manager != "apt":
        return node.skipped("dnf has no pins. Use system.packages held=, or system.repository preferred=yes.")
    path = _pin_file(label)
    for other in node.read(sh(_LIST_PINS, path, label="list the pins of apt")).lines:
        if is_rival_pin(node.read_file(other) or "", packages, to, priority):
            raise RefusedError(f"{node.name}: {other} pins the same package to something else. Remove that pin first.")
    text = f"{_HEAD}Package: {' '.join(packages)}\nPin: {to}\nPin-Priority: {priority}\n"
    pin = Pin(path, text, packages, to, priority)
    changes = plan_versions(node, pin) if priority >= _FORCING_PRIORITY else {}
    node.write_file(path, text)
    if changes:
        install_versions(node, pin, changes)
    return node.result(path)


def is_rival_pin(text: str, packages: Sequence[str], to: str, priority: int) -> bool:
    """Return whether a file forces another version of these packages at least as much. Of two equal pins, the higher version wins."""
    for record in text.split("\n\n"):
        fields = dict(re.findall(r"(?m)^(Package|Pin|Pin-Priority):[ \t]*(.*\S)", record))
        names, rank = fields.get("Package", "").split(), fields.get("Pin-Priority", "")
        is_same = any(fnmatchcase(one, name) or fnmatchcase(name, one) for name in names if name != "*" for one in packages)
        if is_same and fields.get("Pin") != to and rank.isdigit() and _FORCING_PRIORITY <= priority <= int(rank):
            return True
    return False


@parses_arguments
def package_mirror(task: Task, *, replace: Mapping[str, str]) -> Result[tuple[str, ...]]:
    """Replace the addresses of repositories by those of a mirror. Return the files that list repositories.

    Args:
        replace: The beginning of an address, and its replacement. dnf's mirror lists of these repositories are commented out.
    """
    for uri in replace.values():
        _check_arguments("mirror", uri)
    node = Node(task)
    paths = node.read(sh(_LIST_SOURCES, label="list the files of repositories")).lines
    for path in paths:
        if path.endswith(".repo"):
            node.edit_lines(path, lambda lines: with_mirror_in_repo(lines, replace))
        else:
            node.edit_lines(path, lambda lines: [with_mirror(line, replace) for line in lines])
    return node.result(tuple(paths))


@parses_arguments
def package_proxy(task: Task, *, uri: str | None = None) -> Result[None]:
    """Set the proxy of the package manager.

    Raises RefusedError if a later file of apt has another proxy.

    Args:
        uri: By default `system: package_proxy` of the inventory. An empty value removes the proxy.
    """
    if uri is None:
        uri = settings_of(task.host, System).package_proxy or ""
    if uri:
        _check_arguments("proxy", uri)
    node = Node(task)
    if get_family(node).manager == "apt":
        _write_or_remove(node, _PROXY_FILE, render_proxy_file(uri) if uri else "")
        if uri:
            return node.result(lambda: _check_proxy(node, uri))
    else:
        node.edit_ini("/etc/dnf/dnf.conf", "main", {"proxy": uri or None})
    return node.result()


def _check_proxy(node: Node, uri: str) -> None:
    """Ask apt for the proxy that it uses. cloud-init and operators write it into files that apt reads after ours."""
    script = 'test -e "$1" && apt-config dump Acquire::http::Proxy'
    used = node.read(sh(script, _PROXY_FILE, label="ask apt for its proxy")).lines[:1]
    if used != [f'Acquire::http::Proxy "{uri}";']:
        raise RefusedError(
            f"{node.name}: apt reads {' '.join(used)} after {_PROXY_FILE}. Remove that line from /etc/apt/apt.conf.d."
        )


def render_proxy_file(uri: str) -> str:
    """Render a proxy for apt, apt.conf(5)."""
    lines = "".join(f'Acquire::{protocol}::Proxy "{uri}";\n' for protocol in ("http", "https"))
    return f"// Written by nornir_stack.\n{lines}"


def render_sources_file(uri: str, suite: str, components: Sequence[str], keyring: str) -> str:
    """Render a repository for apt, sources.list(5)."""
    rest = "" if suite.endswith("/") else f"Components: {' '.join(components)}\n"
    return f"{_HEAD}Types: deb\nURIs: {uri}\nSuites: {suite}\n{rest}Signed-By: {keyring}\n"


def render_repo_file(name: str, uri: str, keyring: str, *, preferred: bool) -> str:
    """Render a repository for dnf, dnf.conf(5)."""
    priority = f"priority={_DNF_PRIORITY}\n" if preferred else ""
    return f"{_HEAD}[{name}]\nname={name}\nbaseurl={uri}\nenabled=1\ngpgcheck=1\ngpgkey=file://{keyring}\n{priority}"


def with_mirror(line: str, replace: Mapping[str, str]) -> str:
    """Replace the addresses in a line of apt's sources, or of a list of mirrors as in Debian's cloud images. Comments stay."""
    if line.lstrip().startswith("#"):
        return line

    return re.sub(r"\S+", lambda word: _mirror_of(word[0], replace) or word[0], line)


def _mirror_of(url: str, replace: Mapping[str, str]) -> str:
    """Return the URL at its mirror, or an empty text if it has none."""
    for old, new in replace.items():
        if f"{url}/".startswith(f"{old.rstrip('/')}/"):
            return new.rstrip("/") + url.removeprefix(old.rstrip("/"))
    return ""


def with_mirror_in_repo(lines: Sequence[str], replace: Mapping[str, str]) -> list[str]:
    """Replace the baseurls in a .repo file, also those in comments. Comment out the mirror lists of these repositories."""
    result: list[str] = []
    section: list[str] = []
    for line in [*lines, "["]:
        if line.startswith("["):
            result += _with_mirror_in_section(section, replace)
            section = []
        section.append(line)
    return result


def _with_mirror_in_section(lines: list[str], replace: Mapping[str, str]) -> list[str]:
    def replace_baseurl(line: str) -> str:
        found = re.match(r"^#?\s*baseurl\s*=\s*(\S+)", line)
        mirror = found and _mirror_of(found[1], replace)
        return f"baseurl={mirror}" if mirror else line

    changed = [replace_baseurl(line) for line in lines]
    if changed == lines:
        return lines
    return [re.sub(r"^(mirrorlist|metalink)\s*=", r"#\g<0>", line) for line in changed]


def _check_arguments(name: str, uri: str = "") -> None:
    if not _NAME.fullmatch(name):
        raise UsageError(f"{name!r} is not the name of a repository. Use lower case letters, digits, '-' and '_'.")
    if uri and not _URI.fullmatch(uri):
        raise UsageError(f"{name}: {uri!r} is not a URL, such as http://mirror.example/debian")


def _preference_file(label: str) -> str:
    """Return the file that makes apt prefer a repository. It differs from the pin of the same label."""
    return f"/etc/apt/preferences.d/{label}.repository.pref"


def _pin_file(label: str) -> str:
    return f"/etc/apt/preferences.d/{label}.pref"


def _write_or_remove(node: Node, path: str, text: str) -> None:
    if text:
        node.write_file(path, text)
    else:
        node.remove_file(path)
