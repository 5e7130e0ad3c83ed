fact: keys under data belong to the user, and only a near miss of a key that the library reads is a warning
groups: |
  db:
    data:
      galerra:
        cluster_name: shop
      galera:
        cluster_name: shop
      rack: 7
      routes: [10.0.0.0/8]
      Skip: later
      networks: [10.1.0.0/16]
      site: {name: New York}
  loadbalancer:
    data:
      loadbalancer:
        virtual_address: 10.77.0.20
        listeners: {reads: {port: 3306}}
warnings:
  - 'groups.yaml:3: db: galerra: the library does not read this key. Did you mean ''galera''?'
  - 'groups.yaml:9: db: Skip: the library does not read this key. Did you mean ''skip''?'
  - 'groups.yaml:10: db: networks: the library reads this key only in the defaults, because it applies to the whole inventory'
