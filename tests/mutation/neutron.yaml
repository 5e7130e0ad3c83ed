dangerous:
  tasks/openstack/neutron/compute_bridges.py:
    danger: Moves NICs into bridges, and adds a port to a bridge of the host.
    tests: [tests/unit/openstack/neutron/test_compute_bridges.py]
  tasks/openstack/neutron/delete_network.py:
    danger: Deletes networks, subnets, floating IPs and routers.
    tests: [tests/unit/openstack/neutron/test_delete_network_guards.py]
  tasks/openstack/neutron/deploy.py:
    danger: Builds the chain that restarts Neutron's server and agents.
    tests:
      - tests/unit/openstack/neutron/test_deploy_networks.py
      - tests/unit/openstack/neutron/test_deploy_projects.py
  tasks/openstack/neutron/ml2_config.py:
    danger: Overwrites the physical networks that Neutron allows, and restarts its server.
    tests: [tests/unit/openstack/neutron/test_deploy_networks.py]
  tasks/openstack/neutron/provider_networks.py:
    danger: Moves NICs into bridges, restarts the L3 agent, and overwrites the gateway of a subnet.
    tests: [tests/unit/openstack/neutron/test_deploy_networks.py]
  tasks/openstack/neutron/bridge_mappings.py:
    danger: Overwrites the bridge mappings, and restarts the Open vSwitch agent.
    tests:
      - tests/unit/openstack/neutron/test_deploy_networks.py
      - tests/unit/openstack/neutron/test_network_node.py
  tasks/openstack/neutron/projects_and_quotas.py:
    danger: Overwrites gateways, name servers and quotas, and opens ports.
    tests: [tests/unit/openstack/neutron/test_deploy_projects.py]
  tasks/openstack/neutron/agents.py:
    danger: Restarts Neutron's agents, and removes a bridge mapping.
    tests: [tests/unit/openstack/neutron/test_network_node.py, tests/unit/openstack/test_systems.py]
  tasks/openstack/existing/network_driver.py:
    danger: Refuses a change of the network driver, which would disconnect all instances.
    tests: [tests/unit/openstack/neutron/test_network_node.py, tests/unit/openstack/test_refused_clouds.py]
  tasks/openstack/neutron/ovn.py:
    danger: Connects Open vSwitch to another controller, and replaces its certificate.
    tests: [tests/unit/openstack/neutron/test_network_node.py]
