"""Create LVM volumes, and export directories by NFS.

`STORAGE` selects the storage hosts, and `Storage` has their settings.

    nr.run(storage.nfs_exports)
"""

import lazy_loader

__getattr__, __dir__, __all__ = lazy_loader.attach_stub(__name__, __file__)
