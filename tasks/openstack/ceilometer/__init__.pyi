from .mongodb_compact import compact_mongodb as compact_mongodb
from .mongodb_prune import DatabaseSize as DatabaseSize
from .mongodb_prune import mongodb_size as mongodb_size
from .mongodb_prune import prune_mongodb as prune_mongodb
from .retention import retention as retention
from .settings import CeilometerSettings as CeilometerSettings
