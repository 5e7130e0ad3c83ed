"""Create the load balancers of a cloud.

`openstack.CLOUD` selects the API of the cloud. `OctaviaSettings` has the settings.

    octavia.deploy_load_balancers().run(nr, dry_run=True)
"""

import lazy_loader

__getattr__, __dir__, __all__ = lazy_loader.attach_stub(__name__, __file__)
