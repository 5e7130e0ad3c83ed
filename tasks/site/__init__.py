"""Deploy several domains in one run: a whole cloud, or a database cluster with its load balancers. Back up and restore a cloud.

The chains use the roles and settings of those domains.

    site.deploy_cloud().run(nr, dry_run=True)
"""

from nornir_stack.faces import attach_face

__getattr__, __dir__, __all__ = attach_face(__name__, __file__)
