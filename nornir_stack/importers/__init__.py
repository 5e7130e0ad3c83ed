"""Write an inventory from what exists: an Ansible inventory, a hypervisor, a cluster or a cloud."""
