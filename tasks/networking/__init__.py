"""Configure the links, bridges and routes of hosts, with a rollback if the connection is lost.

The commands work on hosts of any role. `NetworkSettings` has the settings of Linux hosts, and `RouterSettings` those of routers.

    networking.deploy().run(nr, dry_run=True)
"""

from nornir_stack.faces import attach_face

__getattr__, __dir__, __all__ = attach_face(__name__, __file__)
