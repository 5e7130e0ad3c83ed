"""Set for how long Gnocchi stores measurements.

The tasks use the API of the cloud, which `openstack.CLOUD` selects.

    policies = nornir_stack.survey(nr, gnocchi.list_archive_policies, openstack.CLOUD)
"""

from nornir_stack.faces import attach_face

__getattr__, __dir__, __all__ = attach_face(__name__, __file__)
