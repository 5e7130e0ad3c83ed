"""Set options in the configuration files of services, and restart the services that read them.

`CONFIGURED` selects the hosts that declare such files in `ConfigSettings`.

    config.apply().run(nr, dry_run=True)
"""

from nornir_stack.faces import attach_face

__getattr__, __dir__, __all__ = attach_face(__name__, __file__)
