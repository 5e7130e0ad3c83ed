"""The options of Galera's provider, for `galera.provider_options`.

The names are those that Galera 26.4 lists in `wsrep_provider_options`. A server does not start with an unknown one.
"""

from collections.abc import Mapping

from nornir_stack.text import did_you_mean

KNOWN = frozenset(
    [
        "base_dir",
        "base_host",
        "base_port",
        "cert.log_conflicts",
        "cert.optimistic_pa",
        "debug",
        "evs.auto_evict",
        "evs.causal_keepalive_period",
        "evs.debug_log_mask",
        "evs.delay_margin",
        "evs.delayed_keep_period",
        "evs.inactive_check_period",
        "evs.inactive_timeout",
        "evs.info_log_mask",
        "evs.install_timeout",
        "evs.join_retrans_period",
        "evs.keepalive_period",
        "evs.max_install_timeouts",
        "evs.send_window",
        "evs.stats_report_period",
        "evs.suspect_timeout",
        "evs.use_aggregate",
        "evs.user_send_window",
        "evs.version",
        "evs.view_forget_timeout",
        "gcache.dir",
        "gcache.keep_pages_size",
        "gcache.mem_size",
        "gcache.name",
        "gcache.page_size",
        "gcache.recover",
        "gcomm.thread_prio",
        "gcs.fc_debug",
        "gcs.fc_factor",
        "gcs.fc_limit",
        "gcs.fc_master_slave",
        "gcs.fc_single_primary",
        "gcs.max_packet_size",
        "gcs.max_throttle",
        "gcs.recv_q_hard_limit",
        "gcs.recv_q_soft_limit",
        "gcs.sync_donor",
        "gcs.vote_policy",
        "gmcast.listen_addr",
        "gmcast.mcast_addr",
        "gmcast.mcast_ttl",
        "gmcast.peer_timeout",
        "gmcast.segment",
        "gmcast.time_wait",
        "gmcast.version",
        "ist.recv_addr",
        "ist.recv_bind",
        "pc.announce_timeout",
        "pc.checksum",
        "pc.linger",
        "pc.npvo",
        "pc.recovery",
        "pc.version",
        "pc.wait_prim",
        "pc.wait_prim_timeout",
        "pc.weight",
        "protonet.backend",
        "protonet.version",
        "repl.causal_read_timeout",
        "repl.commit_order",
        "repl.key_format",
        "repl.max_ws_size",
        "repl.proto_max",
        "socket.checksum",
        "socket.recv_buf_size",
        "socket.send_buf_size",
    ]
)
REFUSED: Mapping[str, str] = {
    "gcache.size": "is set by galera.gcache_size.",
    "pc.bootstrap": "starts a second cluster. galera.recover makes a component Primary.",
    "pc.ignore_quorum": "lets both sides of a split accept writes.",
    "pc.ignore_sb": "lets both sides of a split accept writes.",
}
# Option: the safe values, and the harm of all others (Galera manual, "Galera Parameters").
_SAFE_VALUES: Mapping[str, tuple[tuple[str, ...], str]] = {
    "pc.npvo": (("false", "no", "off", "0"), "When two Primary components meet, the newer one would win with its other rows."),
    "repl.commit_order": (("3",), "Members would commit in different orders, and lose their position in a crash."),
    "socket.checksum": (("2", "1"), "A member would apply a write set that the network has damaged."),
}


def provider_problems(options: Mapping[str, object]) -> dict[str, str]:
    """Map each option that is not allowed to the reason."""
    found = {}
    for name, value in options.items():
        if name.startswith("socket.ssl") or name == "socket.dynamic":
            found[name] = "is set by galera.tls."
        elif name in REFUSED:
            found[name] = REFUSED[name]
        elif name in _SAFE_VALUES:
            safe, harm = _SAFE_VALUES[name]
            if str(value).lower() not in safe:
                found[name] = f"must be {safe[0]}. {harm}"
        elif name not in KNOWN:
            found[name] = f"is unknown to Galera{did_you_mean(name, KNOWN)}"
    return found
