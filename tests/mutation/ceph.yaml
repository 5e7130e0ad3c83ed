dangerous:
  tasks/ceph/deploy.py:
    danger: Decides in which order disks are taken and data are copied.
    tests: [tests/unit/ceph/test_deploy.py, tests/unit/ceph/test_status.py]
  tasks/ceph/replace.py:
    danger: Removes OSDs and monitors, and deletes the file of an OSD.
    tests: [tests/unit/ceph/test_replace.py]
  tasks/ceph/osds/erase.py:
    danger: Overwrites the disk of a removed OSD.
    tests: [tests/unit/ceph/test_replace.py]
  tasks/ceph/cluster/members.py:
    danger: Decides whether the other OSDs have all data.
    tests: [tests/unit/ceph/test_replace.py]
  tasks/ceph/rolling_restart.py:
    danger: Stops monitors and OSDs.
    tests: [tests/unit/ceph/test_replace.py]
  tasks/ceph/unfreeze.py:
    danger: Uses up the reserve, without which a full Ceph cannot recover.
    tests: [tests/unit/ceph/test_status.py]
  tasks/ceph/cluster/monitors.py:
    danger: Bootstraps a cluster.
    tests: [tests/unit/ceph/test_deploy.py, tests/unit/ceph/test_keys.py]
  tasks/ceph/cluster/keys.py:
    danger: Restarts the monitors with another key, and locks out the old client.admin.
    tests: [tests/unit/ceph/test_keys.py, tests/unit/openstack/test_secret.py]
  tasks/ceph/users/service_users.py:
    danger: Chooses and deletes users, whose clients then lose their disks.
    tests: [tests/unit/openstack/test_old_ceph_users.py]
  tasks/ceph/osds/choose_disks.py:
    danger: Decides which disks are wiped.
    tests: [tests/unit/ceph/test_deploy.py]
  tasks/ceph/osds/create.py:
    danger: Wipes disks, and stops an OSD.
    tests: [tests/unit/ceph/test_deploy.py]
  tasks/ceph/pools.py:
    danger: Raises the number of copies, which blocks writes if too few exist.
    tests: [tests/unit/ceph/test_deploy.py]
  tasks/ceph/cluster/options.py:
    danger: Lowers the limit at which Ceph stops all writes.
    tests: [tests/unit/ceph/test_deploy.py, tests/unit/ceph/test_status.py, tests/unit/ceph/test_replace.py]
  tasks/ceph/users/clients.py:
    danger: Overwrites the cluster in ceph.conf, and the keys of users.
    tests: [tests/unit/ceph/test_deploy.py]
