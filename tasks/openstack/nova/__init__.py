"""Manage compute nodes, instances and their consoles.

`openstack.CLOUD` selects the API of the cloud, and `openstack.COMPUTE` the compute nodes. `NovaSettings` has the settings of the
cloud, and `InstanceSettings` those of a host that is an instance.

    nova.drain_node(node="compute2").run(nr, dry_run=True)
"""

from nornir_stack.faces import attach_face

__getattr__, __dir__, __all__ = attach_face(__name__, __file__)
