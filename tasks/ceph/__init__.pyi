from .deploy import deploy as deploy
from .pools import pool as pool
from .settings import CEPH as CEPH
from .settings import Ceph as Ceph
from .status import status as status
from .unfreeze import unfreeze as unfreeze
