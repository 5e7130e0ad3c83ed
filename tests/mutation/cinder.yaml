dangerous:
  tasks/openstack/cinder/volume_node.py:
    danger: Restarts tgt, which interrupts the attached volumes.
    tests: [tests/unit/openstack/cinder/test_volume_node_guards.py, tests/unit/openstack/test_systems.py]
  tasks/openstack/cinder/iscsi_initiator.py:
    danger: Overwrites the name by which the targets of attached volumes know a host.
    tests:
      - tests/unit/openstack/cinder/test_volume_node_guards.py
      - tests/unit/openstack/test_deploy.py
