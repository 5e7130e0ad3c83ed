"""Check the health of hosts, update them, back them up and limit their logs.

The commands work on hosts of any role. `Care` has the settings.

    maintenance.check_health().run(nr)
    maintenance.patch().run(nr, dry_run=True)
"""

from nornir_stack.faces import attach_face

__getattr__, __dir__, __all__ = attach_face(__name__, __file__)
