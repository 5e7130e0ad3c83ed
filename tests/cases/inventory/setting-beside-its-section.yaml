fact: a setting that lost its indentation is a warning, unless it is a common word or its section has it too
groups: |
  db:
    data:
      galera:
        cluster_name: shop
      backup_password: !secret env:BACKUP_PASSWORD
      data_mount: /var/lib/mysql
      cluster_name: for my own scripts
      port: 8001
      rack_row: 7
  loadbalancer:
    data:
      loadbalancer:
        virtual_address: 10.77.0.20
        listeners: {reads: {port: 3306}}
warnings:
  - 'groups.yaml:5: db: backup_password: the library does not read this key. Did you mean to indent it under ''galera:''?'
  - 'groups.yaml:6: db: data_mount: the library does not read this key. Did you mean to indent it under ''galera:''?'
