from .change_secret import change_secret as change_secret
from .cloud import deploy_cloud as deploy_cloud
from .database import deploy_database as deploy_database
