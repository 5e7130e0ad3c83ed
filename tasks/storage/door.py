"""The door of `storage`: other domains import from here, and from no other module of it.

Other domains use these for volume groups and NFS, and for what all backups share: expiry, buckets and the last record.
"""

lazy from nornir_stack.tasks.storage.backups.bucket import BackupBucket
lazy from nornir_stack.tasks.storage.backups.expiry import LABEL_TIME, Retention, parse_age
lazy from nornir_stack.tasks.storage.backups.last_backup import LAST_BACKUP, LastBackup, format_record, parse_record
lazy from nornir_stack.tasks.storage.lvm import volume_groups
lazy from nornir_stack.tasks.storage.nfs import nfs_exports
lazy from nornir_stack.tasks.storage.settings import Storage
