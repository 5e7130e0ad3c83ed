"""Create the load balancers of a cloud.

`openstack.CLOUD` selects the API of the cloud. `OctaviaSettings` has the settings.

    octavia.deploy_load_balancers().run(nr, dry_run=True)
"""

from nornir_stack.faces import attach_face

__getattr__, __dir__, __all__ = attach_face(__name__, __file__)
