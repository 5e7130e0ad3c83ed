"""Install a cloud with packstack.

packstack runs on `openstack.CONTROLLER`. `PackstackSettings` has the settings.

    packstack.deploy().run(nr, dry_run=True)
"""

from nornir_stack.faces import attach_face

__getattr__, __dir__, __all__ = attach_face(__name__, __file__)
