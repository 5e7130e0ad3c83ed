"""Find out why Cinder cannot create volumes.

`openstack.deploy` installs Cinder, with the settings in `openstack.CinderSettings`.

    cinder.diagnose().run(nr)
"""

import lazy_loader

__getattr__, __dir__, __all__ = lazy_loader.attach_stub(__name__, __file__)
