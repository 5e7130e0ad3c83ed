"""Install Apache with PHP and the test page."""

from pathlib import Path, PurePosixPath

from nornir.core.task import Task

from nornir_stack import Node, Result, Secret, settings_of, write_own_file
from nornir_stack.tasks import system
from nornir_stack.tasks.system.door import Family, get_family, is_stale, render_own_file
from nornir_stack.tasks.web.settings import Web

_TEMPLATES = Path(__file__).with_name("templates")
_GROUPS = {"debian": "www-data", "redhat": "apache"}
_CONFIG = "nornir-stack-page.conf"
_HEADER = "// Written by nornir_stack"  # in page.php.j2
# Red Hat's php only recommends php-fpm. Without it, httpd sends the source of the page with the password in it.
_FPM = {"debian": (), "redhat": ("php-fpm",)}


def apache(task: Task) -> Result[str]:
    """Install Apache with PHP, and show the test page at `/`.

    The page has the password of a database user with read access. Only root and the group of the web server can read the file.

    Returns:
        The path of the page.

    Raises:
        RefusedError: Others wrote a page with this path.
    """
    node = Node(task)
    mine = settings_of(task.host, Web)
    text, config = render_page(mine, tls=not _is_tls_off(task)), render_apache_config(mine)
    node.check_replaceable(mine.page, text, header=_HEADER)
    family = get_family(node)
    unit = family.unit("apache")
    system.packages(task, present=list_packages(family))
    for name in _FPM[family.name]:
        node.run_task(_start_php, php_unit=f"{name}.service", unit=unit)
    # In a dry run on an empty host the packages would create the folders.
    write_own_file(node, mine.page, text, mode="0640", owner=f"root:{_GROUPS[family.name]}")
    path = f"{family.path('apache-config')}/{_CONFIG}"
    if write_own_file(node, path, config) or is_stale(node, unit, [path], reload=True, ignore_pending=True):
        node.run_task(_reload_if_running, unit=unit)
    node.run_task(system.service, unit=unit, state="started", enabled=True)
    return node.result(mine.page)


def install_on_new_host(task: Task) -> None:
    """Install the packages, if the host has neither Apache nor the page. Otherwise `apache` checks the files of others first."""
    node = Node(task)
    family = get_family(node)
    if not (node.file_state(family.path("apache-config")) or node.file_state(settings_of(task.host, Web).page)):
        system.hosts_file(task)  # it may have the name of the mirror
        system.packages(task, present=list_packages(family))


def list_packages(family: Family) -> tuple[str, ...]:
    """Return the packages of Apache and PHP."""
    return (*family.packages_of("apache"), *family.packages_of("apache-php"), *_FPM[family.name], "curl")


def _start_php(task: Task, *, php_unit: str, unit: str) -> None:
    """Start PHP's own server. A running Apache must reload its configuration first, before the page exists."""
    if not system.service_status(task, unit=php_unit).value.running:
        _reload_if_running(task, unit=unit)
    system.service(task, unit=php_unit, state="started", enabled=True)


def _reload_if_running(task: Task, *, unit: str) -> None:
    if system.service_status(task, unit=unit).value.running:
        system.reload_service(task, unit=unit)


def _is_tls_off(task: Task) -> bool:
    """Tell whether the inventory switches TLS off. A vain attempt with it would take a member's turn at the load balancer."""
    return any((host.get("galera") or {}).get("tls") is False for host in task.nornir.inventory.hosts.values())


def render_page(mine: Web, *, tls: bool = True) -> str:
    """Return the text of the page, with the password. Diffs and reports redact it. `tls`: use TLS if the server offers it."""
    return render_own_file(
        _TEMPLATES / "page.php.j2",
        {
            "db_host": quote_php(mine.db_host),
            "user": quote_php(mine.user),
            "password": quote_php(mine.password),
            "database": quote_php(mine.database),
            "db_port": mine.db_port,
            "table": mine.table,
            "flags": "WITH_TLS" if tls else "0",
        },
    )


def render_apache_config(mine: Web) -> str:
    """Return Apache's configuration for the folder of the page."""
    path = PurePosixPath(mine.page)
    return render_own_file(_TEMPLATES / "apache.conf.j2", {"folder": path.parent, "name": path.name})


def quote_php(value: str | Secret) -> str | Secret:
    r"""Quote a string for PHP. In single quotes only the backslash and the quote are special.

    >>> print(quote_php("it's"))
    'it\'s'
    """
    if isinstance(value, Secret):
        # Register the quoted form too, so that diffs redact it.
        inner = str(quote_php(value.reveal()))[1:-1]
        Secret(literal=inner).reveal()
        return Secret(literal=f"'{inner}'")
    escaped = value.replace("\\", "\\\\").replace("'", "\\'")
    return f"'{escaped}'"
