"""Manage Keystone's endpoints, keys and LDAP domains.

`openstack.CLOUD` selects the API of the cloud. `KeystoneSettings` has the settings.

    keystone.check_endpoints().run(nr)
"""

from nornir_stack.faces import attach_face

__getattr__, __dir__, __all__ = attach_face(__name__, __file__)
