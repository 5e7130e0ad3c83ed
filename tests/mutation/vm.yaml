dangerous:
  tasks/vm/lifecycle.py:
    danger: Deletes VMs with their disks, switches them off, and can start a second VM with the same address.
    tests: [tests/unit/vm/test_lifecycle_guards.py, tests/unit/vm/test_boot_loader.py]
  tasks/vm/teardown.py:
    danger: Deletes all declared VMs, disks, networks and pools.
    tests: [tests/unit/vm/test_teardown_guards.py]
  tasks/vm/snapshots.py:
    danger: Reverts the disks of a VM, which loses all later writes.
    tests: [tests/unit/vm/test_snapshots_guards.py]
  tasks/vm/hotplug.py:
    danger: Detaches NICs and disks of running VMs, and deletes disks.
    tests: [tests/unit/vm/test_hotplug_guards.py, tests/unit/vm/test_create_guards.py]
  tasks/vm/disks/volumes.py:
    danger: Deletes, replaces and resizes volumes.
    tests: [tests/unit/vm/test_hotplug_guards.py, tests/unit/vm/test_create_guards.py]
    survivors:
      "refresh_pools: always: not node.dry_run": The engine sends no change in a dry run. The report would only have one more line.
      "enlarge: never: spec.size == volume.capacity": It saves a read. For the same size, must_grow is false too.
  tasks/vm/create.py:
    danger: Replaces seed disks and definitions, deletes new disks, and can start a second VM with the same address.
    tests: [tests/unit/vm/test_create_guards.py]
  tasks/vm/hypervisor/hardware.py:
    danger: Refuses machines that cannot carry the cloud.
    tests:
      - tests/unit/site/test_deploy_cloud_guards.py
      - tests/unit/site/test_deploy_cloud.py
  tasks/vm/hypervisor/cloud_machines.py:
    danger: Changes the links of machines, and plans the creation of VMs.
    tests: [tests/unit/site/test_common_networks.py, tests/unit/site/test_deploy_cloud_guards.py, tests/unit/site/test_deploy_cloud.py]
  tasks/vm/hypervisor/capacity.py:
    danger: Has the refusals without which a hypervisor runs out of memory and kills VMs.
    tests: [tests/unit/vm/test_capacity.py]
  tasks/vm/libvirt_xml/domain.py:
    danger: Has the refusal that protects instances of Nova, and writes the definitions that replace those of VMs.
    tests: [tests/unit/vm/libvirt_xml/test_domain.py]
  tasks/vm/images.py:
    danger: Writes the backing file of all disks.
    tests: [tests/unit/vm/test_deploy.py]
    survivors:
      "image: no filter: line.startswith('missing ')": The only other line of the script ends the task earlier.
  tasks/vm/pools.py:
    danger: Can replace the definition of a pool, so that its disks are not found.
    tests: [tests/unit/vm/test_deploy.py]
  tasks/vm/deploy.py:
    danger: Builds the chain that restarts networks, starts VMs and changes their NICs.
    tests: [tests/unit/vm/test_deploy.py]
  tasks/vm/guest/new_nics.py:
    danger: Changes the network configuration inside a VM.
    tests: [tests/unit/vm/test_deploy.py]
  tasks/vm/guest/ovs_bridges.py:
    danger: Makes NICs of a VM ports of a bridge, where their addresses do not work.
    tests: [tests/unit/vm/test_deploy.py]
  tasks/vm/networks.py:
    danger: Restarts networks, which disconnects their VMs and can cut the SSH connection.
    tests: [tests/unit/vm/test_networks_guards.py]
  tasks/vm/libvirt_xml/network.py:
    danger: Decides whether a network restarts, and with which address.
    tests: [tests/unit/vm/test_networks_guards.py]
  tasks/vm/libvirt_xml/network_merge.py:
    danger: Decides which settings and DHCP reservations of others stay in a network.
    tests: [tests/unit/vm/libvirt_xml/test_network.py]
  tasks/vm/deploy_uplinks.py:
    danger: Loads packet filters and enables proxy ARP, which can cut off the host and its neighbours.
    tests: [tests/unit/vm/test_uplinks_guards.py, tests/unit/vm/test_uplinks_release.py]
    survivors:
      "deploy_uplinks: no argument: serial=1":
        The task 'links' interrupts its host, so the engine also takes one network node at a time.
  tasks/vm/migrate.py:
    danger: Shuts down a VM, and deletes it on its old hypervisor.
    tests: [tests/unit/vm/test_migrate_guards.py]
    survivors:
      "_stop_old_vm: no call: files.require_all()": The survey has one host. Without its answer the next line fails, before any change.
      "_copy_vm: no filter: host not in sources":
        Both tasks do nothing on a hypervisor that is not the declared one.
      "_delete_old_vm: no reason: new_vm is None":
        Without the VM the other reason raises an error, before any change.
  tasks/vm/migration/offline_copy.py:
    danger: Writes, rebases and deletes copies of disks, and starts a VM that another hypervisor has too.
    tests: [tests/unit/vm/test_migrate_guards.py]
  tasks/vm/migration/live.py:
    danger: Moves a running VM without libvirt's own check of the storage.
    tests: [tests/unit/vm/test_migrate_guards.py]
    survivors:
      "move_running_vm: no call: files.require_all()": The survey has one host. Without its answer the next line fails, before any change.
  tasks/vm/migration/tls.py:
    danger: Writes and deletes the certificates of QEMU.
    tests: [tests/unit/vm/test_migrate_guards.py]
  tasks/vm/migration/location.py:
    danger: Decides which of two VMs is the old one.
    tests: [tests/unit/vm/test_migrate_guards.py]
  tasks/vm/migration/manifest.py:
    danger: Decides whether the disks of a VM may be copied, and computes the checksums that prove a copy.
    tests: [tests/unit/vm/test_migrate_guards.py]
  tasks/vm/migration/preflight.py:
    danger: Has the refusals that come before a VM is shut down.
    tests: [tests/unit/vm/test_migrate_guards.py]
  tasks/vm/disks/boot_loader.py:
    danger: Changes what a VM starts from.
    tests: [tests/unit/vm/test_boot_loader.py]
harmless:
  tasks/vm/hypervisor/install.py: Only installs packages, and restarts libvirt, which does not stop its VMs.
