# The cloud of `./scripts/demo --cloud`. It has the shape of `nornir-stack init --cloud`, with two differences: a container replaces
# the control VM, and the machine is the gateway, because containers cannot use the tunnels of Open vSwitch's kernel module.
host1: # the machine
  hostname: 10.77.32.11
  groups: [compute, ceph, network]
  data:
    ceph: {file_size: 20G}
    lab:
      nics: {ex1: lab} # the NIC of the provider network

control1:
  hostname: 10.77.32.12
  groups: [controller, storage, db, loadbalancer]
  data:
    loadbalancer:
      virtual_address: 10.77.32.10
      name: services.demo.internal
      public: {name: demo.internal, address: 10.77.32.20}
      listeners:
        writes: {port: 3306, mode: single-writer}

demo: # the cloud's API
  groups: [cloud]
  connection_options:
    openstack:
      extras:
        cloud: demo
        clouds_file: inventory/demo-cloud/clouds.yaml
        password: !secret file:~/.local/state/nornir-stack/lab/stack/secrets/admin
  data:
    connection: openstack
    neutron:
      provider_networks:
        public:
          physical_network: physnet1
          bridge: br-ex
          nic: ex1
          cidr: 10.77.32.0/24
          gateway: 10.77.32.1
          allocation_pool: {start: 10.77.32.101, end: 10.77.32.200} # for routers and floating IPs
      projects:
        main:
          cidr: 10.1.0.0/24
          provider_network: public
          allow_tcp: [23] # the shell of the small instance
    nova:
      images:
        tiny: # Linux and BusyBox. The demo builds it from Debian's packages
          file: ~/.local/state/nornir-stack/lab/stack/image/disk
          format: raw
          kernel: ~/.local/state/nornir-stack/lab/stack/image/vmlinuz
          initrd: ~/.local/state/nornir-stack/lab/stack/image/initrd
          kernel_cmdline: console=ttyS0 panic=-1 mitigations=off no_timer_check
      flavors:
        tiny: {vcpus: 1, ram: 192, disk: 1} # MiB and GiB
      instances:
        hello: {project: main, image: tiny, flavor: tiny, address: 10.1.0.11, floating_ip_network: public, floating_ip: 10.77.32.100}
