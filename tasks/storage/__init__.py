"""Create LVM volumes, and export directories by NFS.

`STORAGE` selects the storage hosts, and `Storage` has their settings.

    nr.run(storage.nfs_exports)
"""

from nornir_stack.faces import attach_face

__getattr__, __dir__, __all__ = attach_face(__name__, __file__)
