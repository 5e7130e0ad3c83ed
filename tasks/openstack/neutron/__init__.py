"""Create provider networks, and projects with their networks and routers.

`openstack.CLOUD` selects the API of the cloud. `NeutronSettings` has the settings.

    neutron.deploy_networks().run(nr, dry_run=True)
"""

from nornir_stack.faces import attach_face

__getattr__, __dir__, __all__ = attach_face(__name__, __file__)
