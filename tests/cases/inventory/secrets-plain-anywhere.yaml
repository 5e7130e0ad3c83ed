fact: a secret in plain text is a warning wherever it is in data, and values that only have such a name are not
hosts: |
  app1:
    hostname: 10.77.0.11
    data:
      config:
        files:
          /etc/nova/nova.conf:
            DEFAULT: {transport_url: 'rabbit://nova:hunter2hunter2@mq/', auth_url: 'http://keystone:5000/v3?user=a@b'}
            neutron: {password: hunter2hunter2, auth_type: password, metadata_proxy_shared_secret: !secret env:METADATA}
      shop: {token: /etc/shop/token, require_password: 'no', public_key: ssh-ed25519 AAAA, token_provider: fernet}
groups: |
  shops:
    data:
      shop:
        accounts: [{name: app, API_KEY: hunter2hunter2}]
defaults: |
  data:
    deploy: |
      -----BEGIN OPENSSH PRIVATE KEY-----
      hunter2hunter2
      -----END OPENSSH PRIVATE KEY-----
problems: []
warnings:
  - 'hosts.yaml:7: app1: config.files./etc/nova/nova.conf.DEFAULT.transport_url: a URL with a password in plain text. Write the whole value as a `!secret`. If this key does not take one, keep the file out of git.'
  - 'hosts.yaml:8: app1: config.files./etc/nova/nova.conf.neutron.password: a password in plain text. Write `!secret env:NAME`, `!secret file:PATH` or `!secret cmd:COMMAND`.'
  - 'groups.yaml:4: shops: shop.accounts.0.API_KEY: a password in plain text. Write `!secret env:NAME`, `!secret file:PATH` or `!secret cmd:COMMAND`.'
  - 'defaults.yaml:2: deploy: a private key in plain text. Write the whole value as a `!secret`. If this key does not take one, keep the file out of git.'
