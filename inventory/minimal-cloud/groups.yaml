controller: {}
network: {}
storage: {}
compute: {}
cloud: {}
