"""Options that `galera.server_options` must not have, and options with a known risk.

Tested with MariaDB 10.11.19: it ignores options that were removed, and warns. MySQL 8 and Percona XtraDB Cluster 8 do not start.
"""

import re
from collections.abc import Mapping

from nornir_stack.tasks.galera.setup.harmful_options import describe_harm
from nornir_stack.tasks.galera.setup.provider_options import provider_problems

# These would contradict our file or endanger the cluster. Each has its own setting, or no use.
REFUSED: Mapping[str, str] = {
    "innodb_locks_unsafe_for_binlog": (
        "was removed. MariaDB ignores it since 10.5; MySQL 8 and Percona 8 do not start with it."
        " Use transaction_isolation = READ-COMMITTED if gap locks are a problem."
    ),
    "innodb_log_files_in_group": "was removed. There is one redo log since MariaDB 10.5. Use galera.log_file_size.",
    "wsrep_cluster_address": "is built from the members in the inventory. An empty gcomm:// starts a second cluster.",
    "wsrep_new_cluster": "starts a second cluster at every restart. galera.deploy bootstraps the cluster once.",
    "wsrep_on": "is always on.",
    "wsrep_recover": "ends the server at each start. galera.recover uses it when it is necessary.",
    "wsrep_provider_options": "is set by galera.provider_options.",
    "wsrep_sst_auth": "is not necessary. mariabackup logs in by the socket.",
    "binlog_format": "must be ROW. Galera replicates only row events.",
    "innodb_autoinc_lock_mode": "must be 2. Parallel appliers deadlock with other modes.",
    "default_storage_engine": "must be InnoDB. Galera does not replicate other engines.",
    "datadir": "is set by galera.datadir.",
    "wsrep_node_name": "is the name of the host.",
    "wsrep_node_address": "is set by galera.address.",
    "wsrep_cluster_name": "is set by galera.cluster_name.",
}

WARNED: Mapping[str, str] = {
    # source: MariaDB's page "Binary Log Group Commit and InnoDB Flushing Performance"; measured by test_galera_recover_durability
    "sync_binlog": "unless this is 1, a power cut of all members loses the last commits, even with innodb_flush_log_at_trx_commit = 1.",
    "query_cache_type": "the query cache is not consistent between members.",
    "wsrep_sync_wait": "this makes every read wait for the cluster. Set it only in the sessions that need it.",
    "pxc_strict_mode": "modes below ENFORCING allow tables that Galera cannot replicate.",
}


def option_problems(options: Mapping[str, object]) -> dict[str, str]:
    """Map each option that is not allowed to the reason. The server also accepts the beginning of a name."""
    found = {}
    for name, value in options.items():
        option = normalize_name(name)
        reasons = [reason for one, reason in REFUSED.items() if one.startswith(option)]
        if option.startswith("wsrep_provider_"):  # MariaDB 11.8 has a variable for each option of the provider
            provider_option = option.removeprefix("wsrep_provider_").replace("_", ".", 1)
            reasons += provider_problems({provider_option: value}).values()
        if reason := next(iter(reasons), "") or describe_harm(name, value):
            found[name] = reason
    return found


def option_warnings(options: Mapping[str, object]) -> dict[str, str]:
    """Map each risky option to its risk."""
    return {name: WARNED[normalize_name(name)] for name in options if normalize_name(name) in WARNED}


def normalize_name(name: str) -> str:
    """Return the one spelling of an option's name that this module uses."""
    return re.sub(r"^(loose_|skip_(?=wsrep)|disable_|enable_)+", "", name.lower().replace("-", "_"))
