from .alertmanager import alertmanager as alertmanager
from .deploy import deploy as deploy
from .exporters import mysqld_exporter as mysqld_exporter
from .exporters import node_exporter as node_exporter
from .prometheus import prometheus as prometheus
from .prometheus import target_status as target_status
from .settings import MONITORING as MONITORING
from .settings import Monitoring as Monitoring
