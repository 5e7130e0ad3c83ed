fact: a secret reference in no known form and an unknown tag are told without their values
hosts: |
  db1: {hostname: 10.77.0.11, groups: [db], password: !secret hunter2hunter2}
  db2: {hostname: 10.77.0.12, groups: [db], password: !secret hunter2:hunter2}
  db3: {hostname: 10.77.0.13, groups: [db], username: !vault "x"}
  lb1: {hostname: 10.77.0.21, groups: [loadbalancer]}
problems:
  - 'hosts.yaml:1: !secret: expected env:NAME, file:PATH or cmd:COMMAND'
  - 'hosts.yaml:2: !secret: expected env:NAME, file:PATH or cmd:COMMAND'
  - 'hosts.yaml:3: a value that begins with ! is a tag, and only !secret is allowed. If it is a password, put it in quotes.'
