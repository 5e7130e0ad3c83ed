"""Create provider networks, and projects with their networks and routers.

`openstack.CLOUD` selects the API of the cloud. `NeutronSettings` has the settings.

    neutron.deploy_networks().run(nr, dry_run=True)
"""

import lazy_loader

__getattr__, __dir__, __all__ = lazy_loader.attach_stub(__name__, __file__)
