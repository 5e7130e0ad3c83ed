dangerous:
  tasks/networking/deploy.py:
    danger: Orders the network changes of all hosts.
    tests: [tests/unit/networking/test_links.py]
  tasks/networking/links.py:
    danger: Replaces the network files of a host, and deletes devices, routes and rules.
    tests: [tests/unit/networking/test_links.py]
  tasks/networking/planning/management_path.py:
    danger: Decides whether a change would lose the management address.
    tests: [tests/unit/networking/test_links.py, tests/unit/networking/test_management_path.py]
  tasks/networking/planning/drift.py:
    danger: Decides whether a change would lose a virtual IP or a device, and whether it is confirmed.
    tests: [tests/unit/networking/test_drift.py, tests/unit/networking/test_links.py]
  tasks/networking/backends/choose_backend.py:
    danger: Chooses the network manager whose files are replaced.
    tests: [tests/unit/networking/test_backends.py, tests/unit/networking/test_observe.py, tests/unit/networking/test_links.py]
  tasks/networking/backends/netplan.py:
    danger: Removes links from netplan's files of others.
    tests: [tests/unit/networking/test_links.py]
  tasks/networking/uplink_settings.py:
    danger: Moves the addresses of a NIC to a bridge.
    tests: [tests/unit/networking/test_uplinks.py]
  tasks/networking/router/uplink_routes.py:
    danger: Decides which routes of the upstream router are stale.
    tests: [tests/unit/networking/test_uplinks.py]
  tasks/networking/devices/ovs_ports.py:
    danger: Deletes ports and bridges of Open vSwitch.
    tests: [tests/unit/networking/test_devices.py]
  tasks/networking/devices/ovs_bridge.py:
    danger: Moves NICs into a bridge, without a rollback.
    tests: [tests/unit/networking/test_ovs_bridge_guards.py, tests/unit/networking/test_ovs_bridge.py]
  tasks/networking/services.py:
    danger: Stops network managers and firewalld.
    tests: [tests/unit/networking/test_services.py]
  tasks/networking/router/command_line.py:
    danger: Deletes routes of the upstream router, and overwrites its saved configuration.
    tests: [tests/unit/networking/test_static_routes.py]
  tasks/networking/router/frr_host.py:
    danger: Deletes routes of FRR, and overwrites its saved configuration.
    tests: [tests/unit/networking/test_static_routes.py]
