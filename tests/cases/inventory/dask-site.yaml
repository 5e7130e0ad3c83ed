fact: with a Dask cluster, site is the name of a site
hosts: |
  app1: {hostname: 10.77.0.31, data: {site: New York}}
defaults: |
  data:
    dask: {scheduler: "10.77.0.2:8786", ca: ca.pem, certificate: me.pem, key: me.key}
problems:
  - 'hosts.yaml:1: app1: site: expected the name of a site (letters, digits and _ . -), found ''New York'''
