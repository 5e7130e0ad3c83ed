"""Deploy and watch a Ceph cluster for block devices, from Debian's packages.

The hosts with the role `ceph`, which `CEPH` selects, each run a monitor, a manager and their OSDs. `Ceph` has their settings.

    ceph.deploy().run(nr)
    ceph.status().run(nr, dry_run=True)
"""

from nornir_stack.faces import attach_face

__getattr__, __dir__, __all__ = attach_face(__name__, __file__)
