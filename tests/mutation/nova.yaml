dangerous:
  tasks/openstack/nova/nodes/migration_access.py:
    danger: Opens a port for logins of the user nova, and restarts its sshd.
    tests: [tests/unit/openstack/nova/test_compute_node.py]
  tasks/openstack/nova/manage_nodes.py:
    danger: Builds the chains that drain, evacuate and remove compute nodes.
    tests: [tests/unit/openstack/nova/test_nodes_guards.py, tests/unit/openstack/test_systems.py]
  tasks/openstack/nova/nodes/node_uuid.py:
    danger: Lets a new installation start the instances of an old one.
    tests: [tests/unit/openstack/nova/test_nodes_guards.py, tests/unit/site/test_replace_machine.py]
  tasks/openstack/nova/nodes/drain_evacuate_blockers.py:
    danger: Decides whether a compute node may be drained, evacuated or removed.
    tests: [tests/unit/openstack/nova/test_nodes_guards.py]
  tasks/openstack/nova/nodes/node_status.py:
    danger: Reads the instances, migrations and allocations that block an evacuation or a removal.
    tests: [tests/unit/openstack/nova/test_nodes_guards.py, tests/unit/openstack/test_nova_octavia_over_http.py]
  tasks/openstack/nova/nodes/move_instances.py:
    danger: Rebuilds instances without their local disks, and confirms migrations, which deletes the old disks.
    tests: [tests/unit/openstack/nova/test_nodes_guards.py]
  tasks/openstack/nova/nodes/deregister.py:
    danger: Stops the services of a compute node, and deletes its records and allocations.
    tests: [tests/unit/openstack/nova/test_nodes_guards.py]
  tasks/openstack/nova/nodes/node_accounts.py:
    danger: Revokes the accounts of a compute node.
    tests: [tests/unit/openstack/nova/test_node_accounts.py, tests/unit/openstack/test_deploy.py]
  tasks/openstack/nova/capacity.py:
    danger: Decides whether a compute node may be interrupted.
    tests: [tests/unit/openstack/nova/test_compute_node.py]
  tasks/openstack/nova/nodes/compute_node.py:
    danger: Restarts nova-compute, takes access to folders away from it, and bypasses its check for unknown instances.
    tests: [tests/unit/openstack/nova/test_compute_node.py, tests/unit/openstack/test_systems.py]
  tasks/openstack/nova/nodes/reserved_memory.py:
    danger: Decides how much memory Nova may give to instances.
    tests: [tests/unit/openstack/nova/test_compute_node.py]
  tasks/openstack/nova/nodes/guest_volumes.py:
    danger: Hides disks from LVM and from the rules of udev.
    tests: [tests/unit/openstack/nova/test_compute_node.py]
  tasks/openstack/nova/spice_consoles.py:
    danger: Restarts the services of Nova, and stops the VNC proxy.
    tests: [tests/unit/openstack/nova/test_deploy_console.py]
  tasks/openstack/nova/undeclared_instances.py:
    danger: Deletes instances with their local disks and floating IPs.
    tests: [tests/unit/openstack/nova/test_delete_instances.py]
  tasks/openstack/nova/instances/declared.py:
    danger: Lists the instances that must not be deleted.
    tests:
      - tests/unit/openstack/nova/test_deploy_instances.py
      - tests/unit/openstack/nova/test_delete_instances.py
  tasks/openstack/nova/create_instances.py:
    danger: Starts instances, attaches volumes, and replaces keys in known_hosts.
    tests: [tests/unit/openstack/nova/test_deploy_instances.py]
  tasks/openstack/nova/instances/instance_plan.py:
    danger: Refuses volumes and addresses that belong to other instances.
    tests: [tests/unit/openstack/nova/test_deploy_instances.py]
  tasks/openstack/nova/instances/instance_api.py:
    danger: Moves floating IPs, attaches volumes, and decides whether a boot volume outlives its instance.
    tests: [tests/unit/openstack/nova/test_deploy_instances.py]
  tasks/openstack/nova/instances/virtual_ip.py:
    danger: Replaces the list of addresses that a port may use.
    tests: [tests/unit/openstack/nova/test_deploy_instances.py]
  tasks/openstack/nova/instances/images_flavors_keypairs.py:
    danger: Overwrites the properties of images, and the files of downloads.
    tests: [tests/unit/openstack/nova/test_images_flavors_keypairs.py]
    survivors:
      "_download: no call: node.gate.check(f'download {url}')": >-
        It only lets Ctrl-C end a long download sooner. Without it, the download completes and gives the same file.
  tasks/openstack/api/lookups.py:
    danger: Chooses the object that a task changes, among several of one name.
    tests:
      - tests/unit/openstack/nova/test_deploy_instances.py
      - tests/unit/openstack/neutron/test_deploy_projects.py
