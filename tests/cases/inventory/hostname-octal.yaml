fact: a hostname of digits and dots is an address; one that the resolver would take for another machine's is refused
hosts: |
  app8: {hostname: 10.77.0.8}
  app10: {hostname: 10.77.0.010}
  app11: {hostname: 10.77.11}
  app12: {hostname: 12.example.net}
  app13: {hostname: 10.77.0.13, connection_options: {ssh: {hostname: 10.77.0.013}}}
problems:
  - 'hosts.yaml:2: app10: hostname: expected an IP address, found ''10.77.0.010''. A leading zero can mean octal. For decimal numbers, write 10.77.0.10'
  - 'hosts.yaml:3: app11: hostname: expected an IP address, found ''10.77.11'''
  - 'hosts.yaml:5: app13: connection_options.ssh.hostname: expected an IP address, found ''10.77.0.013''. A leading zero can mean octal. For decimal numbers, write 10.77.0.13'
