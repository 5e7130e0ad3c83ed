---
global:
    data:
        domain: example.net
        asn: 1

europe:
    data:
        asn: 64512

lis:
    groups:
        - europe
        - global

ams:
    data:
        vlans:
          10: office
          20: storage
