# A group with the name of a role gives its hosts that role: db, loadbalancer, web, hypervisor, vm, controller, network, compute,
# storage, router, cloud. docs/reference/inventory-keys.md lists the settings of each role.
#
# Secrets are references: `!secret env:NAME`, `!secret file:PATH` or `!secret cmd:pass show db/app`. Those of the demo are random
# files from `nornir-stack lab up`.
db:
  data:
    galera:
      cluster_name: demo
      network: data
      buffer_pool_size: 128M
      log_file_size: 48M
      gcache_size: 64M
      max_connections: 200
      root_password: !secret file:~/.local/state/nornir-stack/lab/demo/secrets/root
      databases: [my_test_db]
      users:
        - name: page
          password: !secret file:~/.local/state/nornir-stack/lab/demo/secrets/page
          grants: [SELECT ON my_test_db.*]
        - name: app
          password: !secret file:~/.local/state/nornir-stack/lab/demo/secrets/app
          grants: [ALL ON my_test_db.*]

loadbalancer:
  data:
    loadbalancer:
      virtual_address: 10.77.20.20
      network: data
      listeners:
        reads:
          port: 3306
          mode: balanced
          balance: roundrobin
        writes: # one member gets all connections, the others are backups. OpenStack needs this
          port: 3307
          mode: single-writer

web:
  data:
    web:
      database: my_test_db
      table: my_test_table
      db_host: dbcluster1.lab
      user: page
      password: !secret file:~/.local/state/nornir-stack/lab/demo/secrets/page
