fact: the check asks for the address of each host that needs a login
hosts: |
  10.77.0.11: {}
  here: {data: {connection: local}}
  old: {data: {skip: sold}}
  far: {connection_options: {ssh: {hostname: far.example.net}}}
groups: ''
warnings:
  - "hosts.yaml:1: 10.77.0.11: runs cannot connect to this host. Set 'hostname' to its address or its name in DNS"
