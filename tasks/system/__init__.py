"""Manage the packages, services, disks and firewall of a host.

The tasks work on hosts of any role, and your own tasks can use them as steps. `System` has the settings.

    nr.run(system.packages, present=["htop"])
"""

from nornir_stack.faces import attach_face

__getattr__, __dir__, __all__ = attach_face(__name__, __file__)
