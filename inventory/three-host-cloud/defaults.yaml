username: root

data:
  # All addresses of the cloud. `nornir-stack inventory check` compares the hosts with them.
  networks:
    control: # the control VM reaches the internet through it
      cidr: 192.168.10.0/24
      gateway: 192.168.10.1
      #name_servers: [192.168.10.53] # of new VMs. By default, those of the machine
      #search_domains: [example.net]
    data: # between the services, and between instances
      cidr: 172.16.99.0/24
    main: # the instances of the project main
      cidr: 10.1.0.0/24
    public: # the public virtual IP and floating IPs
      cidr: 192.168.1.0/24
      kind: public
      gateway: 192.168.1.1
      static: {control1: 192.168.1.193} # of this LAN, the cloud uses only this address and the floating ones
      bridge: br-ex
      floating:
        - {first: 192.168.1.194, last: 192.168.1.222}

  openstack:
    secret: !secret file:~/.config/three-host-cloud/master # all passwords of services are derived from it. Keep it safe
    admin_password: !secret file:~/.config/three-host-cloud/admin
    https: true # dashboard, public endpoints and consoles. Or your own certificate: {certificate: PATH, key: PATH}
    network_driver: ovn
    #balancer_driver: ovn # load balancers for instances (Octavia)
    workers: 2 # processes of each API

  ceph:
    secret: !secret file:~/.config/three-host-cloud/master

  galera: # the databases of the services
    cluster_name: openstack
    buffer_pool_size: 512M
