dangerous:
  tasks/system/people/authorized_keys.py:
    danger: Removes SSH keys.
    tests: [tests/unit/system/test_files_guards.py, tests/unit/system/test_people.py]
  tasks/system/people/users.py:
    danger: Locks and removes users, and deletes their homes.
    tests: [tests/unit/system/test_people.py]
  tasks/system/people/groups.py:
    danger: Removes groups.
    tests: [tests/unit/system/test_people.py]
  tasks/system/people/sudoers.py:
    danger: Replaces and removes rules of sudo.
    tests: [tests/unit/system/test_people.py]
  tasks/system/systemd/unit_files.py:
    danger: Replaces and removes units, and stops and restarts them.
    tests: [tests/unit/system/test_units.py]
  tasks/system/jobs/timers.py:
    danger: Replaces and removes timers and their services.
    tests: [tests/unit/system/test_units.py]
  tasks/system/jobs/cron.py:
    danger: Replaces and removes files of cron.
    tests: [tests/unit/system/test_units.py]
  tasks/system/roll_out.py:
    danger: Changes the version of a package, and restarts its service.
    tests: [tests/unit/system/test_roll_out.py]
  tasks/system/reboot.py:
    danger: Reboots a host.
    tests: [tests/unit/system/test_units.py]
  tasks/system/disks/data_disk.py:
    danger: Wipes, partitions and formats a disk.
    tests: [tests/unit/system/test_data_disk_guards.py, tests/unit/system/test_data_disk.py]
  tasks/system/disks/data_disk_plan.py:
    danger: Decides whether a disk is wiped or formatted.
    tests:
      - tests/unit/system/test_data_disk_guards.py
      - tests/unit/system/test_data_disk.py
      - tests/unit/storage/test_lvm_guards.py
  tasks/system/disks/read_disk.py:
    danger: Decides whether a disk is in use, or has the operating system.
    tests:
      - tests/unit/system/test_data_disk_guards.py
      - tests/unit/system/test_data_disk.py
      - tests/unit/storage/test_lvm_guards.py
  tasks/system/disks/fstab.py:
    danger: Replaces lines of /etc/fstab.
    tests: [tests/unit/system/test_fstab.py]
  tasks/system/disks/keep_mounts.py:
    danger: Restores /etc/fstab, unmounts a disk, and switches swap off.
    tests: [tests/unit/system/test_keep_mounts.py, tests/unit/system/test_data_disk_guards.py, tests/unit/system/test_swap_guards.py]
  tasks/system/firewalls/open_ports.py:
    danger: Deletes rules, overwrites the files of the firewall, and reloads firewalld.
    tests: [tests/unit/system/test_firewall_guards.py]
  tasks/system/systemd/restart_if_stale.py:
    danger: Restarts a service.
    tests: [tests/unit/openstack/config/test_apply_guards.py, tests/unit/system/test_restart_if_stale.py]
  tasks/system/hostnames.py:
    danger: Replaces the name of a host, and lines of /etc/hosts.
    tests: [tests/unit/system/test_files_guards.py, tests/unit/system/test_hostnames.py]
  tasks/keys/known_hosts.py:
    danger: Decides which host keys this machine trusts.
    tests: [tests/unit/system/test_files_guards.py, tests/unit/keys/test_known_hosts.py]
  tasks/system/software/packages.py:
    danger: Removes packages, and releases held ones.
    tests: [tests/unit/system/test_packages_guards.py, tests/unit/system/test_packages.py, tests/unit/system/test_units.py]
  tasks/system/software/transaction.py:
    danger: Decides whether a transaction removes or upgrades too much.
    tests: [tests/unit/system/test_packages_guards.py]
  tasks/system/software/pinned_versions.py:
    danger: Upgrades and downgrades packages.
    tests: [tests/unit/system/test_pinned_versions.py]
  tasks/system/software/repositories.py:
    danger: Overwrites and deletes repositories, keys and pins.
    tests: [tests/unit/system/test_files_guards.py, tests/unit/system/test_repositories.py]
  tasks/system/selinux.py:
    danger: Can make SELinux block running services, and relabels whole directories.
    tests: [tests/unit/system/test_selinux.py]
  tasks/system/systemd/services.py:
    danger: Stops and restarts services.
    tests:
      - tests/unit/system/test_services_guards.py
      - tests/unit/system/test_services.py
      - tests/unit/system/test_uptime.py
      - tests/unit/execution/test_peers.py
  tasks/system/disks/swap.py:
    danger: Overwrites a file, and switches swap off.
    tests: [tests/unit/system/test_swap_guards.py, tests/unit/system/test_swap.py]
  tasks/system/sysctl.py:
    danger: Changes kernel settings, including those of the network.
    tests: [tests/unit/system/test_files_guards.py, tests/unit/system/test_sysctl.py]
  tasks/storage/backups/between_hosts.py:
    danger: Unpacks a stream over a directory, and reports whether it is complete.
    tests: [tests/unit/system/test_transfer.py]
  tasks/storage/backups/transient_unit.py:
    danger: Kills the earlier run of a unit, and deletes its directory.
    tests: [tests/unit/system/test_transfer.py]
  tasks/keys/certificate_authority.py:
    danger: Replaces the certificates with which members and clients connect.
    tests:
      - tests/unit/keys/test_authority.py
      - tests/unit/galera/test_certificates.py
      - tests/unit/openstack/proxies/test_https.py
  tasks/system/files/line_and_block.py:
    danger: Replaces and removes lines of any file.
    tests: [tests/unit/file_tasks/test_text_files.py]
harmless:
  tasks/system/clock.py: Only installs chrony, and adds time servers to it.
  tasks/openstack/status/broken_units.py: Only lets frozen services continue.
  tasks/system/people/former_users.py: Only adds a line to its own record, and gives the home of a removed user to root.
  tasks/keys/secret_time.py: Only stores a time. The modules that choose and compare it are listed.
  tasks/keys/derived_ssh_keys.py: Only writes a key that is derived from a secret.
  tasks/system/software/package_file.py: Only passes a transaction to the code of `system.packages`, which has the guards.
  tasks/system/metrics/textfile.py: Only writes its own file of metrics.
  tasks/system/software/automatic_updates.py: Only writes its own files, and adds names to the excludes of dnf.
  tasks/system/files/templates.py: Only passes a text to `node.write_file`, which has the guards.
  tasks/system/systemd/require_mount.py: Only writes its own drop-in, and reloads systemd. A running service continues.
