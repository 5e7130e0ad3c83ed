# OpenStack without Nova, Neutron, Octavia and Cinder, and the chain for a whole site.
dangerous:
  tasks/site/backup.py:
    danger: Decides whether a backup may be taken, and counts as complete.
    tests: [tests/unit/site/test_backup.py]
  tasks/openstack/installation/preflight.py:
    danger: Keeps a deployment from starting an empty cloud on the disks of a lost one, or from stopping halfway.
    tests:
      - tests/unit/site/test_lost_controller.py
      - tests/unit/site/test_growth.py
      - tests/unit/site/test_deploy_cloud_guards.py
      - tests/unit/openstack/test_systems.py
      - tests/unit/openstack/test_refused_clouds.py
  tasks/openstack/installation/steps.py:
    danger: Plans the deployment of the services, their networks and their instances.
    tests: [tests/unit/site/test_deploy_cloud_guards.py, tests/unit/site/test_deploy_cloud.py]
    survivors:
      "prepare_cloud: no filter: image.source":
        The task itself downloads nothing for an image without a source.
  tasks/openstack/backups/backup_blockers.py:
    danger: Decides whether a backup without some hosts has all data.
    tests: [tests/unit/site/test_backup.py, tests/unit/openstack/test_refused_clouds.py]
  tasks/openstack/backups/restore.py:
    danger: Stops nova-compute.
    tests: [tests/unit/site/test_restore.py]
  tasks/openstack/upkeep/replace_compute_node.py:
    danger: Starts the instances of a lost machine on its successor.
    tests: [tests/unit/site/test_replace_machine.py]
  tasks/openstack/upkeep/repair_units.py:
    danger: Starts members of clusters, and restarts a frozen RabbitMQ.
    tests: [tests/unit/site/test_status_services.py]
  tasks/openstack/upkeep/probe_resources.py:
    danger: Deletes containers, volumes and networks by their names.
    tests: [tests/unit/site/test_probe.py]
  tasks/openstack/upkeep/new_secret.py:
    danger: Restarts all services with new passwords, and ends all tokens.
    tests: [tests/unit/openstack/test_secret.py, tests/unit/openstack/test_refused_clouds.py]
  tasks/site/replace_machine.py:
    danger: Gives up what a lost machine had, and starts its instances on another one.
    tests: [tests/unit/site/test_replace_machine.py]
  tasks/openstack/conversion/convert.py:
    danger: Stops the APIs of a cloud, and decides whether it goes back.
    tests: [tests/unit/site/test_convert_cloud.py]
  tasks/openstack/conversion/preflight.py:
    danger: Decides whether a conversion may stop the APIs.
    tests: [tests/unit/site/test_convert_cloud.py]
  tasks/openstack/conversion/steps.py:
    danger: Stops services, bootstraps Galera and OVN, and empties RabbitMQ.
    tests: [tests/unit/site/test_convert_cloud.py]
  tasks/openstack/conversion/way_back.py:
    danger: Replaces the configuration of a cloud with the saved one.
    tests: [tests/unit/site/test_convert_cloud.py]
  tasks/openstack/conversion/checks.py:
    danger: Decides whether a converted cloud works.
    tests: [tests/unit/site/test_convert_cloud.py]
  tasks/openstack/conversion/database.py:
    danger: Changes the endpoints of a cloud.
    tests: [tests/unit/site/test_convert_cloud.py]
  tasks/site/restore.py:
    danger: Replaces the files and the databases of a cloud.
    tests: [tests/unit/site/test_restore.py, tests/unit/site/test_keyless_hosts.py]
  tasks/site/list_backups.py:
    danger: Decides whether a backup can be restored.
    tests: [tests/unit/site/test_backup.py, tests/unit/site/test_restore.py]
  tasks/site/backups/expiry.py:
    danger: Deletes old backups.
    tests: [tests/unit/site/test_backup_seals.py, tests/unit/site/test_backup.py]
  tasks/site/backups/seals.py:
    danger: Decides whether a backup is from the operator.
    tests: [tests/unit/site/test_backup_seals.py]
  tasks/site/backups/detect_copy.py:
    danger: Keeps a copy of the cloud from writing to the store.
    tests: [tests/unit/site/test_backup_seals.py]
  tasks/storage/backups/versions.py:
    danger: Changes the versions of a bucket, and when they expire.
    tests: [tests/unit/site/test_backup.py]
  tasks/site/backups/integrity.py:
    danger: Decides whether a backup is whole.
    tests: [tests/unit/site/test_backup.py, tests/unit/site/test_restore.py]
  tasks/site/backups/catalog.py:
    danger: Chooses the backup to restore, and its snapshots.
    tests: [tests/unit/site/test_backup_seals.py, tests/unit/site/test_backup.py, tests/unit/site/test_restore.py]
  tasks/site/backups/restore_plan.py:
    danger: Decides whether a restore may overwrite a host.
    tests: [tests/unit/site/test_restore.py, tests/unit/site/test_keyless_hosts.py]
  tasks/openstack/backups/plan/agreement.py:
    danger: Chooses the guest that a restored instance follows.
    tests: [tests/unit/openstack/test_restore_agreement.py]
    rules: [plan_agreement, current_guests]
  tasks/openstack/backups/plan/instances.py:
    danger: Decides which instances Nova starts or stops after a restore.
    tests: [tests/unit/openstack/test_restore_agreement.py]
    rules: [plan_instances, _choose_state, plan_missing_guests]
  tasks/openstack/backups/plan/volumes.py:
    danger: Keeps an extension from shrinking a volume.
    tests: [tests/unit/openstack/test_restore_agreement.py]
    rules: [plan_volumes, _follow_transfer, _plan_snapshots]
  tasks/openstack/backups/plan/attachments.py:
    danger: Keeps a second writer off a volume.
    tests: [tests/unit/openstack/test_restore_agreement.py]
    rules: [plan_attachments, _held_volumes, _is_recorded]
  tasks/openstack/backups/plan/ports.py:
    danger: Chooses the network and the address of a guest.
    tests: [tests/unit/openstack/test_restore_agreement.py]
    rules: [plan_ports, _fits]
  tasks/openstack/backups/reconcile.py:
    danger: Changes the restored databases.
    tests: [tests/unit/site/test_restore.py]
  tasks/site/backups/disks.py:
    danger: Removes snapshots, and writes disks.
    tests: [tests/unit/site/test_backup.py, tests/unit/site/test_restore.py]
  tasks/site/backups/keyless.py:
    danger: Decides on which host the files of an untrusted one are unpacked, and deletes its key.
    tests: [tests/unit/site/test_keyless_hosts.py]
  tasks/site/backups/relay.py:
    danger: Writes what another host sends, which could fill the disk or be incomplete.
    tests: [tests/unit/site/test_keyless_hosts.py]
  tasks/site/backups/store_access.py:
    danger: Gives the cloud a login on another host.
    tests: [tests/unit/site/test_backup.py]
  tasks/openstack/neutron/ovn_sync.py:
    danger: Lets Neutron overwrite the databases of OVN.
    tests: [tests/unit/openstack/test_ovn_sync.py]
  tasks/openstack/ceph_access/old_users.py:
    danger: Decides whether instances still need a user of Ceph.
    tests: [tests/unit/openstack/test_old_ceph_users.py]
  tasks/openstack/ceph_access/libvirt_keys.py:
    danger: Takes keys from libvirt, and changes the definitions of instances.
    tests: [tests/unit/openstack/test_old_ceph_users.py, tests/unit/openstack/nova/test_compute_node.py]
  tasks/openstack/ceph_access/move_attachments.py:
    danger: Changes the user with which instances open their volumes.
    tests: [tests/unit/openstack/test_old_ceph_users.py]
  tasks/openstack/rabbitmq/replace_ca.py:
    danger: Replaces the certificates by which the members of RabbitMQ reach each other.
    tests: [tests/unit/openstack/test_rabbitmq_authority.py]
  tasks/site/change_secret.py:
    danger: Replaces the secret from which all keys are derived.
    tests: [tests/unit/openstack/test_secret.py, tests/unit/ceph/test_keys.py]
  tasks/openstack/security/secret_record.py:
    danger: Decides whether a run may change all passwords.
    tests: [tests/unit/openstack/test_secret.py]
  tasks/openstack/firewall/deploy.py:
    danger: Loads packet filters, which can cut off hosts from each other.
    tests: [tests/unit/openstack/test_firewall.py]
  tasks/openstack/security/install_certificates.py:
    danger: Replaces the certificates of QEMU, and adds a CA to the system.
    tests: [tests/unit/openstack/test_install_certificates.py]
  tasks/openstack/renew_certificates.py:
    danger: Replaces certificates and restarts services, without an operator.
    tests: [tests/unit/openstack/test_install_certificates.py]
  tasks/openstack/verification/leftovers.py:
    danger: Deletes projects with their instances, volumes and networks.
    tests: [tests/unit/openstack/test_verify.py]
  tasks/openstack/ceilometer/compact_plan.py:
    danger: Decides when the database of samples may be dropped.
    tests:
      - tests/unit/openstack/ceilometer/test_compact_mongodb.py
  tasks/openstack/ceilometer/compact_steps.py:
    danger: Stops Ceilometer, replaces a dump, and drops and restores the database.
    tests:
      - tests/unit/openstack/ceilometer/test_compact_mongodb.py
  tasks/openstack/ceilometer/mongodb_compact.py:
    danger: Stops Ceilometer on the other controllers.
    tests:
      - tests/unit/openstack/ceilometer/test_compact_mongodb.py
  tasks/openstack/ceilometer/mongodb_prune.py:
    danger: Deletes old samples.
    tests:
      - tests/unit/openstack/ceilometer/test_compact_mongodb.py
  tasks/openstack/ceilometer/retention.py:
    danger: Sets the age at which samples are deleted, and restarts Ceilometer.
    tests:
      - tests/unit/openstack/config/test_apply_guards.py
  tasks/openstack/config/apply.py:
    danger: Overwrites options, and restarts services.
    tests:
      - tests/unit/openstack/config/test_apply_guards.py
      - tests/unit/openstack/config/test_declared.py
  tasks/openstack/config/operator_options.py:
    danger: Decides whose value an option gets.
    tests: [tests/unit/openstack/config/test_declared.py]
  tasks/openstack/config/host_name.py:
    danger: Could rename services, which would lose their instances, ports and volumes.
    tests:
      - tests/unit/openstack/service_setup/test_deploy_steps.py
      - tests/unit/openstack/config/test_host_name.py
  tasks/openstack/keystone/catalog.py:
    danger: Overwrites the URL of an endpoint.
    tests:
      - tests/unit/openstack/keystone/test_check_endpoints.py
  tasks/openstack/keystone/endpoints.py:
    danger: Plans which endpoints are overwritten.
    tests:
      - tests/unit/openstack/keystone/test_check_endpoints.py
      - tests/unit/openstack/swift/test_proxy_guards.py
  tasks/openstack/keystone/endpoint_check.py:
    danger: Chooses and verifies the new URL of an endpoint.
    tests:
      - tests/unit/openstack/keystone/test_check_endpoints.py
      - tests/unit/openstack/keystone/test_endpoint_check.py
  tasks/openstack/keystone/service_address.py:
    danger: Chooses the address in the new URL of an endpoint.
    tests:
      - tests/unit/openstack/keystone/test_check_endpoints.py
      - tests/unit/openstack/keystone/test_endpoint_check.py
  tasks/openstack/keystone/fernet_keys.py:
    danger: Replaces and deletes the keys of tokens.
    tests:
      - tests/unit/openstack/keystone/test_fernet_keys.py
      - tests/unit/openstack/keystone/test_rotate_keys.py
  tasks/openstack/keystone/ldap.py:
    danger: Restarts Keystone.
    tests:
      - tests/unit/openstack/keystone/test_deploy_ldap.py
      - tests/unit/openstack/keystone/test_ldap.py
    survivors:
      "deploy_ldap: no argument: serial=1 (3)":
        Controllers share a group, so they take turns for their restarts anyway.
  tasks/openstack/keystone/try_directory.py:
    danger: Refuses settings that would break a domain, and sends passwords that count towards a lock-out.
    tests:
      - tests/unit/openstack/keystone/test_deploy_ldap.py
  tasks/openstack/keystone/login_form.py:
    danger: Restarts the dashboard.
    tests:
      - tests/unit/openstack/keystone/test_deploy_ldap.py
  tasks/openstack/swift/endpoint.py:
    danger: Plans the restart of the proxies, and overwrites endpoints.
    tests:
      - tests/unit/openstack/swift/test_proxy_guards.py
  tasks/openstack/swift/proxy.py:
    danger: Overwrites the file of a proxy, and restarts the proxy.
    tests:
      - tests/unit/openstack/swift/test_proxy_guards.py
  tasks/openstack/swift/proxy_config.py:
    danger: Refuses files with which a proxy would not work.
    tests:
      - tests/unit/openstack/swift/test_proxy_config.py
  tasks/openstack/swift/s3.py:
    danger: Plans the restart of the proxies.
    tests:
      - tests/unit/openstack/swift/test_proxy_guards.py
  tasks/openstack/swift/s3_repairs.py:
    danger: Deletes old parts, and keeps S3 from deleting or overwriting the parts and versions that an object needs.
    tests:
      - tests/unit/openstack/swift/test_s3_repairs.py
  tasks/openstack/swift/rings.py:
    danger: Creates rings. With a wrong ring, Swift moves objects to wrong devices.
    tests:
      - tests/unit/openstack/test_deploy.py
      - tests/unit/openstack/swift/test_rings.py
      - tests/unit/openstack/swift/test_ring_growth.py
      - tests/unit/site/test_growth.py
    survivors:
      "create_rings: never: not incomplete":
        A stage without hosts sends nothing.
      "create_rings: no filter: SERVERS.keys() - state.rings.keys()":
        The task itself leaves out the rings that a host has.
  tasks/openstack/swift/storage.py:
    danger: Sets the hash values by which Swift finds objects, and restarts its servers.
    tests:
      - tests/unit/openstack/swift/test_storage_node.py
      - tests/unit/openstack/test_systems.py
    survivors:
      "storage_node: no filter: kind not in have": It only changes the wording of the refusal.
  tasks/openstack/horizon/tune.py:
    danger: Replaces the MPM of Apache, and restarts Apache.
    tests:
      - tests/unit/openstack/horizon/test_tune.py
  tasks/openstack/horizon/apache_mpm.py:
    danger: Refuses an MPM with which Apache would not start.
    tests:
      - tests/unit/openstack/horizon/test_tune.py
  tasks/openstack/horizon/deploy.py:
    danger: Removes the default site of Apache, and restarts Apache.
    tests:
      - tests/unit/openstack/service_setup/test_deploy_steps.py
      - tests/unit/openstack/test_systems.py
  tasks/openstack/service_setup/first_start.py:
    danger: Bootstraps Keystone, and creates keys and the authority of Octavia.
    tests:
      - tests/unit/openstack/service_setup/test_deploy_steps.py
  tasks/openstack/proxies/https.py:
    danger: Restarts Apache, and moves public endpoints.
    tests:
      - tests/unit/openstack/service_setup/test_deploy_steps.py
      - tests/unit/openstack/test_deploy.py
  tasks/openstack/service_setup/node_packages.py:
    danger: Installs Nova, also on a host that could belong to another cloud.
    tests:
      - tests/unit/openstack/test_node_packages.py
  tasks/openstack/rabbitmq/user.py:
    danger: Overwrites the password with which all services log in, and deletes the users of compute nodes.
    tests: [tests/unit/openstack/rabbitmq/test_rabbitmq_user.py, tests/unit/openstack/nova/test_node_accounts.py]
  tasks/openstack/keystone/node_users.py:
    danger: Overwrites the passwords of compute nodes, and deletes their users.
    tests: [tests/unit/openstack/nova/test_node_accounts.py]
  tasks/openstack/keystone/register.py:
    danger: Overwrites the passwords of services.
    tests:
      - tests/unit/openstack/service_setup/test_deploy_steps.py
      - tests/unit/openstack/keystone/test_register.py
  tasks/openstack/service_setup/install_service.py:
    danger: Overwrites the options of a service, migrates its databases, and restarts it.
    tests:
      - tests/unit/openstack/service_setup/test_deploy_steps.py
      - tests/unit/openstack/test_systems.py
  tasks/openstack/packstack/deploy.py:
    danger: Plans a run of packstack, which overwrites the configuration of all hosts.
    tests:
      - tests/unit/openstack/packstack/test_deploy.py
  tasks/openstack/packstack/preflight.py:
    danger: Finds the hosts on which packstack would fail halfway.
    tests:
      - tests/unit/openstack/packstack/test_deploy.py
      - tests/unit/openstack/packstack/test_run.py
  tasks/openstack/packstack/run.py:
    danger: Starts packstack.
    tests:
      - tests/unit/openstack/packstack/test_deploy.py
  tasks/openstack/mariadb/databases.py:
    danger: Migrates databases.
    tests:
      - tests/unit/openstack/service_setup/test_deploy_steps.py
      - tests/unit/openstack/test_systems.py
  tasks/openstack/deploy.py:
    danger: Plans the bootstrap of a cloud, and the restart of its services.
    tests:
      - tests/unit/openstack/test_cloud_shape.py
      - tests/unit/openstack/test_deploy.py
      - tests/unit/openstack/test_deploy_redundant.py
  tasks/openstack/existing/shape.py:
    danger: Refuses a change of shape, which would lose networks, images, disks or queues.
    tests:
      - tests/unit/openstack/test_refused_clouds.py
      - tests/unit/openstack/test_cloud_shape.py
      - tests/unit/openstack/test_firewall.py
      - tests/unit/openstack/test_deploy.py
  tasks/openstack/service_setup/inspect_controller.py:
    danger: Refuses names and secrets with which the services would no longer reach each other.
    tests:
      - tests/unit/openstack/test_cloud_shape.py
      - tests/unit/openstack/test_secret.py
      - tests/unit/openstack/test_deploy.py
  tasks/openstack/gnocchi/archive_policies.py:
    danger: Shortens the time for which Gnocchi stores points.
    tests:
      - tests/unit/openstack/test_archive_policy.py
    survivors:
      "archive_policy: no filter: step not in wanted": It only changes the diff in the report.
      "archive_policy: no filter: step not in old": It only changes the diff in the report.
      "archive_policy: no filter: policy.label == label (2)": It only changes the returned value, after the change.
  tasks/openstack/installation/machine_requirements.py:
    danger: Refuses machines that do not suit the inventory.
    tests: [tests/unit/site/test_deploy_cloud_guards.py, tests/unit/site/test_deploy_cloud_machines.py]
  tasks/openstack/hosts/systems.py:
    danger: Refuses hosts on which the packages do not fit.
    tests:
      - tests/unit/openstack/test_deploy.py
      - tests/unit/openstack/test_systems.py
  tasks/site/deploy_cloud.py:
    danger: Plans the bootstrap of VMs, a database cluster and a cloud.
    tests:
      - tests/unit/site/test_growth.py
      - tests/unit/site/test_deploy_cloud_guards.py
      - tests/unit/site/test_deploy_cloud.py
      - tests/unit/openstack/test_systems.py
  tasks/openstack/proxies/haproxy.py:
    danger: Restarts the HAProxy of the services.
    tests: [tests/unit/openstack/test_cloud_shape.py, tests/unit/site/test_growth.py]
  tasks/openstack/proxies/memcached_tls.py:
    danger: Closes the way on which the services of an older cloud reach memcached.
    tests: [tests/unit/openstack/proxies/test_memcached_tls.py]
  tasks/openstack/hosts/restart_in_turn.py:
    danger: Restarts the members of RabbitMQ and OVN, and the copies of other services.
    tests: [tests/unit/openstack/test_turns.py]
  tasks/openstack/rabbitmq/cluster.py:
    danger: Bootstraps and restarts RabbitMQ.
    tests: [tests/unit/openstack/test_cloud_shape.py, tests/unit/openstack/rabbitmq/test_member_names.py]
  tasks/openstack/neutron/ovn_cluster.py:
    danger: Bootstraps and restarts OVN's databases.
    tests: [tests/unit/openstack/test_cloud_shape.py]
harmless:
  tasks/openstack/keystone/member_passwords.py: Only creates users and notes a hash. It replaces no password.
  tasks/openstack/service_setup/standby.py: Only writes a script and a drop-in of its own.
  tasks/site/backups/files.py: Only deletes its own copies, and unpacks files on the hosts that restore.py has chosen.
  tasks/site/backups/host_state.py: Only writes the marker of a restore.
  tasks/site/backups/store.py: Only runs the scripts of other modules.
  tasks/openstack/security/file_permissions.py: Only sets owners and modes with which each service can still read its files.
  tasks/openstack/verification/verify.py: Only creates a flavor and an image, and runs Tempest in its own projects.
  tasks/openstack/ceph/pools.py: Only creates pools, and users with derived keys.
  tasks/openstack/proxies/request_limits.py: Writes two files of HAProxy, and tells it which addresses have no queue.
  tasks/openstack/proxies/access_files.py: Writes two files without secrets on this machine, and keeps the old ones.
  tasks/openstack/horizon/sessions.py: Only installs and starts memcached, and writes its own file of settings.
