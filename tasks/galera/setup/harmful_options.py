"""Values of server options with which members differ, or their data or binary logs cannot be used.

The tables follow MariaDB's pages "Known Limitations", "Configuring MariaDB Galera Cluster" and "Galera Cluster System Variables", and
the options for binary logs and replication in `mariadbd --help --verbose`. Galera's appliers obey those of a replica.
"""

import re
from collections.abc import Mapping

_ON, _OFF = ("ON", "1", "TRUE", "YES"), ("OFF", "0", "FALSE", "NO")
_UNSET = ("",)
_FILTERS = (
    "binlog_do_db",
    "binlog_ignore_db",
    "replicate_do_db",
    "replicate_do_table",
    "replicate_ignore_db",
    "replicate_ignore_table",
    "replicate_rewrite_db",
    "replicate_wild_do_table",
    "replicate_wild_ignore_table",
)
_INNODB_ONLY = "Galera does not replicate the rows of other engines."
_ROWS_ONLY = "A statement can change other rows on each member."
_CASCADES = "Other members would not cascade a delete or an update."

# Option: the safe values, with the usual one first, and the harm of all others.
_RULES: Mapping[str, tuple[tuple[str, ...], str]] = {
    # Some changes do not reach all members.
    **dict.fromkeys(_FILTERS, (_UNSET, "Galera obeys this filter, so members would have different rows.")),
    "replicate_events_marked_for_skip": (("REPLICATE",), "Members would skip changes."),
    "wsrep_osu_method": (("TOI",), "A schema change would stay on one member. Set RSU only in the session that needs it."),
    "default_storage_engine": (("InnoDB",), _INNODB_ONLY),
    "enforce_storage_engine": (("InnoDB", ""), _INNODB_ONLY),
    "skip_grant_tables": (_OFF, "The member could not apply changes of accounts."),
    "wsrep_sst_method": (
        ("mariabackup", "rsync", "xtrabackup-v2", "rsync_wan", "clone"),
        "A member would join without all data.",
    ),
    "wsrep_start_position": (("", "00000000-0000-0000-0000-000000000000:-1"), "The member would skip or repeat commits."),
    # Members apply a change in different ways, or hide that they cannot.
    "binlog_format": (("ROW",), _ROWS_ONLY),
    "wsrep_forced_binlog_format": (("NONE", "ROW"), _ROWS_ONLY),
    "binlog_row_image": (("FULL",), "Galera needs whole rows to find conflicts."),
    "innodb_autoinc_lock_mode": (("2",), "Parallel appliers deadlock with other modes."),
    "secure_timestamp": (("NO", "SUPER", "REPLICATION"), "A schema change would fill columns with each member's own time."),
    "slave_exec_mode": (("STRICT",), "A member with other rows would keep running."),
    "slave_skip_errors": (("OFF", ""), "A member that cannot apply a change would keep running."),
    "slave_run_triggers_for_rbr": (("NO", "0"), "Triggers would run again on other members, and write other rows."),
    "slave_type_conversions": (_UNSET, "A member with another column type would store other values."),
    "wsrep_certify_nonpk": (_ON, "Galera would not find conflicts in tables without a primary key."),
    "wsrep_slave_fk_checks": (_ON, _CASCADES),
    "wsrep_applier_fk_checks": (_ON, _CASCADES),
    "wsrep_dirty_reads": (_OFF, "A member outside of the cluster would answer with old rows."),
    "log_output": (("FILE", "NONE"), "Galera supports query logs only in files."),
    # The data or the binary logs cannot be used.
    "innodb_doublewrite": ((*_ON, "FAST"), "A power cut can leave a torn page, and the data of the member unreadable."),
    "innodb_force_recovery": (("0",), "It is for the rescue of one server by hand, and can damage the data for good."),
    "log_slave_updates": (_ON, "A restore would miss the commits of other members."),
    "log_replica_updates": (_ON, "A restore would miss the commits of other members."),
    "binlog_checksum": (("CRC32",), "A restore could not notice damage in a binary log."),
    "encrypt_binlog": (_OFF, "A restore cannot read such logs. galera.backup_password encrypts their copies."),
    "binlog_encryption": (_OFF, "A restore cannot read such logs."),
    "binlog_storage_engine": (_UNSET, "Galera and the restore need binary logs in files."),
}
_STATEMENT_OPTIONS = ("init_connect", "init_slave")
_LOCAL_SESSION = re.compile(r"\b(sql_log_bin|wsrep_on|wsrep_osu_method|binlog_format)\b", re.IGNORECASE)

# Galera sends a schema change as a statement. With other values it has another effect, or an SST cannot be read.
SHARED_OPTIONS = (
    "character_set_server",
    "collation_server",
    "default_time_zone",
    "explicit_defaults_for_timestamp",
    "innodb_default_row_format",
    "innodb_force_primary_key",
    "innodb_page_size",
    "innodb_strict_mode",
    "lower_case_table_names",
    "sql_mode",
    "wsrep_gtid_domain_id",
    "wsrep_gtid_mode",
    "wsrep_mode",
)
CHECKED_OPTIONS = (*_RULES, *_STATEMENT_OPTIONS)


def describe_harm(name: str, value: object) -> str:
    """Say which value an option needs, and why. The text is empty if this value is safe.

    Args:
        name: As the server accepts it: also with `skip-` or `loose-` before it, or only its beginning.
    """
    option, text = _resolve(name, str(value))
    if option in _STATEMENT_OPTIONS and (variable := _LOCAL_SESSION.search(text)):
        return f"must not set {variable[0]}. The writes of clients would not reach all members, or no backup."
    if option not in _RULES:
        return ""
    safe, harm = _RULES[option]
    if text.upper() in map(str.upper, safe):
        return ""
    return f"must be {safe[0]}. {harm}" if safe[0] else f"must not be set. {harm}"


def find_harmful(options: Mapping[str, object]) -> list[str]:
    """Return a sentence for each harmful value among the options or variables of a server."""
    harms = {name: describe_harm(name, value) for name, value in options.items()}
    return [f"{name} {harm}" for name, harm in harms.items() if harm]


def _resolve(name: str, value: str) -> tuple[str, str]:
    """Return the whole name of an option and its effective value. The name is empty if this module has no rule for it."""
    option = re.sub(r"^(loose_|enable_)+", "", name.lower().replace("-", "_"))
    negated = re.sub(r"^(skip|disable)_", "", option)
    if negated != option and not _complete(option):
        return _complete(negated), "ON" if value.upper() in _OFF else "OFF"
    return _complete(option), value


def _complete(beginning: str) -> str:
    """Return the only option that begins so. One word, such as `innodb`, is another option or ambiguous."""
    names = [name for name in CHECKED_OPTIONS if name.startswith(beginning)]
    return names[0] if len(names) == 1 and "_" in beginning else ""
