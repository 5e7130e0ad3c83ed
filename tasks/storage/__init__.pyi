from .lvm import logical_volume as logical_volume
from .lvm import volume_group as volume_group
from .nfs import nfs_exports as nfs_exports
from .settings import STORAGE as STORAGE
from .settings import Storage as Storage
