---
us.west: {}
router: {}

ios:
  platform: ios
  connection_options:
    netmiko:
      platform: cisco_ios
      extras: {secret: enable-word, global_delay_factor: 2}
    napalm:
      extras:
        optional_args: {secret: napalm-word}

eos:
  platform: eos
  connection_options:
    scrapli:
      extras: {auth_strict_key: False, auth_secondary: scrapli-word}
    netconf: {port: 830, extras: {}}
    paramiko: {}
  data:
    bgp_peers:
      - {ip: 192.0.2.1, as: 28}
