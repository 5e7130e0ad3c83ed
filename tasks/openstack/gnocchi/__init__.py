"""Set for how long Gnocchi stores measurements.

The tasks use the API of the cloud, which `openstack.CLOUD` selects.

    policies = nornir_stack.survey(nr, gnocchi.list_archive_policies, openstack.CLOUD)
"""

import lazy_loader

__getattr__, __dir__, __all__ = lazy_loader.attach_stub(__name__, __file__)
