from .deploy import deploy as deploy
from .deploy import read_answers as read_answers
from .run import Progress as Progress
from .run import status as status
from .settings import PackstackSettings as PackstackSettings
