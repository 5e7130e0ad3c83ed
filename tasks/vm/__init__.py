"""Create, move and delete libvirt VMs, and prepare their hypervisors.

`HYPERVISORS` selects the hosts that run VMs. `HypervisorSettings` has their settings, and `VmSettings` those of a VM.

    vm.deploy().run(nr, dry_run=True)
"""

from nornir_stack.faces import attach_face

__getattr__, __dir__, __all__ = attach_face(__name__, __file__)
