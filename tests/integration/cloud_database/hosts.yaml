db1: {groups: [instance, db, web], data: {instance: {address: 10.1.0.11, floating_ip: 10.77.199.211}}}
db2: {groups: [instance, db, loadbalancer], data: {instance: {address: 10.1.0.12}}}
db3: {groups: [instance, db, loadbalancer], data: {instance: {address: 10.1.0.13}}}
cloud1:
  groups: [cloud]
  connection_options:
    openstack: {extras: {cloud: cloud1, clouds_file: FOLDER/access/clouds.yaml, password: !secret 'file:FOLDER/admin'}}
  data:
    connection: openstack
    neutron:
      provider_networks:
        public:
          physical_network: physnet1
          bridge: br-ex
          nic: ex1
          cidr: 10.77.199.0/24
          gateway: 10.77.199.1
          allocation_pool: {start: 10.77.199.100, end: 10.77.199.200}
      projects:
        test: {cidr: 10.1.0.0/24, provider_network: public, allow_tcp: [80, 3307]}
    nova:
      images: {debian: {file: FOLDER/image, format: raw}}
      flavors: {small: {vcpus: 1, ram: 1024, disk: 10}}
