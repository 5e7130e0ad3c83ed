# Roles: `controller` runs the APIs, `network` and `compute` the instances, `storage` volumes and objects. `cloud` is the API itself.
controller: {}
db: {} # the databases of the services
loadbalancer: {} # the virtual IPs
network: {}
compute: {}
storage: {}
cloud: {}
