from .endpoint import fix_endpoint as fix_endpoint
from .s3 import S3Check as S3Check
from .s3 import S3Keys as S3Keys
from .s3 import check_s3 as check_s3
from .s3 import deploy_s3 as deploy_s3
from .s3 import s3_keys as s3_keys
from .stat import AccountStatus as AccountStatus
from .stat import account_status as account_status
