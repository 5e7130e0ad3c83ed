# yaml-language-server: $schema=.schema.json#/$defs/groups
# A group with the name of a role gives its hosts that role: db, loadbalancer, web, hypervisor, vm, controller, network, compute,
# storage, router, cloud. You can add other groups, such as a site or a rack.
#
# Secrets are references: `!secret env:NAME`, `!secret file:PATH` or `!secret cmd:pass show db/app`.

db:
  #groups: [rack-a]
  data:
    galera:
      cluster_name: cloud
      #network: replication # a network of defaults.yaml. The default is `data`
      #product: mariadb # or percona (8.4 on Debian; then sst_method: xtrabackup-v2)
      #release: {version: "11.8"} # galera.upgrade installs this release. Without it, members have the release of their package sources
      #data_mount: /srv/mysql # MariaDB does not start if this is not mounted
      #datadir: /srv/mysql/data # a folder on that mount
      #buffer_pool_size: auto # computed from the host's memory, or a size such as 24G
      #log_file_size: 2G
      #join_timeout: 1800 # seconds that a joining member may go without progress
      #gcache_size: 4G # how much a member can miss and still catch up without a full copy
      #applier_threads: auto # computed from the host's CPUs, or a number
      #max_connections: 500
      #binlog_expire_days: 7
      # 1 writes each commit to disk before the client gets an answer. 0 and 2 are faster, but a power failure of all members
      # loses the commits of about one second.
      #innodb_flush_log_at_trx_commit: 1
      #flush_method: O_DIRECT
      # Own certificates for the traffic between members. The files must exist on all members. Without this, the library creates them.
      #tls:
      #  ca: /etc/mysql/tls/ca.pem
      #  cert: /etc/mysql/tls/member.pem
      #  private_key: /etc/mysql/tls/member.key
      #root_password: !secret cmd:pass show cloud/db/root # without it, root can log in only by the local socket
      #databases: [keystone, shop]
      #users:
      #  - name: keystone
      #    host: 192.0.2.% # the addresses of clients; % means all
      #    password: !secret file:~/.config/cloud/keystone # a file that only you can read
      #    grants: [ALL ON keystone.*]
      #  - name: page
      #    password: !secret env:PAGE_PASSWORD
      #    grants: [SELECT ON shop.*]
      #backup_bucket: # galera.backup copies each backup to this S3-compatible storage
      #  url: https://s3.example.org
      #  name: cloud-backups
      #  access_key: nornir
      #  secret_key: !secret cmd:pass show cloud/s3
      #backup_password: !secret cmd:pass show cloud/backups # encrypts all backups. If you lose it, you lose them
      #server_options: # other options for [mysqld]
      #  innodb_io_capacity: 2000
      #  sql_mode: TRADITIONAL
      #provider_options: # other wsrep_provider_options. With two sites, give each site its own segment
      #  gmcast.segment: 1
      #  pc.weight: 2

loadbalancer:
  data:
    loadbalancer:
      virtual_address: 192.0.2.20 # clients connect to this address
      #name: db.example.internal # all hosts get it in /etc/hosts
      #public: null # only for the controller of a cloud: see `nornir-stack init --cloud`
      #network: data
      #keepalived: # several load balancers share the virtual IP
      #  virtual_router_id: 51 # unique in the network
      #  secret: !secret cmd:pass show cloud/vrrp # 4 to 8 letters and digits
      #  preempt: false # true returns the address to lb1 when lb1 comes back, which interrupts clients again
      #stats_socket: /run/haproxy/admin.sock
      listeners:
        reads:
          port: 3306
          mode: balanced
          #balance: leastconn # or roundrobin
          #weights: {db1: 2} # the others have 1
          #allow_donors: false # true keeps a member in service while it sends a full copy to another
        writes: # one member gets all connections, the others are backups in the order of hosts.yaml. OpenStack needs this
          port: 3307
          mode: single-writer

#web:
#  data:
#    web:
#      page: /var/www/html/index.php
#      database: shop
#      table: orders
#      db_host: dbcluster1.example.net
#      db_port: 3306
#      user: page
#      password: !secret env:PAGE_PASSWORD

#router:
#  username: admin
#  password: !secret env:ROUTER_PASSWORD

#rack-a:
#  data:
#    rack: A # your own data
