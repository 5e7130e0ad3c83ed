# Backups, restores and accounts of Galera, the test page, and monitoring. See __init__.py for the format.
dangerous:
  tasks/galera/backup.py:
    danger: Builds the chain that desyncs a member and deletes expired backups.
    tests:
      - tests/unit/galera/test_backup.py
      - tests/unit/galera/test_backup_guards.py
      - tests/unit/galera/test_percona.py
      - tests/unit/galera/test_second_copy.py
  tasks/galera/backups/backup_plan.py:
    danger: Decides which backups expire, and refuses a backup that would fill a disk or disturb the cluster.
    tests: [tests/unit/galera/test_backup.py, tests/unit/galera/test_backup_guards.py, tests/unit/galera/test_second_copy.py]
  tasks/galera/backups/catalog.py:
    danger: Names the folder in which backups are deleted.
    tests: [tests/unit/galera/test_backup_guards.py]
  tasks/galera/backups/take_backup.py:
    danger: Desyncs a member, and writes a copy of its data.
    tests: [tests/unit/galera/test_backup.py, tests/unit/galera/test_backup_guards.py]
  tasks/galera/backups/verify_and_delete.py:
    danger: Deletes expired, failed and unfinished backups, and marks a backup as complete.
    tests: [tests/unit/galera/test_backup_guards.py, tests/unit/galera/test_backup_scripts.py]
  tasks/galera/backups/second_copy.py:
    danger: Fills the disk of a second member, and marks a copy as complete.
    tests: [tests/unit/galera/test_second_copy.py]
  tasks/galera/backups/bucket.py:
    danger: Deletes and overwrites copies in the bucket.
    tests:
      - tests/unit/galera/test_backup_guards.py
      - tests/unit/galera/test_backup_scripts.py
      - tests/unit/galera/test_restore_guards.py
  tasks/galera/backups/encryption.py:
    danger: Replaces the files of a backup by encrypted ones.
    tests: [tests/unit/galera/test_backup_guards.py, tests/unit/galera/test_backup_scripts.py]
  tasks/galera/backups/binlog_stream.py:
    danger: Stops and restarts the services that copy binary logs.
    tests:
      - tests/unit/galera/test_backup_guards.py
      - tests/unit/galera/test_backup_scripts.py
      - tests/unit/galera/test_restore_guards.py
  tasks/galera/restore.py:
    danger: Builds the chain that stops all members, replaces their data, and bootstraps.
    tests: [tests/unit/galera/test_restore.py, tests/unit/galera/test_restore_guards.py]
    survivors:
      "_prepare_stopped_members: never: not stopped":
        The two stages have no hosts then. The mutant only adds the chain that renews the certificates of the members.
  tasks/galera/backups/cloud_secret.py:
    danger: Decides whether a restore may give a cloud the passwords of an earlier secret.
    tests: [tests/unit/galera/test_restore_guards.py]
  tasks/galera/backups/restore_observe.py:
    danger: Holds the preflight of a restore.
    tests:
      - tests/unit/galera/test_restore_guards.py
      - tests/unit/galera/test_percona.py
  tasks/galera/backups/restore_plan.py:
    danger: Holds the refusals and the confirmation of a restore.
    tests: [tests/unit/galera/test_restore.py, tests/unit/galera/test_restore_guards.py]
  tasks/galera/backups/choose_cluster.py:
    danger: Decides whose data a restore brings.
    tests: [tests/unit/galera/test_choose_cluster.py]
  tasks/galera/backups/choose_backup.py:
    danger: Chooses the backup of a restore, and refuses if a later one may be hidden.
    tests: [tests/unit/galera/test_choose_cluster.py, tests/unit/galera/test_restore.py, tests/unit/galera/test_restore_guards.py]
  tasks/galera/backups/replay_plan.py:
    danger: Decides whether binary logs reach the end of a restore without a gap.
    tests: [tests/unit/galera/test_merge_binlogs.py]
  tasks/galera/backups/replace_data.py:
    danger: Builds the chain that stops all members and replaces their data.
    tests: [tests/unit/galera/test_restore.py, tests/unit/galera/test_restore_guards.py]
  tasks/galera/backups/replay.py:
    danger: Writes the data that replaces that of the cluster.
    tests: [tests/unit/galera/test_restore_guards.py, tests/unit/galera/test_restore_database.py]
  tasks/galera/backups/events.py:
    danger: Enables scheduled events, which may delete rows.
    tests: [tests/unit/galera/test_restore_guards.py]
  tasks/galera/backups/fetch.py:
    danger: Fills and deletes the staging folder.
    tests: [tests/unit/galera/test_restore_guards.py, tests/unit/galera/test_restore_database.py]
  tasks/galera/backups/restore_run.py:
    danger: Replaces the data directory, and deletes the staging folder.
    tests: [tests/unit/galera/test_restore_guards.py, tests/unit/galera/test_backup_scripts.py]
  tasks/galera/backups/private_restore.py:
    danger: Writes a copy of all data next to the data directory, and deletes it.
    tests: [tests/unit/galera/test_restore.py, tests/unit/galera/test_restore_database.py]
  tasks/galera/restore_database.py:
    danger: Writes tables into a database of the cluster, and drops the rest of an interrupted run.
    tests:
      - tests/unit/galera/test_restore.py
      - tests/unit/galera/test_restore_database.py
      - tests/unit/galera/test_percona.py
  tasks/galera/restore_drill.py:
    danger: Builds the chain that fills and deletes the staging folder.
    tests: [tests/unit/galera/test_restore_database.py]
  tasks/galera/remove_accounts.py:
    danger: Drops users and revokes grants.
    tests: [tests/unit/galera/test_account_guards.py]
  tasks/galera/rotate_password.py:
    danger: Replaces the passwords of a user, which can lock out clients.
    tests:
      - tests/unit/galera/test_account_guards.py
      - tests/unit/galera/test_percona.py
  tasks/galera/setup/accounts.py:
    danger: Overwrites passwords and rules for TLS, also the password of root.
    tests: [tests/unit/galera/test_account_guards.py, tests/unit/galera/test_restore_guards.py, tests/unit/galera/test_restored_passwords.py]
  tasks/galera/setup/grants.py:
    danger: Revokes grants that have a wildcard.
    tests: [tests/unit/galera/test_account_guards.py]
  tasks/galera/setup/owned_databases.py:
    danger: Overwrites the passwords of the services' users.
    tests: [tests/unit/openstack/service_setup/test_deploy_steps.py]
  tasks/galera/setup/account_record.py:
    danger: Decides which users are dropped, and which grants are revoked.
    tests: [tests/unit/galera/test_account_guards.py]
  tasks/web/server/apache.py:
    danger: Overwrites a web page, and reloads Apache.
    tests: [tests/unit/web/test_deploy.py]
  tasks/web/server/table.py:
    danger: Inserts a row into a table that may belong to an application.
    tests: [tests/unit/web/test_deploy.py]
  tasks/web/deploy.py:
    danger: Builds the chain that overwrites a web page.
    tests: [tests/unit/web/test_deploy.py]
  tasks/monitoring/exporters.py:
    danger: Overwrites the configuration of exporters and Alertmanager, and restarts them.
    tests: [tests/unit/monitoring/test_deploy.py]
  tasks/monitoring/alertmanager.py:
    danger: Replaces the receivers of alerts.
    tests: [tests/unit/monitoring/test_deploy.py, tests/unit/monitoring/test_alertmanager.py]
  tasks/monitoring/prometheus.py:
    danger: Edits a configuration of Prometheus that others wrote, and reloads it.
    tests: [tests/unit/monitoring/test_deploy.py]
  tasks/monitoring/server/prometheus_config.py:
    danger: Refuses an edit that would lose parts of a configuration of Prometheus.
    tests: [tests/unit/monitoring/test_prometheus_config.py, tests/unit/monitoring/test_login.py]
  tasks/monitoring/server/login.py:
    danger: Replaces the password of Prometheus and Alertmanager.
    tests: [tests/unit/monitoring/test_deploy.py]
  tasks/monitoring/deploy.py:
    danger: Builds the chain that restarts exporters and changes load balancers.
    tests: [tests/unit/monitoring/test_deploy.py, tests/unit/site/test_growth.py]
  tasks/site/deploy_database.py:
    danger: Inserts a stage into the chain of galera.deploy, which bootstraps.
    tests: [tests/unit/site/test_deploy_database.py, tests/unit/site/test_growth.py]
    survivors:
      "deploy_database: no step: run.stage('listeners', [], LOADBALANCER, after=MEMBERS_ANSWER)":
        The stage changes nothing. It reports a listener that does not reach all members, as the last check of web.deploy does.
      "deploy_database: no argument: after=MEMBERS_ANSWER":
        This is the check of the stage 'listeners'. Only the test page follows, and web.deploy checks that all members answer.
      "deploy_database: no step: run.stage('summary', [show_summary], DB | LOADBALANCER | WEB, serial=1)":
        The last stage only reads, for the report.
      "deploy_database: no argument: serial=1":
        This is the stage 'summary', which only reads.
