# A small cloud on this machine (docs/how-to/openstack.md):
#   nornir-stack lab up -i inventory/cloud
#   nornir-stack run site.deploy_cloud -i inventory/cloud
c1:
  hostname: 10.77.30.11
  groups: [controller, db, loadbalancer]
  data:
    loadbalancer: # two free addresses: one for the services, and one for users
      virtual_address: 10.77.30.10
      name: services.lab.internal # also in clouds.yaml. It cannot change after the first run
      public: {name: lab.internal, address: 10.77.30.20}
      listeners:
        writes: {port: 3306, mode: single-writer}

n1: # a host can have several roles. Add hosts to spread them
  hostname: 10.77.30.12
  groups: [network, compute, storage]
  data:
    lab:
      nics: {ex1: outside} # the NIC of the provider network, and its switch in the lab

cloud1: # the cloud's API
  groups: [cloud]
  connection_options:
    openstack:
      extras:
        cloud: lab
        clouds_file: inventory/cloud/clouds.yaml
        password: !secret file:~/.local/state/nornir-stack/lab/cloud/secrets/admin
  data:
    connection: openstack
    neutron:
      provider_networks:
        public:
          physical_network: physnet1
          bridge: br-ex
          nic: ex1
          cidr: 203.0.113.0/24
          gateway: 203.0.113.1
          allocation_pool: {start: 203.0.113.100, end: 203.0.113.200} # for routers and floating IPs
      projects:
        test:
          cidr: 10.1.0.0/24
          provider_network: public
          allow_tcp: [3306] # besides SSH and ICMP
