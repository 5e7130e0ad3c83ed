# Commands of the pages that tests/unit/test_docs.py cannot find in a test by itself. Each entry is the beginning of a line.

# These tests run the command with their own names, addresses and paths.
run_by:
  tests/integration/stories/test_demo.py::test_the_demo: [./scripts/demo]
  tests/integration/test_ceph_deploy.py::test_one_host: [nornir-stack run ceph.deploy, nornir-stack run ceph.pool, nornir-stack check ceph.status]
  tests/integration/test_ceph_deploy.py::test_the_advised_command_ends_a_freeze: [nornir-stack run ceph.unfreeze]
  tests/integration/test_ceph_replace.py::test_a_broken_disk: [nornir-stack run ceph.replace_disk]
  tests/integration/test_ceph_replace.py::test_the_first_host_is_installed_again: [nornir-stack run ceph.replace_host]
  tests/integration/test_ceph_replace.py::test_a_rolling_restart: [nornir-stack run ceph.rolling_restart]
  tests/integration/test_cli_schedule.py::test_timers_run_the_jobs: [sudo nornir-stack schedule install]
  tests/integration/test_tutorial.py::test_commands_of_the_other_pages:
    - nornir-stack exec 'ip route replace default via
    - nornir-stack lab up -i
    - ip address; ip route
    - 0 3 * * * root cd /srv/cloud && /opt/nornir-stack/bin/nornir-stack check galera.deploy --quiet
    - "*/5 * * * * root cd /srv/cloud && /opt/nornir-stack/bin/nornir-stack run galera.status --quiet"
    - ls /var/backups/site/
    - tar -tzf
    - tar -xzf
  tests/unit/cli/test_from_ansible.py::test_hosts_have_the_values_that_ansible_uses: [nornir-stack init cloud --from-ansible]
  tests/integration/test_cli_init.py::test_a_hypervisor_stays_as_it_is: [nornir-stack init cloud --from-libvirt]
  tests/integration/test_galera_adopt.py::test_an_inventory_of_the_running_cluster: [nornir-stack init cloud --from-galera]
  tests/integration/test_openstack_deploy.py::test_an_inventory_of_the_running_cloud: [nornir-stack init cloud --from-openstack]
  tests/unit/cli/test_init_cloud.py::test_an_inventory_without_a_terminal: [nornir-stack init my-cloud --cloud, cd my-cloud]
  tests/unit/cli/test_init_cloud.py::test_the_commands_for_a_rented_server: [nornir-stack init my-cloud --cloud --address]
  tests/integration/test_apply_with_rollback.py::test_the_controller_killed_before_it_confirmed: [cat /var/lib/nornir-stack/rolled-back/log]
  tests/integration/test_cluster_etcd.py::test_the_commands_of_the_page:
    - nornir-stack check myetcd:etcd.form
    - nornir-stack run myetcd:etcd.form
    - nornir-stack run myetcd:restart
    - nornir-stack run maintenance.patch clusters=myetcd:etcd
  tests/integration/test_site_deploy_cloud_notebook.py::test_a_spare_nic_joins_the_network_data:
    [hook=/etc/libvirt/hooks, install -D -m 755, '[ "$1 $2" != "data started" ]', $hook data started]
  tests/integration/test_galera_backup.py::test_a_dropped_table:
    [TZ=UTC mariadb-binlog, "awk '/^#[0-9]/", ssh root@db1 mariadb-admin create, ssh root@spare mariadb-dump]
  tests/dask_cluster.py::DaskCluster: [openssl req -x509 -newkey ed25519, options="--protocol tls, dask scheduler, dask worker]
  # These tasks are a step of the chain in the test.
  tests/integration/test_horizon_tune.py::tune: [nornir-stack run horizon.check_login]
  tests/integration/test_vm_create_on_lvm.py::volume_groups: [nornir-stack run storage.volume_group]

# No test runs these commands. The key is the reason.
not_run:
  They have a name that the reader replaces, or only set variables:
    - git clone REPOSITORY
    - scp root@CONTROLLER:/etc/nornir-stack/https/ca.pem
    - export OS_CACERT=
    - PATH=/opt/nornir-stack/bin:$PATH
  They start tests or benchmarks:
    - ./scripts/test
    - scripts/proofs
    - scripts/benchmark
    - python -m benchmarks.fleet
    - python -m benchmarks.scale
    - python -m benchmarks.start
    - sudo .venv/bin/python -m benchmarks.round_trips
    - sudo .venv/bin/python -m benchmarks.cloud
    - sudo .venv/bin/python -m benchmarks.life
    - python -m benchmarks.far_site
  They differ from tested commands only in the Python packages that they install:
    - ./scripts/install dask
  It needs a kernel with SELinux: [restorecon]
