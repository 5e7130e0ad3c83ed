"""The door of `galera`: other domains import from here, and from no other module of it.

Other domains use these to deploy, back up and judge a cluster, and to give their services accounts in it.
"""

lazy from nornir_stack.tasks.galera.backups.in_cloud_backup import (
    manifest_problem as database_manifest_problem,
    plan_embedded_backup,
)
lazy from nornir_stack.tasks.galera.backups.observe import product_blockers as database_product_blockers
lazy from nornir_stack.tasks.galera.backups.restore_plan import RestoreRequest
lazy from nornir_stack.tasks.galera.deploy import deploy as deploy_galera, form_cluster as form_galera_cluster, prepare_members
lazy from nornir_stack.tasks.galera.health_endpoint import SOCKET as HEALTH_SOCKET
lazy from nornir_stack.tasks.galera.listener_probe import MEMBERS_ANSWER, read_listeners
lazy from nornir_stack.tasks.galera.member.declared import DB
lazy from nornir_stack.tasks.galera.member.observe import member_status
lazy from nornir_stack.tasks.galera.member.summary import summarize_member
lazy from nornir_stack.tasks.galera.recover import recover as recover_galera
lazy from nornir_stack.tasks.galera.replace_ca import (
    check_authority_change as check_galera_authority_change,
    has_library_authority as has_galera_authority,
    replace_authority as replace_galera_authority,
)
lazy from nornir_stack.tasks.galera.restore import restore_cluster as restore_galera
lazy from nornir_stack.tasks.galera.settings import (
    BINLOG_PORT,
    BACKUP_FOLDER as GALERA_BACKUP_FOLDER,
    LIBRARY_TLS as GALERA_TLS,
    Galera,
)
lazy from nornir_stack.tasks.galera.setup.accounts import quote_identifier
lazy from nornir_stack.tasks.galera.setup.certificates import (
    certificates as galera_certificates,
    is_managed as has_library_certificates,
    write_certificates as write_galera_certificates,
)
lazy from nornir_stack.tasks.galera.setup.clear_text import require_encryption as require_galera_encryption
lazy from nornir_stack.tasks.galera.setup.install import (
    install_packages as install_galera_packages,
    write_config as write_galera_config,
)
lazy from nornir_stack.tasks.galera.setup.owned_databases import create_owned_databases
lazy from nornir_stack.tasks.galera.steps.checks import first_synced
lazy from nornir_stack.tasks.galera.steps.maintenance_hooks import MEMBER_UPKEEP
lazy from nornir_stack.tasks.galera.steps.drain_and_restart import return_to_service as return_member_to_service
lazy from nornir_stack.tasks.galera.steps.shutdown import (
    SHUTDOWN_HOSTS as DATABASE_SHUTDOWN_HOSTS,
    SKIPPED as SKIPPED_HOSTS,
    require_database_can_stop,
    stop_database,
)
lazy from nornir_stack.tasks.galera.backups.bucket import is_copy_bucket
