username: root

connection_options:
  ssh:
    extras: # `nornir-stack lab up` writes these files
      known_hosts: ~/.local/state/nornir-stack/lab/stack/known_hosts
      client_keys: [~/.local/state/nornir-stack/lab/stack/id_ed25519]

data:
  networks:
    data: # in the demo, it also has the public virtual IP and the floating IPs, so that your machine reaches them
      cidr: 10.77.32.0/24
      gateway: 10.77.32.1

  lab:
    name: stack
    network: data

  openstack:
    # Random files from `nornir-stack lab up`. The passwords of all services are derived from `secret`.
    secret: !secret file:~/.local/state/nornir-stack/lab/stack/secrets/master
    admin_password: !secret file:~/.local/state/nornir-stack/lab/stack/secrets/admin
    https: true
    network_driver: ovn
    workers: 1 # processes of each API
    compute_driver: qemu # instances are emulated. On real machines: kvm

  ceph:
    secret: !secret file:~/.local/state/nornir-stack/lab/stack/secrets/master

  galera:
    cluster_name: openstack
    buffer_pool_size: 256M
