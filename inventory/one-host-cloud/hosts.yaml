# A cloud on one machine with Debian 13. A control VM runs its services. The machine itself runs the instances and Ceph.
# `nornir-stack init DIR --cloud` writes this inventory with your values, and `nornir-stack run site.deploy_cloud` creates the cloud.

host1: # the machine, under its own host name
  hostname: 192.168.10.1
  groups: [hypervisor, compute, ceph]
  data:
    connection: local # nornir-stack runs on this machine, as root
    openstack:
      address: 172.16.99.1 # at which the control VM reaches it
      provider_nics: {physnet1: br-public} # for instances that are directly on the public network
    ceph: # images, volumes and the disks of instances
      address: 172.16.99.1
      file_size: 200G # in /var/lib/ceph. It can grow later
      #disks: [/dev/disk/by-id/wwn-0x5000c500a1b2c3d4] # better than a file: set this instead of file_size
    hypervisor:
      reserved: 3G # for the machine itself and Ceph. Instances get what the control VM leaves
      networks: # libvirt's
        control: {mode: nat, bridge: br-control, address: 192.168.10.1}
        data: {bridge: br-data, address: 172.16.99.1}
        public: {mode: route, bridge: br-public, address: 203.0.113.9}
        users: {mode: bridge, bridge: br-public, network: public} # a second way into that network, for the public virtual IP
      pools:
        default: {path: /var/lib/libvirt/images}
      images:
        debian: {suite: trixie, packages: [openvswitch-switch]}
    uplinks:
      networks:
        public: {mode: proxy_arp, interface: eno1, bridge: br-public} # `routed` if a router has a route to this machine

control1: # the APIs, the dashboard, the databases, the routers, and objects with S3
  hostname: 192.168.10.11
  groups: [vm, controller, network, storage, db, loadbalancer]
  data:
    openstack: {address: 172.16.99.11}
    galera: {address: 172.16.99.11}
    vm:
      memory: 10G
      disk: 100G # also for objects and the backups of volumes. Its file grows as it fills
      networks: {control: 192.168.10.11, data: 172.16.99.11, public: null, users: null} # eth2 and eth3 have no address
    loadbalancer: # users see only the name under `public`, which is in their URLs and in the certificate
      virtual_address: 172.16.99.10
      name: services.cloud1.internal # also in clouds.yaml. It cannot change after the first run
      public: {name: cloud1.internal, address: 203.0.113.10, interface: eth3, gateway: 203.0.113.9}
      listeners:
        writes: {port: 3306, mode: single-writer}

cloud1: # the API of the cloud
  groups: [cloud]
  connection_options:
    openstack:
      extras:
        cloud: cloud1
        clouds_file: inventory/one-host-cloud/clouds.yaml
        password: !secret file:~/.config/one-host-cloud/admin
  data:
    connection: openstack
    site_backup: {folder: /var/backups/cloud} # on the machine. Better: also a `host` of this inventory, or a `bucket`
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
