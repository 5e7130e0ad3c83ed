"""Install a cloud with packstack.

packstack runs on `openstack.CONTROLLER`. `PackstackSettings` has the settings.

    packstack.deploy().run(nr, dry_run=True)
"""

import lazy_loader

__getattr__, __dir__, __all__ = lazy_loader.attach_stub(__name__, __file__)
