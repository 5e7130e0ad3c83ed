"""The door of `loadbalancer`: other domains import from here, and from no other module of it.

Other domains use these to deploy load balancers, to drain their backends, and to read who has the virtual IP.
"""

lazy from nornir_stack.tasks.loadbalancer.deploy import deploy, describe_listeners
lazy from nornir_stack.tasks.loadbalancer.haproxy import check_config, haproxy, install_on_new_host
lazy from nornir_stack.tasks.loadbalancer.haproxy_config import (
    CLOUD_PROXY_PORT,
    DATABASE_PORT,
    METRICS_PORT,
    PEER_PORT,
    endpoint,
    find_listener,
    list_backends,
)
lazy from nornir_stack.tasks.loadbalancer.haproxy_runtime import (
    AdminState,
    HaproxyState,
    backend_status,
    haproxy_problems,
    set_server,
)
lazy from nornir_stack.tasks.loadbalancer.keepalived import VirtualIpStatus, virtual_ip_problems, virtual_ip_status
lazy from nornir_stack.tasks.loadbalancer.keepalived_config import require_vrrp_secrets
lazy from nornir_stack.tasks.loadbalancer.settings import LOADBALANCER, LoadBalancer, check_ports, load_balancers
lazy from nornir_stack.tasks.loadbalancer.upkeep import BALANCER_UPKEEP
lazy from nornir_stack.tasks.loadbalancer.virtual_ip import PUBLIC_UNIT, UNIT
