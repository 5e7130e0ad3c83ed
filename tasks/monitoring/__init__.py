"""Run Prometheus, its exporters and Alertmanager.

`MONITORING` selects the hosts that run Prometheus, and `Monitoring` has their settings.

    monitoring.deploy().run(nr, dry_run=True)
"""

import lazy_loader

__getattr__, __dir__, __all__ = lazy_loader.attach_stub(__name__, __file__)
