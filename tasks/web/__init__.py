"""Serve a test page that reads the database through the load balancer.

`WEB` selects the web servers, and `Web` has their settings.

    web.deploy().run(nr, dry_run=True)
"""

from nornir_stack.faces import attach_face

__getattr__, __dir__, __all__ = attach_face(__name__, __file__)
