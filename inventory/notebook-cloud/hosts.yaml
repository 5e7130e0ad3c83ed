# The layout of the operators' notebook: three VMs run the services, volumes are on LVM, and instances have local disks.
# It can get more compute nodes, but not a second controller (docs/how-to/notebook-cloud.md). For a cloud that may grow, use
# `nornir-stack init DIR --cloud`.

host1: # the machine, under its own host name
  hostname: 192.168.10.1
  groups: [hypervisor, compute]
  data:
    connection: local # nornir-stack runs on this machine, as root
    openstack:
      address: 172.16.99.1 # at which the VMs reach it
    hypervisor:
      reserved: 2G # for the machine itself. Instances get what the VMs leave
      networks: # libvirt's
        control: {mode: nat, bridge: br-control, address: 192.168.10.1}
        data: {bridge: br-data, address: 172.16.99.1}
        public: {mode: route, bridge: br-public, address: 203.0.113.9}
        users: {mode: bridge, bridge: br-public, network: public} # a second way into that network, for the public virtual IP
      pools:
        default: {path: /var/lib/libvirt/images}
      images:
        debian: {suite: trixie, packages: [lvm2, openvswitch-switch]}
    uplinks:
      networks:
        public: {mode: proxy_arp, interface: eno1, bridge: br-public} # `routed` if a router has a route to this machine

controller1: # the APIs, the dashboard and the databases
  hostname: 192.168.10.11
  groups: [vm, controller, db, loadbalancer]
  data:
    openstack: {address: 172.16.99.11}
    galera: {address: 172.16.99.11}
    vm:
      memory: 6G
      networks: {control: 192.168.10.11, data: 172.16.99.11, users: null} # its third NIC, eth2, has no address
    loadbalancer: # users see only the name under `public`, which is in their URLs and in the certificate
      virtual_address: 172.16.99.10
      name: services.cloud1.internal # also in clouds.yaml. It cannot change after the first run
      public: {name: cloud1.internal, address: 203.0.113.10, interface: eth2, gateway: 203.0.113.9}
      listeners:
        writes: {port: 3306, mode: single-writer}

network1: # routers, DHCP and floating IPs
  hostname: 192.168.10.12
  groups: [vm, network]
  data:
    openstack: {address: 172.16.99.12}
    vm:
      memory: 2G
      networks: {control: 192.168.10.12, data: 172.16.99.12, public: null} # its third NIC, eth2, has no address

storage1: # volumes, and objects with S3
  hostname: 192.168.10.13
  groups: [vm, storage]
  data:
    openstack: {address: 172.16.99.13}
    vm:
      memory: 2G
      disk: 200G # for objects
      disks: {cinder: 200G} # for volumes
      networks: {control: 192.168.10.13, data: 172.16.99.13}
    storage:
      volume_groups:
        cinder-volumes: {devices: [/dev/disk/by-id/virtio-cinder]}
    cinder: {volume_group: cinder-volumes}

cloud1: # the API of the cloud
  groups: [cloud]
  connection_options:
    openstack:
      extras:
        cloud: cloud1
        clouds_file: inventory/notebook-cloud/clouds.yaml
        password: !secret file:~/.config/notebook-cloud/admin
  data:
    connection: openstack
    neutron:
      provider_networks:
        public:
          physical_network: physnet1
          bridge: br-ex
          nic: eth2
          cidr: 203.0.113.8/29
          gateway: 203.0.113.9
          allocation_pool: {start: 203.0.113.11, end: 203.0.113.12} # for routers. The other addresses are for your hosts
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

instance1: # the proof that all works. Copy it for more hosts in the cloud
  groups: [instance]
  data:
    instance: {address: 10.1.0.11, floating_ip: 203.0.113.14}
