"""The door of `storage`: other domains import from here, and from no other module of it.

Other domains use these for volume groups and NFS, and for what all backups share: transport, expiry, buckets and the last record.
"""

lazy from nornir_stack.tasks.storage.backups.between_hosts import (
    RECEIVE_UNIT,
    new_tls_identity,
    socat_send,
    start_receiver,
    tls_client,
    tls_server,
    wait_received,
)
lazy from nornir_stack.tasks.storage.backups.bucket_settings import BackupBucket
lazy from nornir_stack.tasks.storage.backups.expiry import LABEL_TIME, Retention, parse_age
lazy from nornir_stack.tasks.storage.backups.last_backup import LAST_BACKUP, LastBackup, parse_record as parse_backup_record
lazy from nornir_stack.tasks.storage.backups.s3 import list_names as list_bucket_names
lazy from nornir_stack.tasks.storage.backups.transient_unit import (
    RUN_DIRECTORY as BACKUP_RUN_DIRECTORY,
    DAY_SECONDS,
    run_transient_unit,
    show_unit_transfer,
)
lazy from nornir_stack.tasks.storage.backups.versions import keep_versions
lazy from nornir_stack.tasks.storage.lvm import volume_groups
lazy from nornir_stack.tasks.storage.nfs import nfs_exports
lazy from nornir_stack.tasks.storage.settings import Storage, TRANSFER_PORT
