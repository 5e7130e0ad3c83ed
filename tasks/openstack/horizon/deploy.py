"""Install Horizon on the controller."""

import json
from pathlib import Path

from nornir.core.task import Task

from nornir_stack import Node, Secret, has_file, write_own_file
from nornir_stack.tasks import system
from nornir_stack.tasks.openstack.horizon.sessions import SESSIONS, share_sessions
from nornir_stack.tasks.openstack.horizon.settings import MAX_UPLOAD_BYTES
from nornir_stack.tasks.openstack.hosts.systems import require_debian_13
from nornir_stack.tasks.openstack.services.common_options import AUTHORITY
from nornir_stack.tasks.openstack.topology import Topology, local_topology

_APACHE = "/etc/apache2"
_DEFAULT_SITE = f"{_APACHE}/sites-enabled/default-ssl.conf"
_NO_SITE = (
    "# Written by nornir_stack. Without this file, an update of the dashboard enables a site with which Apache cannot start.\n"
)
# python3-cryptography works only in the first interpreter of a process (PyO3). Otherwise Horizon answers HTTP 500.
_WSGI = f"{_APACHE}/conf-enabled/nornir-stack-wsgi.conf"
_WSGI_OPTION = f"""\
<Location /horizon>
    WSGIApplicationGroup %{{GLOBAL}}
    LimitRequestBody {MAX_UPLOAD_BYTES}
</Location>
"""
# Horizon names a download in Latin-1 or as a MIME word, and browsers mangle that. Without a name they take the end of the URL.
_DOWNLOAD_NAMES = """\
<IfModule !headers_module>
    LoadModule headers_module /usr/lib/apache2/modules/mod_headers.so
</IfModule>
<Location /horizon/api/swift/containers>
    Header edit Content-Disposition "^(=[?]|.*[^ -~]).*" attachment
</Location>
"""
# Horizon also offers formats from which Nova cannot boot, such as Docker and OVA.
_IMAGE_FORMATS = [["", "Select format"], ["qcow2", "QCOW2"], ["raw", "Raw"], ["iso", "ISO"], ["vmdk", "VMDK"]]
# The OpenStack Security Guide, Check-Dashboard-08 to 10.
_PASSWORD_SETTINGS = """\
ENFORCE_PASSWORD_CHECK = True
HORIZON_CONFIG["disable_password_reveal"] = True
HORIZON_CONFIG.setdefault("password_validator", {"regex": ".{12,}", "help_text": "Use at least 12 characters."})
"""  # noqa: S105  settings
OWN_SETTINGS = "/etc/openstack-dashboard/local_settings.d/_0100_nornir_stack.py"
_KEY = "/etc/openstack-dashboard/local_settings.d/_0102_nornir_stack_key.py"
_TURNS = "/etc/openstack-dashboard/local_settings.d/_0103_nornir_stack_turns.py"
_USE_TURNS = '\n\nMIDDLEWARE = [*MIDDLEWARE, "openstack_dashboard.settings.take_turns"]\n'


def dashboard_settings(topology: Topology) -> str:
    """Return Python code that Horizon runs after local_settings.py. Host names that are allowed there stay allowed."""
    names = [topology.public_host, topology.address, topology.controller, "localhost", topology.virtual_ips.public_address]
    hosts = json.dumps(list(dict.fromkeys(names)))
    return (
        f"OPENSTACK_HOST = {json.dumps(topology.internal_host)}\n"
        f"OPENSTACK_KEYSTONE_URL = {json.dumps(f'{topology.keystone_url}/v3')}\n"
        f'ALLOWED_HOSTS = [*globals().get("ALLOWED_HOSTS", []), *{hosts}]\n'
        'OPENSTACK_ENDPOINT_TYPE = "internalURL"\n'
        "CSRF_COOKIE_SECURE = SESSION_COOKIE_SECURE = True\n"
        'CONSOLE_TYPE = "SPICE"\n'
        f'OPENSTACK_CINDER_FEATURES = {{"enable_backup": {topology.has_backups}}}\n'
        f'OPENSTACK_IMAGE_BACKEND = {{"image_formats": {json.dumps(_IMAGE_FORMATS)}}}\n'
        'CREATE_IMAGE_DEFAULTS = {"image_visibility": "private"}  # members may not create public images\n'
        'FILE_UPLOAD_TEMP_DIR = "/var/tmp"  # /tmp is in memory\n'
        f"{_PASSWORD_SETTINGS}OPENSTACK_SSL_CACERT = {json.dumps(AUTHORITY)}\n"
    )


def deploy_horizon(task: Task) -> None:
    """Install the dashboard on the controller."""
    node = Node(task)
    require_debian_13(node)
    topology = local_topology(task)
    system.packages(task, present=("openstack-dashboard-apache",))
    write_own_file(node, OWN_SETTINGS, dashboard_settings(topology))
    write_own_file(node, _WSGI, _WSGI_OPTION + _DOWNLOAD_NAMES)
    write_own_file(node, _TURNS, Path(__file__).with_name("turns.py").read_text("utf-8") + _USE_TURNS)
    share_sessions(node, topology.memcached)
    block_default_site(node)
    files = [OWN_SETTINGS, SESSIONS, _TURNS, _WSGI]
    if topology.is_redundant:  # the package creates a key on each host, and a session would be valid on only one
        key = Secret(literal=f"SECRET_KEY = {json.dumps(topology.password('horizon').reveal())}\n")
        write_own_file(node, _KEY, key, mode="0640", owner="root:www-data")
        files.append(_KEY)
    node.run_task(system.restart_if_stale, unit="apache2.service", files=files)


def block_default_site(node: Node) -> None:
    """Keep Apache's default site for HTTPS disabled, unless the host uses it.

    Each installation and update of the dashboard's package enables this site, but neither its module nor its certificate exists.
    Apache would not start. a2ensite does not replace a regular file, so one takes the place of the link.
    """
    site = node.file_state(_DEFAULT_SITE, ignore_pending=True)
    if site and has_file(node, f"{_APACHE}/mods-enabled/ssl.load"):
        return
    if site is None or site.link:  # a link may lead to nothing
        node.remove_file(_DEFAULT_SITE)
    write_own_file(node, _DEFAULT_SITE, _NO_SITE)
