"""Check the health of hosts, update them, back them up and limit their logs.

The commands work on hosts of any role. `Care` has the settings.

    maintenance.check_health().run(nr)
    maintenance.patch().run(nr, dry_run=True)
"""

import lazy_loader

__getattr__, __dir__, __all__ = lazy_loader.attach_stub(__name__, __file__)
