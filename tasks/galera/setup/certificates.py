"""Certificates that this library creates, so that members encrypt replication traffic without files of the operator.

Each member has the CA with its key, and one file with its own certificate and key. The presence of this file decides whether the member
encrypts: a cluster that started without encryption has no such files until `galera.enable_tls`.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from pathlib import PurePosixPath

from nornir.core.task import Task

from nornir_stack import MySqlClient, Node, Result, Run, Secret, Stage, Survey, bind, chain, hosts, read_rows, settings_of
from nornir_stack.tasks.galera.member.declared import DB
from nornir_stack.tasks.galera.member.observe import read_member
from nornir_stack.tasks.galera.settings import LIBRARY_TLS, Galera
from nornir_stack.tasks.galera.steps.checks import members_except
from nornir_stack.tasks.keys.door import (
    is_valid_certificate,
    new_authority,
    read_recent_file,
    read_secret_file,
    write_host_certificate,
)

FOLDER = str(PurePosixPath(LIBRARY_TLS.ca).parent)
AUTHORITY = f"{FOLDER}/ca.key"  # the key and the certificate of the CA, for root only
ACCEPT_PLAIN = f"{FOLDER}/accept-unencrypted"  # exists while `galera.enable_tls` converts a cluster
NOT_LOADED = f"{FOLDER}/not-loaded"  # exists from the renewal of a certificate until the running program has read it


@dataclass(frozen=True)
class CertificateState:
    """What decides whether a member gets a certificate.

    Attributes:
        managed: Whether the certificates of this library are for this member. False if the inventory has `galera.tls`.
        in_use: Whether the member's server runs or has data. Only read without a CA, since it decides nothing otherwise.
        authority: The content of `AUTHORITY`, or None.
        accepts_plain: Whether the member accepts unencrypted connections, because `galera.enable_tls` is not complete.
    """

    managed: bool = False
    in_use: bool = False
    authority: Secret | None = None
    accepts_plain: bool = False


def is_managed(galera: Galera) -> bool:
    """Return whether this library creates the certificates. Percona XtraDB Cluster needs files of the operator."""
    return galera.tls is None and not galera.vendor.is_experimental


def has_file(node: Node, path: str) -> bool:
    """Return whether a file of this module exists."""
    return read_recent_file(node, path) is not None


def with_library_tls(node: Node, galera: Galera) -> Galera:
    """Return the settings with the library's files as `tls`, if this host has them and the inventory does not declare `tls`."""
    if is_managed(galera) and has_file(node, LIBRARY_TLS.cert):
        return replace(galera, tls=LIBRARY_TLS)
    return galera


@chain("tls", hosts=DB)
def certificates(run: Run, lost: Sequence[str] = ()) -> None:
    """Create the certificates of a new cluster, and renew those that expire soon. A running cluster keeps its mode."""
    survey = run.read(observe_certificates, members_except(lost), name="encryption", allow_missing=True)
    managed = [host for host, state in survey.items() if state.managed]
    authority = find_authority(survey)
    if not managed or (authority is None and survey.missing):  # the missing member may have the CA. The run stops later.
        return
    if authority is None and any(survey[host].in_use for host in managed):
        run.explain(["Replication traffic is not encrypted. Run galera.enable_tls, or set galera.tls to false to keep it so."])
        return
    if any(survey[host].accepts_plain for host in managed):
        run.stage("accept unencrypted", [accept_plain], hosts(*managed))
    run.include(certificate_stage(managed, authority or new_authority()))


def observe_certificates(task: Task) -> Result[CertificateState]:
    """Read the CA of this member, and whether its server is in use."""
    node = Node(task)
    if not is_managed(settings_of(node.host, Galera)):
        return node.result(CertificateState())
    authority = read_secret_file(node, AUTHORITY)
    member = None if authority else read_member(node)
    return node.result(
        CertificateState(
            managed=True,
            in_use=member is not None and (member.running or member.has_data),
            authority=authority,
            accepts_plain=has_file(node, ACCEPT_PLAIN),
        )
    )


