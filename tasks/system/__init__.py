"""Manage the packages, services, disks and firewall of a host.

The tasks work on hosts of any role, and your own tasks can use them as steps. `System` has the settings.

    nr.run(system.packages, present=["htop"])
"""

import lazy_loader

__getattr__, __dir__, __all__ = lazy_loader.attach_stub(__name__, __file__)
