username: root

data:
  networks:
    data:
      cidr: 192.168.10.0/24
      gateway: 192.168.10.1

  system:
    extra_hosts:
      192.168.10.11: [cloud.example.net] # /etc/hosts of all machines. Your own machine needs this line, or a DNS record, too

  openstack:
    # The catalog has this name instead of an address. So another controller or a load balancer can take over later.
    dns_name: cloud.example.net
    secret: !secret file:~/.config/minimal-cloud/master # all passwords of services are derived from it. Keep it safe
    admin_password: !secret file:~/.config/minimal-cloud/admin
    https: true # dashboard, public endpoints and consoles. Or your own certificate: {certificate: PATH, key: PATH}
    network_driver: ovn # or openvswitch, with Neutron's agents. It cannot change after the first run
    #balancer_driver: ovn # load balancers for instances (Octavia)
    workers: 2 # processes of each API
