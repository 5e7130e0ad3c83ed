"""Store the sessions of Horizon where all of its processes find them."""

import json

from nornir_stack import Node, has_file, read_text, write_own_file
from nornir_stack.tasks import system
from nornir_stack.tasks.openstack.services.common_options import CACHE_RETRY_SECONDS

_FOLDER = "/etc/openstack-dashboard/local_settings.d"
SESSIONS = f"{_FOLDER}/_0101_nornir_stack_sessions.py"
_BACKEND = "django.core.cache.backends.memcached.PyMemcacheCache"
# By default each page fails for a minute after a gap of memcached (pymemcache, HashClient).
_OPTIONS = {"dead_timeout": CACHE_RETRY_SECONDS}


def share_sessions(node: Node, memcached: str = "") -> bool:
    """Store sessions in memcached, and return whether Horizon's settings changed.

    Debian's package stores each session in the memory of one process, and the other processes ask the user to log in again. The
    packages of Ubuntu and Red Hat use memcached by default.

    Args:
        memcached: Its host and port. By default, those of an earlier call, or else the memcached of this host.
    """
    if "locmem" not in (read_text(node, f"{_FOLDER}/_0006_debian_cache.py")):
        return False
    node.run_task(system.packages, present=("memcached", "python3-pymemcache"))
    node.run_task(system.service, unit="memcached.service", state="started", enabled=True)
    if not memcached and has_file(node, SESSIONS):
        return False
    cache = {"default": {"BACKEND": _BACKEND, "LOCATION": memcached or "127.0.0.1:11211", "OPTIONS": _OPTIONS}}
    return write_own_file(node, SESSIONS, f"CACHES = {json.dumps(cache)}\n")
