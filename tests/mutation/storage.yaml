dangerous:
  tasks/storage/lvm.py:
    danger: Wipes disks, adds them to volume groups, and changes the size of volumes.
    tests: [tests/unit/storage/test_lvm_guards.py]
  tasks/storage/lvm_plan.py:
    danger: Decides which disks are wiped, and which volumes change.
    tests: [tests/unit/storage/test_lvm_guards.py]
  tasks/storage/nfs.py:
    danger: Replaces the exports that clients have mounted.
    tests: [tests/unit/storage/test_nfs_guards.py, tests/unit/storage/test_nfs.py]
