"""Run Prometheus, its exporters and Alertmanager.

`MONITORING` selects the hosts that run Prometheus, and `Monitoring` has their settings.

    monitoring.deploy().run(nr, dry_run=True)
"""

from nornir_stack.faces import attach_face

__getattr__, __dir__, __all__ = attach_face(__name__, __file__)
