dangerous:
  tasks/loadbalancer/deploy.py:
    danger: Orders the changes of load balancers that serve clients.
    tests: [tests/unit/loadbalancer/test_deploy.py, tests/unit/site/test_growth.py]
  tasks/loadbalancer/haproxy.py:
    danger: Overwrites haproxy.cfg, and reloads HAProxy.
    tests: [tests/unit/loadbalancer/test_haproxy_guards.py, tests/unit/loadbalancer/test_haproxy.py]
  tasks/loadbalancer/backend_states.py:
    danger: Drains backends, and ends the sessions of clients.
    tests: [tests/unit/loadbalancer/test_haproxy_guards.py]
    survivors:
      "backend_status: no call: node.gate.wait(_CHECK_PAUSE, 'the result of a health check')":
        It is only the pause between two reads. The heavy test_backend_status.py fails without it.
  tasks/loadbalancer/haproxy_state_file.py:
    danger: Decides which backends get no clients after a restart of HAProxy.
    tests: [tests/unit/loadbalancer/test_haproxy_guards.py]
  tasks/loadbalancer/keepalived.py:
    danger: Overwrites keepalived.conf, and stops or removes keepalived.
    tests: [tests/unit/loadbalancer/test_deploy.py]
  tasks/loadbalancer/keepalived_config.py:
    danger: Decides whether a load balancer may take the virtual IP.
    tests: [tests/unit/loadbalancer/test_keepalived.py]
    survivors:
      "find_pair: no refusal: raise UsageError(f'{name}: loadbalancer.keepalived is not set')":
        The only caller, the task keepalived, has skipped such a host before. The check narrows the type.
  tasks/loadbalancer/lan_watch.py:
    danger: Decides which answers keep the virtual IPs on a load balancer.
    tests: [tests/unit/loadbalancer/test_lan_watch.py]
  tasks/loadbalancer/single_virtual_ip.py:
    danger: Adds and removes the virtual IP of a single load balancer.
    tests: [tests/unit/loadbalancer/test_deploy.py]
