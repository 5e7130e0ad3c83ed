from .apply import CONFIGURED as CONFIGURED
from .apply import AppliedConfig as AppliedConfig
from .apply import apply as apply
from .apply import edit_file as edit_file
from .settings import ConfigSettings as ConfigSettings
