# The roles of a machine, those of its control VM, and the API of the cloud.
compute: {}
ceph: {}
network: {}

controller: {}
storage: {}
db: {}
loadbalancer: {}

cloud: {}
