"""Configure Swift's proxy on a host: its login to Keystone, and S3."""

from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import cast

from nornir.core.task import Task

from nornir_stack import Node, RefusedError, Result, Secret, observe, read_script, settings_of, sh, write_own_file
from nornir_stack.remote_files.ini import syntax_problems
from nornir_stack.tasks import system
from nornir_stack.tasks.openstack.api.http_probe import probe_service
from nornir_stack.tasks.openstack.config.operator_options import require_as_declared, with_declared_text
from nornir_stack.tasks.openstack.keystone.endpoint_paths import probe_url
from nornir_stack.tasks.openstack.settings import SwiftSettings
from nornir_stack.tasks.openstack.swift import proxy_config

PROXY_CONF = "/etc/swift/proxy-server.conf"
GROUP = ":swift"  # of the files with secrets. In Debian's package they belong to root, and all users can read them
UNITS = ("swift-proxy.service", "openstack-swift-proxy.service")  # Debian, RDO
_READ_STATE = read_script("read_proxy_state.sh")
_S3_FILTERS = (Path(__file__).with_name("s3_filter.py"), Path(__file__).with_name("s3_repairs.py"))
_FIND_MODULES = "/usr/bin/python3 -IBc 'import pathlib, swift; print(pathlib.Path(swift.__file__).parents[1])'"
_DEFAULT_PORT = "8080"


@dataclass(frozen=True)
class ProxyState:
    """The enabled or running unit of Swift's proxy, and its port. Empty if the host has no proxy."""

    unit: str = ""
    port: int = 0

    def __bool__(self) -> bool:
        return bool(self.unit)


def proxy_status(task: Task) -> Result[ProxyState]:
    """Show whether this host runs Swift's proxy, or starts it at the next boot."""
    node = Node(task)
    return node.result(read_proxy(node))


def proxy_keystone(task: Task, *, keystone: str, public: str = "") -> Result[None]:
    """Let the proxy check tokens with Keystone. Options of old releases are replaced by today's.

    Keystone replaces other authentication, such as tempauth.

    Args:
        task: Nornir's task.
        keystone: Keystone's URL for services. If the file already has a URL at which Keystone answers, this one stays.
        public: Keystone's URL for users. By default the same.

    Raises:
        RefusedError: Neither the file nor the inventory has the password of Swift's user.
    """
    node = Node(task)
    unit = read_proxy(node).unit
    if not unit:
        return node.skipped("Swift's proxy does not run here")
    text = _read_conf(node)
    urls = proxy_config.keystone_urls(text)
    url = next((one for one in urls if probe_service(node, probe_url("identity", one)).kind == "identity"), keystone)
    login = _read_login(node, text, url)
    _create_signing_folder(node, proxy_config.get_filter(text, "authtoken").get("signing_dir", ""))
    files = write_proxy_config(node, proxy_config.with_keystone(text, login, public or url))
    node.run_task(system.restart_if_stale, unit=unit, files=files)
    return node.result()


def proxy_s3(task: Task, *, keystone: str) -> Result[None]:
    """Let the proxy serve S3, and check signatures with Keystone.

    Args:
        task: Nornir's task.
        keystone: Keystone's URL, if the proxy's file does not have one.

    Raises:
        RefusedError: The proxy does not use Keystone yet.
    """
    node = Node(task)
    unit = read_proxy(node).unit
    if not unit:
        return node.skipped("Swift's proxy does not run here")
    text = _read_conf(node)
    login = _read_login(node, text, next(iter(proxy_config.keystone_urls(text)), keystone))
    files = write_proxy_config(node, proxy_config.with_s3(text, login))
    node.run_task(system.restart_if_stale, unit=unit, files=files)
    return node.result()


def write_proxy_config(node: Node, text: str) -> list[str]:
    """Write the proxy's file. With S3, add the filters that refuse or correct what Swift gets wrong. Return the files of the proxy."""
    pipeline = proxy_config.get_section(proxy_config.with_s3_filter(text), proxy_config.PIPELINE)["pipeline"]
    require_as_declared(node.host, PROXY_CONF, {proxy_config.PIPELINE: {"pipeline": pipeline}})
    text = with_declared_text(node.host, PROXY_CONF, text)
    files = [PROXY_CONF]
    if "s3api" in proxy_config.get_pipeline(text):
        modules = observe(node, sh(_FIND_MODULES, label="find Swift's modules")).text
        package = f"{modules}/{proxy_config.S3_PACKAGE}"
        # First, because the proxy does not start without a filter of its pipeline.
        node.make_directory(package, mode="0755")
        for source in _S3_FILTERS:
            module = f"{package}/{source.name}"
            write_own_file(node, module, source.read_text(encoding="utf-8"), mode="0644")
            files.append(module)
    write_own_file(node, PROXY_CONF, proxy_config.with_s3_filter(text), owner=GROUP)
    return files


def read_proxy(node: Node) -> ProxyState:
    """Read the state of Swift's proxy on this host."""
    unit = enabled_unit(node.read(sh(_READ_STATE, PROXY_CONF, *UNITS, label="read the state of Swift's proxy")).stdout)
    if not unit:
        return ProxyState()
    port = proxy_config.get_section(node.read_file(PROXY_CONF) or "", "DEFAULT").get("bind_port", _DEFAULT_PORT)
    return ProxyState(unit, int(port if port.isdigit() else _DEFAULT_PORT))


def enabled_unit(text: str) -> str:
    """Return the unit that runs or starts at boot, from lines of `Id LoadState ActiveState UnitFileState`."""
    for unit, loaded, active, *enabled in (line.split() for line in text.splitlines() if len(line.split()) > 2):  # noqa: PLR2004
        if loaded == "loaded" and (active in {"active", "activating"} or enabled == ["enabled"]):
            return unit
    return ""


def _read_login(node: Node, text: str, url: str) -> proxy_config.KeystoneLogin:
    """Read the proxy's login. From now on its password is redacted everywhere."""
    password = settings_of(node.host, SwiftSettings).password
    login = proxy_config.parse_login(text, url, password.reveal() if password else "")
    Secret(literal=login.password).reveal()
    return login


def _read_conf(node: Node) -> str:
    text = node.read_file(PROXY_CONF)
    if text is None:
        raise RefusedError(f"{node.name}: {PROXY_CONF} does not exist. Install Swift's proxy first.")
    if problems := syntax_problems(text, dialect="paste"):
        raise RefusedError(f"{node.name}: Swift cannot read {PROXY_CONF}: {'; '.join(problems)}. Correct the file by hand.")
    return text


def _create_signing_folder(node: Node, path: str) -> None:
    """Create the folder in which an old middleware stores Keystone's certificates."""
    if path:
        # systemd sets the mode of an existing /var/cache/swift at every start.
        node.make_directory(path, mode="" if node.file_state(path) else "0700", owner="swift:swift")
        context = cast("Callable[..., Result[str]]", system.file_context)
        node.run_task(context, path=path, type="swift_var_cache_t")
