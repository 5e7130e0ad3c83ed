"""Run HAProxy, and share a virtual IP with keepalived.

`LOADBALANCER` selects the hosts, and `LoadBalancer` has their settings.

    loadbalancer.deploy().run(nr, dry_run=True)
"""

from nornir_stack.faces import attach_face

__getattr__, __dir__, __all__ = attach_face(__name__, __file__)
