from .load_balancers import deploy_load_balancers as deploy_load_balancers
from .load_balancers import load_balancer as load_balancer
from .plan import LoadBalancerState as LoadBalancerState
from .settings import OctaviaSettings as OctaviaSettings
