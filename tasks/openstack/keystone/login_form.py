"""Let the users of LDAP domains log in to Horizon. By default, its form knows only the domain Default."""

import json

from nornir.core.task import Task

from nornir_stack import Node, Result, has_file, observe, write_own_file
from nornir_stack.tasks import system
from nornir_stack.tasks.openstack.declared.cloud_host import cloud_settings
from nornir_stack.tasks.openstack.keystone.settings import KeystoneSettings
from nornir_stack.tasks.system.door import get_family

_CONFIG = "/etc/openstack-dashboard"
_NAME = "_0102_nornir_stack_domains.py"
_OPTION = "OPENSTACK_KEYSTONE_MULTIDOMAIN_SUPPORT"


def ask_for_domain(task: Task) -> Result[None]:
    """Give Horizon's login form a list with Default and the LDAP domains, unless the operator has configured domains there."""
    node = Node(task)
    folder = f"{_CONFIG}/local_settings.d"
    if not has_file(node, folder):
        return node.skipped(f"{folder} does not exist")
    search = ("grep", "-RlE", "--exclude", _NAME, "--exclude-dir=__pycache__", f"^{_OPTION} *= *True", _CONFIG)
    if others := observe(node, *search, exit_codes=None).lines:
        return node.skipped(f"{others[0]} already has {_OPTION}")
    names = ["Default", *cloud_settings(task.nornir.inventory, KeystoneSettings).ldap_domains]
    text = (
        f"{_OPTION} = True\n"
        "OPENSTACK_KEYSTONE_DOMAIN_DROPDOWN = True\n"
        f"OPENSTACK_KEYSTONE_DOMAIN_CHOICES = {json.dumps([(name, name) for name in names])}\n"
    )
    path = f"{folder}/{_NAME}"
    write_own_file(node, path, text)
    node.run_task(system.restart_if_stale, unit=get_family(node).unit("apache"), files=[path])
    return node.result()
