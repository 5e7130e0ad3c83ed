# Roles. `nornir-stack inventory schema` and docs/reference/inventory-keys.md have the settings of each.
hypervisor: {}
compute: {}
ceph: {}
controller: {}
network: {}
db: {}
cloud: {}

storage:
  data:
    swift: {devices: [d1, d2]} # two folders, so that one can stand in for a machine that is down

loadbalancer:
  data:
    loadbalancer: # users see only the name under `public`, which is in their URLs and in the certificate
      virtual_address: 172.16.99.10
      name: services.cloud1.internal # also in clouds.yaml. It cannot change after the first run
      public: {name: cloud1.internal, address: 192.168.1.193, interface: eth3, gateway: 192.168.1.1}
      keepalived: {virtual_router_id: 51, secret: !secret 'file:~/.config/three-host-cloud/vrrp'} # it moves both addresses
      listeners:
        writes: {port: 3306, mode: single-writer}

vm:
  connection_options:
    ssh:
      extras:
        client_keys: [~/.config/three-host-cloud/id_ed25519]
  data:
    vm:
      hypervisor: host1
      authorized_keys:
        - ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIFxCyS7oTl9v6Yc6iZ7i9p0V0k1N6k0uDq7oU9m2bJ5s ops@example.net

instance:
  username: debian # of the image
  connection_options:
    ssh:
      extras:
        client_keys: [~/.config/three-host-cloud/id_ed25519]
  data:
    instance: {project: main, image: debian, flavor: small, keypair: ops}
