---
edge_rtr1:
  hostname: edge1.example.net
  password: wrong-on-purpose
  groups: [ios, us.west]
  data:
    role: WAN
    site: San Francisco
    networks: [198.51.100.0/24]
    site_details: {wifi_password: guest-wifi, since: 2019-05-01, floor: 010, open: {true: 1}}

edge_rtr1_telnet:
  hostname: edge1.example.net
  groups: [ios]
  state: WA
  connection_options:
    netmiko: {platform: cisco_ios_telnet}

Switch1:
  hostname: 192.0.2.8
  port: 8443
  groups: [eos, router]

localhost: {}
