"""The door of `vm`: other domains import from here, and from no other module of it.

Other domains use these to deploy the VMs of a cloud, to wait for new hosts, and to find and stop the guests of a machine.
"""

lazy from nornir_stack.tasks.vm.disks.boot_loader import replace_fixed_kernels
lazy from nornir_stack.tasks.vm.disks.planned_files import PlannedFile, plan_disk_files
lazy from nornir_stack.tasks.vm.guest.addresses import address_for_clients
lazy from nornir_stack.tasks.vm.guest.declared_disks import reserved_memory
lazy from nornir_stack.tasks.vm.guest.ssh_check import ssh_check
lazy from nornir_stack.tasks.vm.hypervisor.cloud_machines import PORT_SECONDS as BRIDGE_PORT_SECONDS, deploy_machines
lazy from nornir_stack.tasks.vm.hypervisor.stop_for_reboot import active_vms, shut_down_vms, start_vms
lazy from nornir_stack.tasks.vm.hypervisor.hardware import check_hardware
lazy from nornir_stack.tasks.vm.hypervisor.network_check import check_networks
lazy from nornir_stack.tasks.vm.hypervisor.virsh import ASK_LIBVIRT
lazy from nornir_stack.tasks.vm.lifecycle import start_anew
lazy from nornir_stack.tasks.vm.settings import HYPERVISORS, HypervisorSettings, VMS, VmSettings, machine_of
lazy from nornir_stack.tasks.vm.uplinks.common_networks import tied_network_blockers
