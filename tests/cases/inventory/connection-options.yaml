fact: extras of the connection plugins are checked, with the nearest right name; those of plugins of others are theirs
hosts: |
  db1:
    hostname: 10.77.0.11
    groups: [db]
    connection_options:
      ssh:
        extras:
          known_host: /etc/ssh/known_hosts
          client_keys: ~/.ssh/id_ed25519
          connect_timeout: 0
      sssh: {extras: {sudo: true}}
      someones: {extras: {anything: 1}}
  db2: {hostname: 10.77.0.12, groups: [db], connection_options: {mysql: {extras: {user: root, password: hunter2hunter2}}}}
  db3: {hostname: 10.77.0.13, groups: [db], connection_options: {local: {extras: {sudo: perhaps}}}}
  lb1:
    hostname: 10.77.0.21
    groups: [loadbalancer]
    connection_options:
      netmiko: {extras: {global_delay_factor: 2, secret: hunter2hunter2}}
      libvirt: {extras: {url: "qemu:///system"}}
defaults: |
  connection_options:
    openstack:
      extras: {clouds: trial}
    mongodb:
      extras: {connect_timeout: 3, auth_sourc: admin}
  data:
    networks:
      data: {cidr: 10.77.0.0/24}
problems:
  - 'hosts.yaml:7: db1: connection_options.ssh.extras.known_host: unknown key. Did you mean ''known_hosts''?'
  - 'hosts.yaml:8: db1: connection_options.ssh.extras.client_keys: expected a list, found ''~/.ssh/id_ed25519'''
  - 'hosts.yaml:9: db1: connection_options.ssh.extras.connect_timeout: expected more than 0, found 0'
  - 'hosts.yaml:10: db1: connection_options.sssh: unknown plugin. Did you mean ''ssh''?'
  - 'hosts.yaml:12: db2: connection_options.mysql.extras.user: unknown key. Did you mean ''username''?'
  - 'hosts.yaml:13: db3: connection_options.local.extras.sudo: expected true or false, found ''perhaps'''
  - 'hosts.yaml:19: lb1: connection_options.libvirt.extras.url: unknown key. Did you mean ''uri''?'
  - 'defaults.yaml:3: connection_options.openstack.extras.clouds: unknown key. Did you mean ''cloud''?'
  - 'defaults.yaml:5: connection_options.mongodb.extras.auth_sourc: unknown key. Did you mean ''auth_source''?'
warnings:
  - 'hosts.yaml:12: db2: connection_options.mysql.extras.password: a password in plain text. Write `!secret env:NAME`, `!secret file:PATH` or `!secret cmd:COMMAND`.'
  - 'hosts.yaml:18: lb1: connection_options.netmiko.extras.secret: a password in plain text. Write `!secret env:NAME`, `!secret file:PATH` or `!secret cmd:COMMAND`.'
