from .archive_policies import ArchivePolicy as ArchivePolicy
from .archive_policies import archive_policy as archive_policy
from .archive_policies import list_archive_policies as list_archive_policies
