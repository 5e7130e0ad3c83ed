# yaml-language-server: $schema=.schema.json#/$defs/hosts
# Your hosts. Change names and addresses, and remove hosts that you do not have. Then run `nornir-stack inventory check`. It lists all
# errors without contacting a host.
#
# A group gives a host its role. Settings of a host override those of its groups, and these override defaults.yaml.
# Lines such as `#port: 22` are options. Remove the # to use them.

db1:
  hostname: 192.0.2.11 # the address or name for SSH
  #port: 22
  groups: [db]
  #data:
  #  galera:
  #    address: 10.10.0.11 # its address in the network `replication`, if that is another network

db2:
  hostname: 192.0.2.12
  groups: [db]
  #data:
  #  galera:
  #    address: 10.10.0.12

db3:
  hostname: 192.0.2.13
  groups: [db]
  #data:
  #  galera:
  #    address: 10.10.0.13
  #  # No run changes or reads this host. Reports show it as skipped, with the reason:
  #  skip: its disk is being replaced until Friday

lb1:
  hostname: 192.0.2.21
  groups: [loadbalancer]

#lb2: # shares the virtual IP with lb1. This needs `keepalived` in groups.yaml
#  hostname: 192.0.2.22
#  groups: [loadbalancer]

#web1:
#  hostname: 192.0.2.31
#  groups: [web]

#router1: # a network device with a command line
#  hostname: 192.0.2.1
#  platform: cisco_ios
#  groups: [router]
#  data:
#    connection: netmiko

#store1: # stores the backups, and needs no role
#  hostname: 192.0.2.50
