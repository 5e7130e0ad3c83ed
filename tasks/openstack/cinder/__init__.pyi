from .diagnose import diagnose as diagnose
from .volume_node import service_status as service_status
