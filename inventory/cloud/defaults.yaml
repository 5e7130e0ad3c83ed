username: root

connection_options:
  ssh:
    extras: # `nornir-stack lab up` writes these files
      known_hosts: ~/.local/state/nornir-stack/lab/cloud/known_hosts
      client_keys: [~/.local/state/nornir-stack/lab/cloud/id_ed25519]

data:
  networks:
    data:
      cidr: 10.77.30.0/24
      gateway: 10.77.30.1

  lab:
    name: cloud
    network: data

  openstack:
    # Random files from `nornir-stack lab up`. The passwords of all services are derived from `secret`.
    secret: !secret file:~/.local/state/nornir-stack/lab/cloud/secrets/master
    admin_password: !secret file:~/.local/state/nornir-stack/lab/cloud/secrets/admin
    workers: 1 # processes of each API
    compute_driver: fake # Nova only records instances. On real hosts: kvm

  galera: # the databases of the services
    cluster_name: openstack
    buffer_pool_size: 256M
