"""Install the services of an OpenStack cloud.

`CONTROLLER`, `NETWORK` and `COMPUTE` select its hosts, and `OpenStackSettings` has their settings. `CLOUD` selects the host that
represents the API, and `INSTANCES` the hosts that run in the cloud. The single services have separate domains, such as `nova`.

    openstack.deploy().run(nr, dry_run=True)
"""

import lazy_loader

__getattr__, __dir__, __all__ = lazy_loader.attach_stub(__name__, __file__)
