from .backup import backup as backup
from .change_secret import change_secret as change_secret
from .cloud import deploy_cloud as deploy_cloud
from .database import deploy_database as deploy_database
from .list_backups import list_backups as list_backups
from .list_backups import verify_backups as verify_backups
from .restore import restore as restore
from .settings import BackupSettings as BackupSettings
