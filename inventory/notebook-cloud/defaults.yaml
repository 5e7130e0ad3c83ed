username: root

data:
  # All addresses of the cloud. `nornir-stack inventory check` compares the hosts with them.
  networks:
    control: # the VMs reach the internet through it
      cidr: 192.168.10.0/24
      gateway: 192.168.10.1
      #name_servers: [192.168.10.53] # of new VMs. By default, those of the machine
      #search_domains: [example.net]
    data: # between the services, and between instances
      cidr: 172.16.99.0/24
    main: # the instances of the project main
      cidr: 10.1.0.0/24
    public: # the public virtual IP and floating IPs
      cidr: 203.0.113.8/29
      kind: public
      gateway: 203.0.113.9
      bridge: br-ex
      floating:
        - {first: 203.0.113.11, last: 203.0.113.14}

  openstack:
    secret: !secret file:~/.config/notebook-cloud/master # all passwords of services are derived from it. Keep it safe
    admin_password: !secret file:~/.config/notebook-cloud/admin
    https: true # dashboard, public endpoints and consoles. Or your own certificate: {certificate: PATH, key: PATH}
    network_driver: ovn # or openvswitch, with Neutron's agents. It cannot change after the first run
    #balancer_driver: ovn # load balancers for instances (Octavia)
    workers: 2 # processes of each API

  galera: # the databases of the services
    cluster_name: openstack
    buffer_pool_size: 512M
