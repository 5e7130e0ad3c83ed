fact: the lab's section of the defaults and that of a node are checked; networks stand in the defaults only
hosts: |
  db1: {hostname: 10.77.0.11, groups: [db]}
  db2: {hostname: 10.77.0.12, groups: [db]}
  db3: {hostname: 10.77.0.13, groups: [db], data: {networks: {data: {cidr: 10.99.0.0/24}}}}
  lb1: {hostname: 10.77.0.21, groups: [loadbalancer], data: {lab: {image: db, disk_mib: big, disk: 5, suite: trixie, nics: {eth1: inside, host0: inside, a b: x}}}}
defaults: |
  hostname: 7
  data:
    networks:
      data: {cidr: 10.77.0.0/24}
    lab:
      name: demo-lab
      network: dat
problems:
  - 'hosts.yaml:4: lb1: lab.disk_mib: expected a whole number, found ''big'''
  - 'hosts.yaml:4: lb1: lab.nics.host0: wrong key: expected an interface name: a letter, then up to 14 letters, digits, ''-'' or ''_'', and not host0, found ''host0'''
  - 'hosts.yaml:4: lb1: lab.nics.a b: wrong key: expected an interface name: a letter, then up to 14 letters, digits, ''-'' or ''_'', and not host0, found ''a b'''
  - 'hosts.yaml:4: lb1: lab.disk: unknown key. Did you mean ''disk_mib''?'
  - 'defaults.yaml:1: hostname: expected text, found 7. Put it in quotes'
  - 'defaults.yaml:6: lab.name: expected a lab name: a lowercase letter, then up to 7 lowercase letters or digits, found ''demo-lab'''
  - 'defaults.yaml:7: lab.network: ''dat'' is not declared under ''networks''. Did you mean ''data''?'
warnings:
  - 'hosts.yaml:3: db3: networks: the library reads this key only in the defaults, because it applies to the whole inventory'
