"""Store the sessions of Horizon where all of its processes find them."""

from __future__ import annotations

from nornir_stack import Node
from nornir_stack.tasks.system.packages import packages
from nornir_stack.tasks.system.services import service

_FOLDER = "/etc/openstack-dashboard/local_settings.d"
SESSIONS = f"{_FOLDER}/_0101_nornir_stack_sessions.py"
_BACKEND = "django.core.cache.backends.memcached.PyMemcacheCache"
_TEXT = f'CACHES = {{"default": {{"BACKEND": "{_BACKEND}", "LOCATION": "127.0.0.1:11211"}}}}\n'


def share_sessions(node: Node) -> bool:
    """Store sessions in the host's memcached, and return whether Horizon's settings changed.

    Debian's package stores each session in the memory of one process, and the other processes ask the user to log in again. The
    packages of Ubuntu and Red Hat use memcached by default.
    """
    if "locmem" not in (node.read_file(f"{_FOLDER}/_0006_debian_cache.py", ignore_pending=True) or ""):
        return False
    node.run_task(packages, present=("memcached", "python3-pymemcache"))
    node.run_task(service, unit="memcached.service", state="started", enabled=True)
    return node.write_file(SESSIONS, _TEXT, ignore_pending=True)
