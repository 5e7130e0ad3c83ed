"""Create, move and delete libvirt VMs, and prepare their hypervisors.

`HYPERVISORS` selects the hosts that run VMs. `HypervisorSettings` has their settings, and `VmSettings` those of a VM.

    vm.deploy().run(nr, dry_run=True)
"""

import lazy_loader

__getattr__, __dir__, __all__ = lazy_loader.attach_stub(__name__, __file__)
