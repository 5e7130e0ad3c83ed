fact: a release of Percona XtraDB Cluster cannot be chosen
hosts: |
  db1: {hostname: 10.77.0.11, groups: [db], data: {galera: {product: percona, sst_method: xtrabackup-v2, release: {version: "8.0"}}}}
  lb1: {hostname: 10.77.0.21, groups: [loadbalancer]}
problems:
  - "hosts.yaml:1: db1: galera: 'release' is only valid for MariaDB. Percona XtraDB Cluster must be 8.4: add its repository with system.repository"
