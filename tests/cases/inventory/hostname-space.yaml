fact: a hostname does not have a space, also not a no-break space from a web page
hosts: |
  app: {hostname: "10.77.0.8\_"}
problems:
  - 'hosts.yaml:1: app: hostname: ''10.77.0.8\xa0'' has a space'
