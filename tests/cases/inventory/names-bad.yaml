fact: host and group names that could not be typed, resolved or told apart are refused
hosts: |
  db_1: {hostname: 10.77.0.11, groups: [db]}
  -db2: {hostname: 10.77.0.12, groups: [db]}
  web: {hostname: 10.77.0.13}
  lb1: {hostname: 10.77.0.21, groups: [loadbalancer]}
  db5.: {hostname: 10.77.0.15, groups: [db]}
  core_sw1: {hostname: 10.77.0.16}
  ../sw2: {hostname: 10.77.0.17}
groups: |
  db: {data: {galera: {cluster_name: shop}}}
  web: {data: {vars: {colour: blue}}}
  "all,of them": {}
  everyone: {}
  loadbalancer:
    data:
      loadbalancer:
        virtual_address: 10.77.0.20
        listeners: {reads: {port: 3306}}
problems:
  - 'hosts.yaml:1: host name ''db_1'': letters, digits, hyphens and dots only (RFC 1123)'
  - 'hosts.yaml:2: host name ''-db2'': letters, digits, hyphens and dots only (RFC 1123)'
  - 'hosts.yaml:3: host name ''web'' is also the name of a group'
  - 'hosts.yaml:5: host name ''db5.'': letters, digits, hyphens and dots only (RFC 1123)'
  - 'hosts.yaml:7: host name ''../sw2'': letters, digits, hyphens, dots and underscores only'
  - 'groups.yaml:3: group name ''all,of them'': letters, digits, hyphens, dots and underscores only'
  - 'groups.yaml:4: group name ''everyone'' is reserved: it means all hosts'
