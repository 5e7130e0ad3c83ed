fact: an address that two hosts take is told, be it by hostname, member address or virtual address; between hosts without a role it is a warning
hosts: |
  db1: {hostname: 10.77.0.11, groups: [db]}
  db2: {hostname: 10.77.0.11, groups: [db]}
  db3:
    hostname: db3.example.net
    groups: [db]
    data:
      galera: {address: 10.77.0.20}
  lb1: {hostname: 10.77.0.21, groups: [loadbalancer]}
  app1: {hostname: app.example.net}
  app2: {hostname: App.example.net}
  app3: {hostname: 10.77.0.31}
  app4: {hostname: 10.77.0.31}
  app5: {hostname: db3.example.net}
problems:
  - 'hosts.yaml:2: db2: hostname: 10.77.0.11 is already used: hostname of db1'
  - 'hosts.yaml:13: app5: hostname: db3.example.net is taken already: hostname of db3'
  - 'groups.yaml:8: lb1: loadbalancer.virtual_address: 10.77.0.20 is already used: galera.address of db3'
warnings:
  - 'hosts.yaml:10: app2: hostname: App.example.net is taken already: hostname of app1'
  - 'hosts.yaml:12: app4: hostname: 10.77.0.31 is already used: hostname of app3'
