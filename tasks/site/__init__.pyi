from .cloud import deploy_cloud as deploy_cloud
from .database import deploy_database as deploy_database
