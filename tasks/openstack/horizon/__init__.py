"""Measure and tune the dashboard.

The commands work on `openstack.CONTROLLER`. `HorizonSettings` has the settings.

    horizon.tune().run(nr, dry_run=True)
"""

from nornir_stack.faces import attach_face

__getattr__, __dir__, __all__ = attach_face(__name__, __file__)