def find_authority(survey: Survey[CertificateState]) -> Secret | None:
    """Return the CA of the cluster. None if no member has one."""
    return next((one.authority for _, one in survey.items() if one.authority), None)


def certificate_stage(names: Sequence[str], authority: Secret, *, name: str = "certificates") -> Stage:
    """Build the stage that writes the certificates of these members."""
    return Stage(name, [bind(write_certificates, authority=authority)], hosts(*names))


def accept_plain(task: Task) -> None:
    """Let the next configuration accept encrypted and unencrypted connections. Do this before the member has a certificate."""
    node = Node(task)
    node.make_directory(FOLDER, mode="0755", owner="root:root")
    node.write_file(ACCEPT_PLAIN, "galera.enable_tls is not complete. Run it again.\n")


def refuse_plain(task: Task) -> None:
    """Let the next configuration accept only encrypted connections."""
    Node(task).remove_file(ACCEPT_PLAIN)


def write_certificates(task: Task, *, authority: Secret) -> None:
    """Write the CA and the certificate of this member, if the certificate expires soon or is for another address.

    A running server that encrypts reads the new certificate without a restart.

    Args:
        authority: The key and the certificate of the CA.
    """
    node = Node(task)
    if not has_file(node, AUTHORITY):
        node.make_directory(FOLDER, mode="0755", owner="root:root")
    node.write_file(AUTHORITY, authority, mode="0600", owner="root:root")
    address = str(settings_of(node.host, Galera).address)
    write_member_certificate(node, authority, address, owner="root:mysql", reload=reload_certificate)


def write_member_certificate(
    node: Node, authority: Secret, address: str, *, owner: str, reload: Callable[[Node], None]
) -> None:
    """Write the certificate of the CA, and a new one for this host if that is necessary.

    Args:
        reload: Lets the running program read the new certificate. If it fails, the next run calls it again.
    """
    present = read_secret_file(node, LIBRARY_TLS.cert)
    is_replaced = present is not None and not is_valid_certificate(present, authority, address)
    needs_reload = is_replaced or has_file(node, NOT_LOADED)
    if is_replaced:
        node.write_file(NOT_LOADED, "The running program may still show its old certificate.\n")
    is_new = write_host_certificate(node, authority, address, ca=LIBRARY_TLS.ca, path=LIBRARY_TLS.cert, owner=owner)
    if is_new or needs_reload:
        reload(node)
    node.remove_file(NOT_LOADED)


def authority_for_renewal(node: Node) -> Secret | None:
    """Return the CA if this member's certificate expires soon, or if its renewal is not complete. Else return None.

    The inventory may have a new address, but until `galera.change_address` the member needs the certificate for its old one.
    """
    authority, present = read_secret_file(node, AUTHORITY), read_secret_file(node, LIBRARY_TLS.cert)
    if not (authority and present):
        return None
    is_complete = is_valid_certificate(present, authority) and not has_file(node, NOT_LOADED)
    return None if is_complete else authority


def reload_certificate(node: Node) -> None:
    """Let a running provider read its certificate again. It has this option since Galera 26.4.8.

    With the plugin wsrep-provider of MariaDB 11.8, each option is a variable, and the string of options cannot be set.
    """
    member = read_member(node)
    if not member.in_service:
        return
    option = (
        "wsrep_provider_socket_ssl_reload = ON" if member.provider_plugin else "wsrep_provider_options = 'socket.ssl_reload=1'"
    )
    sql = MySqlClient(node)
    query = "SELECT @@wsrep_provider_options LIKE '%socket.ssl_cert = /%' AS encrypts, @@ssl_cert AS for_clients"
    (row,) = read_rows(sql, query)
    if row["encrypts"]:
        sql.change(f"SET GLOBAL {option}", idempotent=True)
    if row.get("for_clients") == LIBRARY_TLS.cert:
        sql.change("FLUSH LOCAL SSL", idempotent=True)
