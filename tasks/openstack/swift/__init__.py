"""Repair Swift's endpoints, and serve S3.

`openstack.deploy` installs Swift, with the settings in `openstack.SwiftSettings`.

    swift.deploy_s3().run(nr, dry_run=True)
"""

from nornir_stack.faces import attach_face

__getattr__, __dir__, __all__ = attach_face(__name__, __file__)
