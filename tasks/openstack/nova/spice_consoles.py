"""Install and configure SPICE consoles for instances."""

from functools import partial
from typing import Any

from nornir.core.task import Task
lazy from keystoneauth1.exceptions.connection import SSLError
lazy from openstack.exceptions import HttpException

from nornir_stack import (
    Check,
    Node,
    OpenStackClient,
    RefusedError,
    Result,
    Run,
    Survey,
    chain,
    has_file,
    hosts,
    parses_arguments,
)
from nornir_stack.tasks import system
from nornir_stack.tasks.keys.door import SECRET_RECORD
from nornir_stack.tasks.openstack.api.http_probe import BaseUrl, http_get, parse_base_url, parse_path
from nornir_stack.tasks.openstack.config.apply import apply_files
from nornir_stack.tasks.openstack.config.operator_options import with_declared
from nornir_stack.tasks.openstack.existing.shape import require_virtual_ips
from nornir_stack.tasks.openstack.nova.console.console_check import (
    NOVA_CONF,
    console_problems,
    console_status,
    get_console_proxy,
    hard_reboot_warnings,
    probe_spice,
    spice_problem,
)
from nornir_stack.tasks.openstack.services.common_options import merge_sections
from nornir_stack.tasks.openstack.services.nova import console_options, proxy_tls
from nornir_stack.tasks.openstack.services.topology_values import CONSOLE_PAGE, CONSOLE_PORT
from nornir_stack.tasks.openstack.topology import COMPUTE, CONTROLLER, address_of, get_topology, has_library_certificate
from nornir_stack.tasks.system.door import get_family

_OK = 200
_PROXY_TYPE_FILE = "/etc/default/nova-consoleproxy"
# The names for Red Hat are those of RDO.
_PACKAGES = {"debian": ("nova-consoleproxy",), "redhat": ("openstack-nova-spicehtml5proxy", "spice-html5")}
_UNITS = {"debian": "nova-spicehtml5proxy.service", "redhat": "openstack-nova-spicehtml5proxy.service"}


@chain("nova.deploy_console", hosts=COMPUTE | CONTROLLER)
def deploy_console(run: Run) -> None:
    """Replace VNC by SPICE consoles on the controller and all compute nodes.

    Running instances keep their old console until a hard reboot. The chain lists them.
    """
    configurations = run.read(console_status, COMPUTE | CONTROLLER, name="configuration", allow_missing=True)
    run.explain([*console_problems(configurations), *hard_reboot_warnings(configurations)])

    is_consistent = Check(console_status, console_problems, COMPUTE | CONTROLLER)
    run.stage("certificate", [check_controller], CONTROLLER)
    run.stage("compute", [console_config], COMPUTE - CONTROLLER, serial=1)
    controllers = CONTROLLER.resolve(run.inventory)
    for host in controllers:  # the check of one must not wait for a proxy that the next one has yet to get
        page_answers = Check(console_page, proxy_page_problems, hosts(host), timeout=60)
        name = f"controller {host}" if len(controllers) > 1 else "controller"
        run.stage(name, [console_config, console_proxy], hosts(host), after=page_answers)
    run.stage("check", [], COMPUTE | CONTROLLER, after=is_consistent)


def console_config(task: Task) -> None:
    """Enable SPICE and disable VNC in this host's nova.conf, and restart the services that read it.

    On the controller, this also opens the port of the consoles in the firewall.
    """
    proxy = get_console_proxy(task.nornir.inventory)
    sections = console_options(proxy, address_of(task.host))
    if task.host.has_parent_group("controller"):
        check_controller(task)
        system.firewall(task, purpose="console", ports=[f"{parse_base_url(proxy.url).port}/tcp"], sources=["0.0.0.0/0"])
        sections = merge_sections(sections, proxy_tls(proxy))
    apply_files(task, files={NOVA_CONF: with_declared(task.host, NOVA_CONF, sections)})


def console_proxy(task: Task) -> None:
    """Install, enable and start the SPICE proxy."""
    node = Node(task)
    family = get_family(node).name
    system.packages(task, present=_PACKAGES[family], no_start=True)
    if (
        family == "debian"
        and has_file(node, _PROXY_TYPE_FILE)
        and node.edit_lines(_PROXY_TYPE_FILE, set_proxy_type, ignore_pending=True)
    ):
        node.run_task(system.service, unit="nova-novncproxy.service", state="stopped", enabled=False)
    node.run_task(system.service, unit=_UNITS[family], state="started", enabled=True)


