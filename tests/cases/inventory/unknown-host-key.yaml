fact: an unknown key of a host is told with the nearest known one, or where it belongs
hosts: |
  db1:
    hostnam: 10.77.0.11
    groups: [db]
  db2:
    hostname: 10.77.0.12
    groups: [db]
    skip: its disk is being replaced
  db3: {hostname: 10.77.0.13, groups: [db]}
  lb1: {hostname: 10.77.0.21, groups: [loadbalancer], colour: blue}
problems:
  - 'hosts.yaml:2: db1: hostnam: unknown key. Did you mean ''hostname''?'
  - 'hosts.yaml:7: db2: ''skip'' belongs under ''data:'''
  - 'groups.yaml:3: db1: galera.address: missing'
warnings:
  - 'hosts.yaml:9: lb1: colour: Nornir ignores this key. Put it under ''data:''.'
