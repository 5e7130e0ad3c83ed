"""Chains over several domains. Each is imported on first use, because a database does not need the code of OpenStack."""

import lazy_loader

__getattr__, __dir__, __all__ = lazy_loader.attach_stub(__name__, __file__)
