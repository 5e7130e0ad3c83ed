"""Find out why Cinder cannot create volumes.

`openstack.deploy` installs Cinder, with the settings in `openstack.CinderSettings`.

    cinder.diagnose().run(nr)
"""

from nornir_stack.faces import attach_face

__getattr__, __dir__, __all__ = attach_face(__name__, __file__)
