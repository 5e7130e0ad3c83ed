# How nornir-stack reaches the cloud. `site.deploy_cloud` writes a file for users: access/clouds.yaml.
clouds:
  cloud1:
    region_name: RegionOne
    interface: internal # the private network. The public endpoints use HTTPS
    auth:
      auth_url: http://services.cloud1.internal:5000/v3
      username: admin
      project_name: admin
      user_domain_name: Default
      project_domain_name: Default
