---
server1.ams:
    hostname: 127.0.0.1
    port: 2301
    username: student
    password: lab-password
    platform: linux
    groups:
        - ams
    data:
        site: ams
        role: host
        type: host
        nested:
            numbers: {one: 1, two: 2}
            letters: [a, b]

core00.ams:
    hostname: 127.0.0.1
    port: 2302
    username: student
    password: ""
    platform: junos
    groups:
        - ams
    data:
        site: ams
        role: spine
        type: network_device
        asn: 64600

server1.lis:
    groups:
        - lis
    platform: linux
    data:
        site: lis
        role: host

core00.lis:
    hostname: 127.0.0.1
    port: 2302
    groups:
        - lis
