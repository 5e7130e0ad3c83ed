# A cloud on three machines with Debian 13, of which any may fail. Each runs instances, Ceph, and a control VM with the services.
# `nornir-stack init DIR --cloud` writes this inventory with your values, and `nornir-stack run site.deploy_cloud` creates the cloud.

host1: # the machine, under its own host name
  hostname: 192.168.1.21
  groups: [hypervisor, compute, ceph]
  data:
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
        data: {mode: bridge, bridge: br-data}
        public: {mode: bridge, bridge: br-public}
        users: {mode: bridge, bridge: br-public, network: public} # a second way into that network, for the public virtual IP
      pools:
        default: {path: /var/lib/libvirt/images}
      images:
        debian: {suite: trixie, packages: [openvswitch-switch]}
    uplinks:
      networks:
        public: {mode: bridged, interface: eno1, bridge: br-public} # for the public addresses
    networking:
      links:
        br-data: {kind: bridge, ports: [eno2], addresses: [172.16.99.1/24]} # to the other machines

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
    loadbalancer: {address: 172.16.99.11}

host2: # the machine, under its own host name
  hostname: 192.168.1.22
  groups: [hypervisor, compute, ceph]
  data:
    openstack:
      address: 172.16.99.2 # at which the control VM reaches it
      provider_nics: {physnet1: br-public} # for instances that are directly on the public network
    ceph: # images, volumes and the disks of instances
      address: 172.16.99.2
      file_size: 200G # in /var/lib/ceph. It can grow later
      #disks: [/dev/disk/by-id/wwn-0x5000c500a1b2c3d4] # better than a file: set this instead of file_size
    hypervisor:
      reserved: 3G # for the machine itself and Ceph. Instances get what the control VM leaves
      networks: # libvirt's
        control: {mode: nat, bridge: br-control, address: 192.168.10.1}
        data: {mode: bridge, bridge: br-data}
        public: {mode: bridge, bridge: br-public}
        users: {mode: bridge, bridge: br-public, network: public} # a second way into that network, for the public virtual IP
      pools:
        default: {path: /var/lib/libvirt/images}
      images:
        debian: {suite: trixie, packages: [openvswitch-switch]}
    uplinks:
      networks:
        public: {mode: bridged, interface: eno1, bridge: br-public} # for the public addresses
    networking:
      links:
        br-data: {kind: bridge, ports: [eno2], addresses: [172.16.99.2/24]} # to the other machines

control2: # the APIs, the dashboard, the databases, the routers, and objects with S3
  hostname: 192.168.10.12
  groups: [vm, controller, network, storage, db, loadbalancer]
  data:
    openstack: {address: 172.16.99.12}
    galera: {address: 172.16.99.12}
    vm:
      hypervisor: host2
      memory: 10G
      disk: 100G # also for objects and the backups of volumes. Its file grows as it fills
      networks: {control: 192.168.10.12, data: 172.16.99.12, public: null, users: null} # eth2 and eth3 have no address
    loadbalancer: {address: 172.16.99.12}

host3: # the machine, under its own host name
  hostname: 192.168.1.23
  groups: [hypervisor, compute, ceph]
  data:
    openstack:
      address: 172.16.99.3 # at which the control VM reaches it
      provider_nics: {physnet1: br-public} # for instances that are directly on the public network
    ceph: # images, volumes and the disks of instances
      address: 172.16.99.3
      file_size: 200G # in /var/lib/ceph. It can grow later
      #disks: [/dev/disk/by-id/wwn-0x5000c500a1b2c3d4] # better than a file: set this instead of file_size
    hypervisor:
      reserved: 3G # for the machine itself and Ceph. Instances get what the control VM leaves
      networks: # libvirt's
        control: {mode: nat, bridge: br-control, address: 192.168.10.1}
        data: {mode: bridge, bridge: br-data}
        public: {mode: bridge, bridge: br-public}
        users: {mode: bridge, bridge: br-public, network: public} # a second way into that network, for the public virtual IP
      pools:
        default: {path: /var/lib/libvirt/images}
      images:
        debian: {suite: trixie, packages: [openvswitch-switch]}
    uplinks:
      networks:
        public: {mode: bridged, interface: eno1, bridge: br-public} # for the public addresses
    networking:
      links:
        br-data: {kind: bridge, ports: [eno2], addresses: [172.16.99.3/24]} # to the other machines

control3: # the APIs, the dashboard, the databases, the routers, and objects with S3
  hostname: 192.168.10.13
  groups: [vm, controller, network, storage, db, loadbalancer]
  data:
    openstack: {address: 172.16.99.13}
    galera: {address: 172.16.99.13}
    vm:
      hypervisor: host3
      memory: 10G
      disk: 100G # also for objects and the backups of volumes. Its file grows as it fills
      networks: {control: 192.168.10.13, data: 172.16.99.13, public: null, users: null} # eth2 and eth3 have no address
    loadbalancer: {address: 172.16.99.13}

cloud1: # the API of the cloud
  groups: [cloud]
  connection_options:
    openstack:
      extras:
        cloud: cloud1
        clouds_file: inventory/three-host-cloud/clouds.yaml
        password: !secret file:~/.config/three-host-cloud/admin
  data:
    connection: openstack
    site_backup: {folder: /var/backups/cloud} # on the machine. Better: also a `host` of this inventory, or a `bucket`
    neutron:
      provider_networks:
        public:
          physical_network: physnet1
          bridge: br-ex
          nic: eth2
          cidr: 192.168.1.0/24
          gateway: 192.168.1.1
          allocation_pool: {start: 192.168.1.194, end: 192.168.1.207} # for routers. The other addresses are for your hosts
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
    instance: {address: 10.1.0.11, floating_ip: 192.168.1.222}
