"""Set options in the configuration files of services, and restart the services that read them.

`CONFIGURED` selects the hosts that declare such files in `ConfigSettings`.

    config.apply().run(nr, dry_run=True)
"""

import lazy_loader

__getattr__, __dir__, __all__ = lazy_loader.attach_stub(__name__, __file__)
