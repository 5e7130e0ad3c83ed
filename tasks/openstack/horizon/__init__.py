"""Measure and tune the dashboard.

The commands work on `openstack.CONTROLLER`. `HorizonSettings` has the settings.

    horizon.tune().run(nr, dry_run=True)
"""

import lazy_loader

__getattr__, __dir__, __all__ = lazy_loader.attach_stub(__name__, __file__)
