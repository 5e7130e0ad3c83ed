dangerous:
  tasks/openstack/octavia/load_balancers.py:
    danger: Deletes members of a load balancer.
    tests: [tests/unit/openstack/octavia/test_deploy_load_balancers.py]
    survivors:
      "load_balancer: no filter: call.action == 'create'": >-
        Only the kinds `load balancer` and `floating IP` are looked up in the set, and all their calls are `create`.
  tasks/openstack/octavia/plan.py:
    danger: Chooses the members to delete, and the order of the calls.
    tests: [tests/unit/openstack/octavia/test_deploy_load_balancers.py]
