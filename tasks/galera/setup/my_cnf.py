"""Compute the values for a member's configuration file. The options are in `templates/my.cnf.j2`."""

import re
from collections.abc import Sequence
from pathlib import Path

from nornir_stack import UsageError
from nornir_stack.tasks.galera.member.vendors import Product
from nornir_stack.tasks.galera.settings import LIBRARY_TLS, Galera
from nornir_stack.tasks.galera.setup.provider_options import provider_problems
from nornir_stack.tasks.galera.setup.refused_options import option_problems
from nornir_stack.tasks.system.door import render_own_file

_MIB = 1 << 20
_MOST_THREADS = 16
_SECONDS_A_DAY = 86_400
_PLAIN = re.compile(r"[\w./:,@%+=*-]*", re.ASCII)  # MariaDB reads these characters as they are
_ESCAPES = str.maketrans({"\\": r"\\", '"': r"\"", "\n": r"\n", "\r": r"\r", "\t": r"\t"})


def auto_buffer_pool_size(memory: int) -> int:
    """Return the size of InnoDB's buffer pool in bytes, for a host with `memory` bytes that only runs the database.

    512 MiB stay for the system. Of the rest the pool gets half if the host has less than 4 GiB, else 70 %. The result is a multiple
    of 128 MiB, because InnoDB resizes the pool in such chunks (innodb_buffer_pool_chunk_size).
    """
    left = max(memory - 512 * _MIB, 0)
    share = left // 2 if memory < 4096 * _MIB else left * 7 // 10
    return max(share // (128 * _MIB), 1) * 128 * _MIB


def auto_applier_threads(cpus: int) -> int:
    """Return twice the number of processors, at most 16. More threads only wait for each other (Galera manual, "wsrep_slave_threads")."""
    return max(1, min(2 * cpus, _MOST_THREADS))


def quote_value(value: object) -> str:
    """Return a value as my.cnf must have it, so that the server reads exactly this value.

    Without quotes MariaDB cuts a value at `#` and replaces backslashes (mysys/my_default.c).
    """
    text = str(value)
    return text if _PLAIN.fullmatch(text) else f'"{text.translate(_ESCAPES)}"'


def render_config(
    galera: Galera,
    product: Product,
    *,
    name: str,
    members: Sequence[str],
    memory: int,
    cpus: int,
    donors: str = "",
    accepts_plain: bool = False,
    serves_openstack: bool = False,
) -> str:
    """Render the file for the member `name`.

    Args:
        members: The addresses of all members, in declared order.
        memory: The memory of the host in bytes.
        donors: The value of wsrep_sst_donor.
        accepts_plain: With `tls`, also accept members that do not encrypt (socket.dynamic).
        serves_openstack: The cluster has the databases of OpenStack's services.

    Raises:
        UsageError: `server_options` or `provider_options` have options that are not allowed. The message names all of them.
    """
    refused = [f"galera.server_options.{name} {reason}" for name, reason in option_problems(galera.server_options).items()]
    refused += [
        f"galera.provider_options.{name} {reason}" for name, reason in provider_problems(galera.provider_options).items()
    ]
    if refused:
        raise UsageError("\n".join(refused))
    values = {
        "own_options": galera.vendor.own_options,
        "datadir": quote_value(galera.datadir),
        "bind_address": f"127.0.0.1,{galera.address}",
        "max_connections": galera.max_connections,
        "innodb_flush_log_at_trx_commit": galera.innodb_flush_log_at_trx_commit,
        "innodb_flush_method": galera.flush_method,
        "innodb_buffer_pool_size": int(
            auto_buffer_pool_size(memory) if galera.buffer_pool_size == "auto" else galera.buffer_pool_size
        ),
        "innodb_log_file_size": int(galera.log_file_size),
        "binlog_expire_logs_seconds": galera.binlog_expire_days * _SECONDS_A_DAY,
        "wsrep_provider": product.provider,
        "wsrep_cluster_name": quote_value(galera.cluster_name),
        "members": list(members),
        "wsrep_node_name": name,
        "wsrep_node_address": str(galera.address),
        "threads_name": galera.vendor.threads_option,
        "threads": auto_applier_threads(cpus) if galera.applier_threads == "auto" else galera.applier_threads,
        "wsrep_sst_method": galera.sst_method,
        "wsrep_sst_donor": donors,
        "provider_options": quote_value("; ".join(provider_options(galera, accepts_plain=accepts_plain))),
        "ssl": {"ca": galera.tls.ca, "cert": galera.tls.cert, "key": galera.tls.private_key} if galera.tls else None,
        "sst_encryption": sst_encryption(galera),
        "ssl_for_clients": galera.tls != LIBRARY_TLS or serves_openstack,  # other clients do not know the CA of this library
        "serves_openstack": serves_openstack,
        "server_options": [(name, quote_value(value)) for name, value in sorted(galera.server_options.items())],
    }
    return render_own_file(Path(__file__).parent.with_name("templates") / "my.cnf.j2", values)


def sst_encryption(galera: Galera) -> list[tuple[str, object]]:
    """List the options of [sst] that encrypt a state transfer, with their values."""
    if not galera.tls:
        return []
    mode, ca, cert, key = galera.vendor.sst_encryption
    return [("encrypt", mode), (ca, galera.tls.ca), (cert, galera.tls.cert), (key, galera.tls.private_key)]


def provider_options(galera: Galera, *, accepts_plain: bool = False) -> list[str]:
    """List the `wsrep_provider_options`: ours, and those of the inventory. With `galera.tls` members encrypt (socket.ssl_*)."""
    options = [f"gcache.size={int(galera.gcache_size)}"]
    if galera.tls:
        options += [
            f"socket.ssl_ca={galera.tls.ca}",
            f"socket.ssl_cert={galera.tls.cert}",
            f"socket.ssl_key={galera.tls.private_key}",
            *(["socket.dynamic=true"] if accepts_plain else []),
        ]
    return options + [f"{name}={value}" for name, value in sorted(galera.provider_options.items())]
