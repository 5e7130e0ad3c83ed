# The life of a Galera cluster. planning/ has a mutation test of its own: tests/unit/galera/mutation.md.
dangerous:
  tasks/galera/member/start_and_stop.py:
    danger: Bootstraps, promotes, kills, stops and starts servers, and empties the data directory after an interrupted SST.
    tests:
      - tests/unit/galera/test_stalls.py
      - tests/unit/galera/test_member_guards.py
      - tests/unit/galera/test_recover_guards.py
      - tests/unit/galera/test_deploy_guards.py
      - tests/unit/galera/test_member_scripts.py
      - tests/unit/galera/test_given_up.py
  tasks/galera/member/exclusions.py:
    danger: Closes and opens Galera's port for members.
    tests: [tests/unit/galera/test_given_up.py]
  tasks/galera/steps/given_up.py:
    danger: Decides which hosts keep a member out, and drains it.
    tests: [tests/unit/galera/test_given_up.py]
  tasks/galera/member/datadir.py:
    danger: Archives data directories, and renames or edits the state files that decide about an SST or a bootstrap.
    tests:
      - tests/unit/galera/test_member_guards.py
      - tests/unit/galera/test_recover_guards.py
  tasks/galera/member/disk_space.py:
    danger: Refuses an SST or an archive that cannot end.
    tests:
      - tests/unit/galera/test_recover_guards.py
      - tests/unit/galera/test_add_member_guards.py
    survivors:
      "join_blockers: no filter: one.member.in_service":
        Another member that is not in service is a blocker already (health_problems).
      "join_blockers: no filter: host != name (2)":
        The member has answered here, so it is not among the missing ones.
  tasks/galera/member/observe.py:
    danger: Refuses a start with leftovers of a bootstrap, another position, or data in another folder.
    tests:
      - tests/unit/galera/test_member_guards.py
      - tests/unit/galera/test_recover_guards.py
  tasks/galera/member/position.py:
    danger: Replays InnoDB's log, edits the state file, and rolls back XA transactions.
    tests:
      - tests/unit/galera/test_member_guards.py
      - tests/unit/galera/test_recover_guards.py
  tasks/galera/member/server_unit.py:
    danger: Stops and starts servers, and ends an upgrade of the system tables that hangs.
    tests:
      - tests/unit/galera/test_member_guards.py
      - tests/unit/galera/test_recover_guards.py
      - tests/unit/galera/test_rolling_restart_guards.py
      - tests/unit/galera/test_percona.py
  tasks/galera/steps/plan_to_stages.py:
    danger: Orders the bootstrap, the stops and the SSTs of all commands that start members.
    tests:
      - tests/unit/galera/test_recover_guards.py
      - tests/unit/galera/test_deploy_guards.py
      - tests/unit/galera/test_rolling_guards.py
      - tests/unit/galera/test_stalls.py
      - tests/unit/galera/test_given_up.py
      - tests/unit/galera/test_missing_state_file.py
    survivors:
      "_remerge_stages: no filter: member.non_primary and member.wsrep":
        The mutant only adds a wait, which reads.
      "_remerge_stages: never: not apart":
        The mutant only adds a wait, which reads.
      "_build_start_chain: no filter: survey[host].has_data or survey[host].running":
        The plans discard only members with a position or with databases. For another one, the mutant would add a check of its disk.
  tasks/galera/steps/alive_check.py:
    danger: Prevents a bootstrap while another server is alive.
    tests:
      - tests/unit/galera/test_recover_guards.py
    survivors:
      "lost_member_stages: never: not lost":
        Without lost members the stage only reads, and finds no problem.
  tasks/galera/steps/checks.py:
    danger: Has the checks between the steps, and the guard of the role db.
    tests:
      - tests/unit/galera/test_rolling_guards.py
      - tests/unit/galera/test_recover_guards.py
      - tests/unit/galera/test_deploy_guards.py
      - tests/unit/galera/test_unanswered.py
  tasks/galera/deploy.py:
    danger: Bootstraps a cluster, and lets members take an SST.
    tests:
      - tests/unit/galera/test_deploy_guards.py
      - tests/unit/galera/test_rolling_guards.py
      - tests/unit/galera/test_recover_guards.py
      - tests/unit/galera/test_unanswered.py
  tasks/galera/evict.py:
    danger: Stops or kills a member that serves clients.
    tests: [tests/unit/galera/test_stalls.py]
  tasks/galera/recover.py:
    danger: Bootstraps a cluster, and gives up the data of members.
    tests:
      - tests/unit/galera/test_recover_guards.py
      - tests/unit/galera/test_rolling_guards.py
  tasks/galera/steps/drain_and_restart.py:
    danger: Drains and restarts a member.
    tests:
      - tests/unit/galera/test_rolling_restart_guards.py
      - tests/unit/galera/test_rolling_guards.py
      - tests/unit/galera/test_upgrade_guards.py
  tasks/galera/rolling_restart.py:
    danger: Restarts all members.
    tests:
      - tests/unit/galera/test_rolling_restart_guards.py
      - tests/unit/galera/test_rolling_guards.py
  tasks/galera/steps/read_restart_facts.py:
    danger: Reads what forbids a restart.
    tests:
      - tests/unit/galera/test_rolling_restart_guards.py
  tasks/galera/upgrade.py:
    danger: Stops members for an upgrade that cannot be undone.
    tests:
      - tests/unit/galera/test_upgrade_guards.py
      - tests/unit/galera/test_rolling_guards.py
      - tests/unit/galera/test_percona.py
  tasks/galera/steps/read_upgrade_facts.py:
    danger: Reads what forbids an upgrade.
    tests:
      - tests/unit/galera/test_upgrade_guards.py
  tasks/galera/add_member.py:
    danger: Lets a member take an SST, which replaces its data.
    tests:
      - tests/unit/galera/test_add_member_guards.py
      - tests/unit/galera/test_compare_members.py
      - tests/unit/galera/test_rolling_guards.py
      - tests/unit/galera/test_enable_tls_guards.py
  tasks/galera/remove_member.py:
    danger: Stops and disables a member.
    tests:
      - tests/unit/galera/test_remove_member_guards.py
      - tests/unit/galera/test_rolling_guards.py
  tasks/galera/change_address.py:
    danger: Restarts a member with another address, and closes ports for the old one.
    tests:
      - tests/unit/galera/test_change_address_guards.py
      - tests/unit/galera/test_rolling_guards.py
  tasks/galera/replace_ca.py:
    danger: Restarts all members, and makes them refuse the certificates of the old CA.
    tests:
      - tests/unit/galera/test_replace_ca.py
  tasks/galera/enable_tls.py:
    danger: Restarts all members, and makes them refuse unencrypted connections.
    tests:
      - tests/unit/galera/test_enable_tls_guards.py
      - tests/unit/galera/test_rolling_guards.py
      - tests/unit/galera/test_percona.py
  tasks/galera/check_tls.py:
    danger: Refuses a start after which a member could not connect.
    tests:
      - tests/unit/galera/test_enable_tls_guards.py
      - tests/unit/galera/test_rolling_guards.py
      - tests/unit/galera/test_tls_check.py
      - tests/unit/galera/test_unanswered.py
  tasks/galera/arbitrator.py:
    danger: Overwrites the configuration of garbd, and restarts it.
    tests:
      - tests/unit/galera/test_deploy_arbitrator_guards.py
      - tests/unit/galera/test_unanswered.py
  tasks/galera/health_endpoint.py:
    danger: Drains members, and restarts the socket that load balancers check.
    tests:
      - tests/unit/galera/test_deploy_guards.py
      - tests/unit/galera/test_rolling_restart_guards.py
      - tests/unit/galera/test_unanswered.py
  tasks/galera/setup/certificates.py:
    danger: Replaces the certificates with which members connect.
    tests:
      - tests/unit/galera/test_enable_tls_guards.py
      - tests/unit/galera/test_deploy_guards.py
  tasks/galera/setup/cluster_address.py:
    danger: Overwrites the addresses at which a member looks for its cluster.
    tests:
      - tests/unit/galera/test_add_member_guards.py
      - tests/unit/galera/test_remove_member_guards.py
  tasks/galera/setup/install.py:
    danger: Overwrites the configuration of the server.
    tests:
      - tests/unit/galera/test_deploy_guards.py
      - tests/unit/galera/test_release_check.py
      - tests/unit/galera/test_harmful_options.py
  tasks/galera/setup/release_check.py:
    danger: Refuses a release that cannot work, before it is installed.
    tests:
      - tests/unit/galera/test_release_check.py
      - tests/unit/galera/test_deploy_guards.py
  tasks/galera/setup/lost_clients.py:
    danger: Refuses a configuration that locks out clients.
    tests:
      - tests/unit/galera/test_deploy_guards.py
      - tests/unit/galera/test_unanswered.py
      - tests/unit/galera/test_harmful_options.py
  tasks/galera/setup/package_upgrade.py:
    danger: Stops a server and replaces its packages.
    tests:
      - tests/unit/galera/test_rolling_restart_guards.py
      - tests/unit/galera/test_upgrade_guards.py
  tasks/galera/setup/repository.py:
    danger: Installs packages next to a running server, which an upgrade would restart.
    tests:
      - tests/unit/galera/test_upgrade_guards.py
      - tests/unit/galera/test_deploy_guards.py
    survivors:
      "configure_repository: always: node.gate.changes or (forecast and manager.parse_simulation(node.read(":
        It only saves an update of the package lists, which endangers nothing.
  tasks/galera/setup/lone_member.py:
    danger: Makes a server bootstrap at each start.
    tests: [tests/unit/galera/test_lone_member.py]
harmless:
  tasks/galera/comparison/record.py: Only writes its own table.
  tasks/galera/setup/own_tables.py: Only creates the library's own tables.
  tasks/galera/setup/view_check.py: Only writes its own script and its own drop-in.
  tasks/galera/backups/origin.py: Only creates its own table.
  tasks/galera/client_view/heartbeat.py: Only creates its own tables and its own user.
