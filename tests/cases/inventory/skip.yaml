fact: maintenance is a reason in one line, not a switch and not empty; a connection is ssh or local
hosts: |
  db1: {hostname: 10.77.0.11, groups: [db], data: {skip: "its disk is being replaced"}}
  db2: {hostname: 10.77.0.12, groups: [db], data: {skip: true}}
  db3: {hostname: 10.77.0.13, groups: [db], data: {skip: ""}}
  lb1: {hostname: 10.77.0.21, groups: [loadbalancer], data: {skip: null}}
  here: {data: {connection: local}}
  there: {hostname: 10.77.0.30, data: {connection: telnet, skip: "a\nb"}}
  app: {hostname: 10.77.0.31, data: {skip: no}}
problems:
  - 'hosts.yaml:2: db2: skip: expected text, found True'
  - 'hosts.yaml:3: db3: skip: must not be empty'
  - 'hosts.yaml:6: there: skip: expected one line of text, found ''a\nb'''
  - 'hosts.yaml:6: there: connection: expected ''ssh'', ''local'', ''openstack'' or ''netmiko'', found ''telnet'''
  - 'hosts.yaml:7: app: skip: ''no'' would be a reason to skip the host. To use the host, remove the key or write null'
