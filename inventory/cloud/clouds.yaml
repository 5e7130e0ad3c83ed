# How nornir-stack reaches the cloud. `site.deploy_cloud` writes a file for users: access/clouds.yaml.
clouds:
  lab:
    region_name: RegionOne
    interface: internal
    cacert: inventory/cloud/access/ca.pem # the first run writes it
    auth:
      auth_url: https://services.lab.internal:5000/v3
      username: admin
      project_name: admin
      user_domain_name: Default
      project_domain_name: Default
