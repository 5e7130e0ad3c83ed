"""Limit and compact the telemetry that an old Ceilometer stores in MongoDB.

The commands work on `openstack.CONTROLLER`. `CeilometerSettings` has the settings.

    ceilometer.compact_mongodb().run(nr, dry_run=True)
"""

from nornir_stack.faces import attach_face

__getattr__, __dir__, __all__ = attach_face(__name__, __file__)
