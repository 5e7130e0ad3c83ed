fact: a password in plain text is a warning, a list or a reference without its tag is an error, and no message repeats the value
hosts: |
  db1: {hostname: 10.77.0.11, groups: [db], password: hunter2hunter2}
  db2: {hostname: 10.77.0.12, groups: [db], password: abc}
  db3: {hostname: 10.77.0.13, groups: [db], password: 'env:LOGIN', data: {galera: {root_password: 'env:ROOT'}}}
  lb1: {hostname: 10.77.0.21, groups: [loadbalancer], connection_options: {ssh: {password: [12345678]}}}
groups: |
  db:
    data:
      galera:
        cluster_name: shop
        root_password: hunter2hunter2
        users: [{name: app, password: hunter2hunter2}]
  loadbalancer:
    data:
      loadbalancer:
        virtual_address: 10.77.0.20
        listeners: {reads: {port: 3306}}
problems:
  - 'hosts.yaml:3: db3: password: this reference would become the password. Write `!secret` before it.'
  - 'hosts.yaml:3: db3: galera.root_password: this reference would become the password. Write `!secret` before it.'
  - 'hosts.yaml:4: lb1: connection_options.ssh.password: expected a secret. Write `!secret env:NAME`, `!secret file:PATH` or `!secret cmd:COMMAND`.'
warnings:
  - 'hosts.yaml:1: db1: password: a password in plain text. Write `!secret env:NAME`, `!secret file:PATH` or `!secret cmd:COMMAND`.'
  - 'hosts.yaml:2: db2: password: a password in plain text. Write `!secret env:NAME`, `!secret file:PATH` or `!secret cmd:COMMAND`.'
  - 'groups.yaml:5: db1, db2: galera.root_password: a password in plain text. Write `!secret env:NAME`, `!secret file:PATH` or `!secret cmd:COMMAND`.'
  - 'groups.yaml:6: db1, db2, db3: galera.users.0.password: a password in plain text. Write `!secret env:NAME`, `!secret file:PATH` or `!secret cmd:COMMAND`.'