def set_proxy_type(lines: list[str]) -> list[str]:
    """Select the SPICE proxy in the file of Debian's package. Proxies of other types stop right after their start."""
    key = "NOVA_CONSOLE_PROXY_TYPE="
    others = [line for line in lines if not line.startswith(key)]
    index = next((number for number, line in enumerate(lines) if line.startswith(key)), len(lines))
    return [*others[:index], f"{key}spicehtml5", *others[index:]]


def check_controller(task: Task) -> None:
    """Check that the declared URL of the consoles will work: the proxy can read its certificate, or runs behind the virtual IPs.

    Without this check, the compute nodes would already give out https URLs when the proxy fails.
    """
    node = Node(task)
    if has_file(node, SECRET_RECORD):  # `openstack.deploy` has built this cloud
        require_virtual_ips(node)
        get_topology(task.nornir.inventory)
    proxy = get_console_proxy(task.nornir.inventory)
    for path in filter(None, (proxy.certificate, proxy.key)):
        if not node.read("runuser", "-u", "nova", "--", "test", "-r", path, exit_codes=None).ok:
            raise RefusedError(
                f"{node.name}: the user nova cannot read {path}. Copy the file there, and run"
                f" `chgrp nova {path}; chmod 0640 {path}`."
            )


def console_page(task: Task) -> Result[int]:
    """Request the page of the SPICE proxy from the controller, and return the HTTP status, or 0 without an answer."""
    node = Node(task)
    proxy = get_console_proxy(task.nornir.inventory)
    url = BaseUrl(proxy.scheme, proxy.address, CONSOLE_PORT)
    return node.result(http_get(node, url, CONSOLE_PAGE).status)


@parses_arguments
def console_url(task: Task, *, instance: str, check_spice: bool = True) -> Result[str]:
    """Open the console of a running instance. Its URL is valid for some minutes.

    Args:
        instance: The instance's name or ID.
        check_spice: Also connect to the SPICE server through the proxy, not only to the page.

    Raises:
        RefusedError: The console does not work. The message has the cause.
    """
    node = Node(task)
    cloud = OpenStackClient(node)
    found = cloud.read(f"instance {instance}", lambda c: c.compute.find_server(instance, all_projects=True))
    if found is None:
        raise RefusedError(f"The cloud does not have the instance {instance}.")
    server = cloud.read(f"instance {instance}", lambda c: c.compute.get_server(found.id))
    if server.status != "ACTIVE":
        raise RefusedError(f"The instance {instance} is {server.status}. Only a running instance has a console.")
    host = server.compute_host or "its compute node"
    # Only browsers must trust the library's own certificate. This machine may use the internal endpoints.
    needs_trust = not has_library_certificate(task.nornir.inventory)
    open_console = partial(_open_console, server=found.id, host=host, check_spice=check_spice, needs_trust=needs_trust)
    url = cloud.change(f"open a console of {instance}", open_console)
    return node.result(url or "")


def proxy_page_problems(survey: Survey[int]) -> list[str]:
    """List the hosts whose SPICE proxy does not serve its page."""
    return survey.missing_problems() + [
        f"{host}: the console proxy answers {f'HTTP {status}' if status else 'nothing'} on port {CONSOLE_PORT}."
        for host, status in survey.items()
        if status != _OK
    ]


def explain_console_error(message: str, host: str) -> str:
    """Explain why Nova refuses to open a console, or return '' for another error.

    The message has the requested type `spice-html5` if SPICE is off in nova-compute. It has libvirt's `spice` if the instance
    was started without SPICE.
    """
    if "console type" not in message.lower():
        return ""
    message = message.rstrip(".")
    if "spice-html5" in message:
        return (
            f"SPICE is off in nova-compute on {host} ({message}). Run nova.deploy_console. It lists the instances that need a"
            " hard reboot."
        )
    return f"The instance was started on {host} before SPICE was on ({message}). Run `openstack server reboot --hard`."


def _open_console(cloud: Any, *, server: str, host: str, check_spice: bool, needs_trust: bool) -> str:
    try:
        url = str(cloud.compute.create_console(server, "spice-html5")["url"])
    except HttpException as error:
        why = explain_console_error(error.details or str(error), host)
        if not why:
            raise
        raise RefusedError(why) from None
    proxy = parse_base_url(url)
    try:
        response = cloud.session.get(f"{proxy}/{parse_path(url)}", authenticated=False, raise_exc=False)
        if response.status_code != _OK:
            raise RefusedError(f"The console proxy at {proxy} answers HTTP {response.status_code}.")
    except SSLError:
        if needs_trust:
            raise RefusedError(f"This machine does not trust the certificate of the console proxy at {proxy}.") from None
    if check_spice and (why := spice_problem(probe_spice(url), host)):
        raise RefusedError(why)
    return url
