"""Run HAProxy, and share a virtual IP with keepalived.

`LOADBALANCER` selects the hosts, and `LoadBalancer` has their settings.

    loadbalancer.deploy().run(nr, dry_run=True)
"""

import lazy_loader

__getattr__, __dir__, __all__ = lazy_loader.attach_stub(__name__, __file__)
