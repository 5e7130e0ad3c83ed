"""Serve a test page that reads the database through the load balancer.

`WEB` selects the web servers, and `Web` has their settings.

    web.deploy().run(nr, dry_run=True)
"""

import lazy_loader

__getattr__, __dir__, __all__ = lazy_loader.attach_stub(__name__, __file__)
