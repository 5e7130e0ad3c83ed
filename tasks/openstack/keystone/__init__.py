"""Manage Keystone's endpoints, keys and LDAP domains.

`openstack.CLOUD` selects the API of the cloud. `KeystoneSettings` has the settings.

    keystone.check_endpoints().run(nr)
"""

import lazy_loader

__getattr__, __dir__, __all__ = lazy_loader.attach_stub(__name__, __file__)
