# Patching, power cuts, purges, archives and logs.
dangerous:
  tasks/maintenance/patch.py:
    danger: Takes members and load balancers out of service, and reboots hosts.
    tests:
      - tests/unit/maintenance/test_in_turn.py
      - tests/unit/maintenance/test_patch_guards.py
      - tests/unit/maintenance/test_patch.py
      - tests/unit/maintenance/test_outage.py
      - tests/unit/chains/test_cluster.py
  tasks/maintenance/patching/order_and_blockers.py:
    danger: Decides which hosts are patched, and in which order.
    tests:
      - tests/unit/maintenance/test_old_code.py
      - tests/unit/maintenance/test_patch_guards.py
      - tests/unit/maintenance/test_patch.py
      - tests/unit/maintenance/test_outage.py
  tasks/maintenance/patching/steps.py:
    danger: Takes members and load balancers out of service.
    tests:
      - tests/unit/maintenance/test_patch_guards.py
      - tests/unit/maintenance/test_patch.py
      - tests/unit/chains/test_cluster.py
  tasks/galera/steps/maintenance_hooks.py:
    danger: Drains, stops and restarts a member for its upgrade.
    tests:
      - tests/unit/maintenance/test_patch_guards.py
      - tests/unit/maintenance/test_patch.py
      - tests/unit/maintenance/test_in_turn.py
      - tests/unit/maintenance/test_check_health.py
  tasks/loadbalancer/maintenance_hooks.py:
    danger: Stops keepalived for an upgrade.
    tests:
      - tests/unit/maintenance/test_patch_guards.py
      - tests/unit/maintenance/test_patch.py
  tasks/openstack/upkeep/maintenance_hooks.py:
    danger: Decides whether a host of a cloud reboots without a question.
    tests:
      - tests/unit/maintenance/test_outage.py
      - tests/unit/maintenance/test_in_turn.py
  tasks/maintenance/outage/compute_nodes.py:
    danger: Reboots compute nodes.
    tests:
      - tests/unit/maintenance/test_patch_guards.py
      - tests/unit/maintenance/test_outage.py
      - tests/unit/maintenance/test_in_turn.py
  tasks/maintenance/stop_machine.py:
    danger: Takes a machine out of its clusters, and switches it off.
    tests:
      - tests/unit/maintenance/test_in_turn.py
  tasks/maintenance/resume.py:
    danger: Starts a cloud after a reboot, and deletes the note of what was stopped.
    tests:
      - tests/unit/maintenance/test_in_turn.py
      - tests/unit/maintenance/test_outage.py
  tasks/maintenance/outage/reboot_with_downtime.py:
    danger: Stops a whole machine, and reboots it.
    tests:
      - tests/unit/maintenance/test_in_turn.py
      - tests/unit/maintenance/test_outage.py
  tasks/maintenance/outage/reboot_in_turn.py:
    danger: Takes a machine out of its clusters, and reboots it.
    tests:
      - tests/unit/maintenance/test_in_turn.py
  tasks/maintenance/outage/steps.py:
    danger: Shuts down the VMs of a machine, and reboots it.
    tests:
      - tests/unit/maintenance/test_outage.py
      - tests/unit/maintenance/test_in_turn.py
  tasks/maintenance/outage/reboot_blockers.py:
    danger: Decides whether a machine may reboot.
    tests:
      - tests/unit/maintenance/test_in_turn.py
      - tests/unit/maintenance/test_outage.py
  tasks/maintenance/outage/resume_note.py:
    danger: Remembers what was stopped, and installs a unit that runs at boot.
    tests:
      - tests/unit/maintenance/test_outage.py
  tasks/openstack/upkeep/stop_and_start_instances.py:
    danger: Stops instances.
    tests:
      - tests/unit/maintenance/test_in_turn.py
      - tests/unit/maintenance/test_patch_guards.py
      - tests/unit/maintenance/test_outage.py
      - tests/unit/site/test_replace_machine.py
  tasks/vm/hypervisor/stop_for_reboot.py:
    danger: Shuts down VMs.
    tests:
      - tests/unit/maintenance/test_outage.py
  tasks/ceph/cluster/noout.py:
    danger: Keeps Ceph from replacing a lost OSD.
    tests:
      - tests/unit/maintenance/test_outage.py
  tasks/maintenance/patching/upgrade_host.py:
    danger: Upgrades packages, and reboots a host.
    tests:
      - tests/unit/maintenance/test_restarts.py
      - tests/unit/vm/test_boot_loader.py
      - tests/unit/maintenance/test_outage.py
      - tests/unit/maintenance/test_patch_guards.py
  tasks/maintenance/patching/pending_updates.py:
    danger: Reads the role and the state that decide how a host is patched.
    tests:
      - tests/unit/maintenance/test_old_code.py
      - tests/unit/maintenance/test_restarts.py
      - tests/unit/maintenance/test_outage.py
      - tests/unit/maintenance/test_patch_guards.py
  tasks/maintenance/power.py:
    danger: Stops all services, and switches hosts off.
    tests:
      - tests/unit/maintenance/test_power_guards.py
      - tests/unit/maintenance/test_power.py
      - tests/unit/maintenance/test_outage.py
      - tests/unit/maintenance/test_stopped_instances.py
  tasks/maintenance/stopped_instances.py:
    danger: Stops instances, and remembers them.
    tests: [tests/unit/maintenance/test_stopped_instances.py]
  tasks/openstack/upkeep/instance_history.py:
    danger: Decides which instances stay off after a shutdown.
    tests: [tests/unit/maintenance/test_stopped_instances.py, tests/unit/openstack/test_nova_octavia_over_http.py]
  tasks/galera/steps/shutdown.py:
    danger: Stops the database cluster.
    tests:
      - tests/unit/maintenance/test_power_guards.py
      - tests/unit/maintenance/test_power.py
      - tests/unit/maintenance/test_outage.py
    survivors:
      "stop_order: never: not members":
        Without members there are no blockers, and the order is empty too.
  tasks/maintenance/service_state.py:
    danger: Lists the services that a shutdown stops, and remembers them.
    tests:
      - tests/unit/maintenance/test_power_guards.py
  tasks/openstack/upkeep/purge.py:
    danger: Deletes rows of the databases of OpenStack.
    tests:
      - tests/unit/maintenance/test_purge_guards.py
  tasks/maintenance/backup.py:
    danger: Plans which archives are deleted.
    tests:
      - tests/unit/maintenance/test_backup_guards.py
      - tests/unit/maintenance/test_backup.py
  tasks/maintenance/archives/pack_and_send.py:
    danger: Deletes old and unfinished archives.
    tests:
      - tests/unit/maintenance/test_backup_guards.py
  tasks/maintenance/archives/list_and_expire.py:
    danger: Chooses the archives that expire.
    tests:
      - tests/unit/maintenance/test_backup_guards.py
  tasks/maintenance/limit_logs.py:
    danger: Restarts journald, and deletes old entries of the journal.
    tests:
      - tests/unit/maintenance/test_limit_logs.py
  tasks/maintenance/rotate_logs.py:
    danger: Empties logs, and deletes old ones.
    tests:
      - tests/unit/maintenance/test_limit_logs.py
  tasks/storage/backups/expiry.py:
    danger: Decides which archives and which backups of Galera expire.
    tests:
      - tests/unit/maintenance/test_backup.py
      - tests/unit/galera/test_backup.py
