"""Repair Swift's endpoints, and serve S3.

`openstack.deploy` installs Swift, with the settings in `openstack.SwiftSettings`.

    swift.deploy_s3().run(nr, dry_run=True)
"""

import lazy_loader

__getattr__, __dir__, __all__ = lazy_loader.attach_stub(__name__, __file__)
