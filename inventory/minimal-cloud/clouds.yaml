# For openstacksdk, and for `openstack --os-cloud cloud1`, which asks for the password.
clouds:
  cloud1:
    region_name: RegionOne
    interface: internal # the private network. The public endpoints use HTTPS
    auth:
      auth_url: http://cloud.example.net:5000/v3
      username: admin
      project_name: admin
      user_domain_name: Default
      project_domain_name: Default
