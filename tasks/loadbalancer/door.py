"""The door of `loadbalancer`: other domains import from here, and from no other module of it.

Other domains use these to deploy load balancers, to drain their backends, and to read who has the virtual IP.
"""

lazy from nornir_stack.tasks.loadbalancer.deploy import deploy as deploy_loadbalancer, describe_listeners
lazy from nornir_stack.tasks.loadbalancer.haproxy import (
    check_config as check_haproxy_config,
    haproxy as configure_haproxy,
    install_on_new_host as install_haproxy,
)
lazy from nornir_stack.tasks.loadbalancer.haproxy_config import CLOUD_PROXY_PORT, find_listener
lazy from nornir_stack.tasks.loadbalancer.backend_states import (
    AdminState as BackendAdminState,
    HaproxyState,
    backend_status,
    set_server as set_backend_state,
)
lazy from nornir_stack.tasks.loadbalancer.keepalived import VirtualIpStatus, virtual_ip_problems, virtual_ip_status
lazy from nornir_stack.tasks.loadbalancer.keepalived_config import require_vrrp_secrets
lazy from nornir_stack.tasks.loadbalancer.lan_watch import HOOK as LAN_WATCH_HOOK, UNIT as LAN_WATCH_UNIT
lazy from nornir_stack.tasks.loadbalancer.maintenance_hooks import BALANCER_UPKEEP
lazy from nornir_stack.tasks.loadbalancer.settings import (
    PEER_PORT as BALANCER_PEER_PORT,
    METRICS_PORT as HAPROXY_METRICS_PORT,
    LOADBALANCER,
    LoadBalancer,
    check_ports as health_check_ports,
    load_balancers,
)
lazy from nornir_stack.tasks.loadbalancer.single_virtual_ip import ADDRESS_UNITS as VIRTUAL_IP_UNITS
