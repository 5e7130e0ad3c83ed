# A cloud on three machines with Debian 13. The first has the services, and all of them run instances.
#   nornir-stack run site.deploy_cloud -i inventory/minimal-cloud
#
# To add a machine, copy the entry of host3 and run `nornir-stack run nova.add_node node=host4`.
host1: # each machine under its own host name
  hostname: 192.168.10.11
  groups: [controller, network, storage, compute]
  data:
    cinder: {volume_group: cinder-volumes} # an LVM volume group that exists

host2:
  hostname: 192.168.10.12
  groups: [compute]

host3:
  hostname: 192.168.10.13
  groups: [compute]

cloud1: # the API of the cloud
  groups: [cloud]
  connection_options:
    openstack:
      extras:
        cloud: cloud1
        clouds_file: inventory/minimal-cloud/clouds.yaml
        password: !secret file:~/.config/minimal-cloud/admin
  data:
    connection: openstack
    neutron:
      provider_networks:
        public:
          physical_network: physnet1
          bridge: br-ex
          nic: eno2 # of host1, without an address
          cidr: 203.0.113.0/24
          gateway: 203.0.113.1 # the router
          allocation_pool: {start: 203.0.113.100, end: 203.0.113.200} # for routers and floating IPs
      projects:
        main:
          cidr: 10.1.0.0/24
          provider_network: public
          dns: [9.9.9.9]
    nova:
      images:
        debian:
          file: /srv/images/debian-13-genericcloud-amd64.qcow2
          source: https://cloud.debian.org/images/cloud/trixie/latest/debian-13-genericcloud-amd64.qcow2
      flavors:
        small: {vcpus: 1, ram: 1024, disk: 10} # MiB and GiB
      keypairs:
        ops: ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIFxCyS7oTl9v6Yc6iZ7i9p0V0k1N6k0uDq7oU9m2bJ5s ops@example.net
      instances:
        test:
          project: main
          image: debian
          flavor: small
          keypair: ops
          floating_ip_network: public
