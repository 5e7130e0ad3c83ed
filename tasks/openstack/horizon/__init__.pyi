from .settings import HorizonSettings as HorizonSettings
from .tune import PageTiming as PageTiming
from .tune import check_login as check_login
from .tune import tune as tune
