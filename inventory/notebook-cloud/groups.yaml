# Roles. `nornir-stack inventory schema` and docs/reference/inventory-keys.md have the settings of each.
hypervisor: {}
compute: {}
controller: {}
db: {}
loadbalancer: {}
network: {}
storage: {}
cloud: {}

vm:
  connection_options:
    ssh:
      extras:
        client_keys: [~/.config/notebook-cloud/id_ed25519]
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
        client_keys: [~/.config/notebook-cloud/id_ed25519]
  data:
    instance: {project: main, image: debian, flavor: small, keypair: ops}
