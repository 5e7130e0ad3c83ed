fact: the error for a group without a similar one says how to declare it
hosts: |
  db1: {hostname: 10.77.0.11, groups: [db]}
  db2: {hostname: 10.77.0.12, groups: [db]}
  db3: {hostname: 10.77.0.13, groups: [db, berlin]}
  lb1: {hostname: 10.77.0.21, groups: [loadbalancer]}
problems:
  - "hosts.yaml:3: db3: unknown group 'berlin'. Add 'berlin: {}' to groups.yaml."
