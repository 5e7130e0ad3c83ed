cloud: {}
instance:
  data:
    instance: {project: test, image: debian, flavor: small}
db:
  data:
    galera:
      cluster_name: shop
      network: main
      buffer_pool_size: 128M
      databases: [my_test_db]
      users: [{name: page, password: !secret 'file:FOLDER/admin', grants: [SELECT ON my_test_db.*]}]
loadbalancer:
  data:
    instance: {virtual_floating_ip: 10.77.199.220}
    loadbalancer:
      virtual_address: 10.1.0.20
      network: main
      keepalived: {virtual_router_id: 20, secret: !secret 'file:FOLDER/vrrp'}
      listeners: {reads: {port: 3307}}
web:
  data:
    web:
      database: my_test_db
      table: my_test_table
      db_host: 10.1.0.20
      db_port: 3307
      user: page
      password: !secret file:FOLDER/admin
