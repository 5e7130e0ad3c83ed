"""Install the services of an OpenStack cloud.

`CONTROLLER`, `NETWORK` and `COMPUTE` select its hosts, and `OpenStackSettings` has their settings. `CLOUD` selects the host that
represents the API, and `INSTANCES` the hosts that run in the cloud. The single services have separate domains, such as `nova`.

    openstack.deploy().run(nr, dry_run=True)
"""

from nornir_stack.faces import attach_face

__getattr__, __dir__, __all__ = attach_face(__name__, __file__)
