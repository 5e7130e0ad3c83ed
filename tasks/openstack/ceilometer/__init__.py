"""Limit and compact the telemetry that an old Ceilometer stores in MongoDB.

The commands work on `openstack.CONTROLLER`. `CeilometerSettings` has the settings.

    ceilometer.compact_mongodb().run(nr, dry_run=True)
"""

import lazy_loader

__getattr__, __dir__, __all__ = lazy_loader.attach_stub(__name__, __file__)
