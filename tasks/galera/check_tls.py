"""`galera.check_tls`: find certificates that prevent a member from joining. Other commands use this as a preflight."""

import re
from collections.abc import Sequence
from dataclasses import dataclass, replace

from nornir.core.task import Task

from nornir_stack import DatabaseError, MySqlClient, Node, Result, Run, Secret, Survey, chain, read_script, sh
from nornir_stack.tasks.galera.member.declared import DB
from nornir_stack.tasks.galera.member.observe import get_member_settings, read_last_member, read_member
from nornir_stack.tasks.galera.planning.components import unresponsive_message
from nornir_stack.tasks.galera.settings import LIBRARY_TLS
from nornir_stack.tasks.galera.setup.certificates import (
    ACCEPT_PLAIN,
    authority_for_renewal,
    certificate_stage,
    has_file,
    is_managed,
    with_library_tls,
)
from nornir_stack.tasks.galera.steps.checks import members_except
from nornir_stack.text import format_duration, join_words, parse_lists

WARNING_SECONDS = 14 * 86400
READ_CERTIFICATE = read_script("tls_check.sh")
_OPTIONS = "SHOW GLOBAL VARIABLES LIKE 'wsrep_provider_options'"


@dataclass(frozen=True)
class Certificate:
    """A member's certificate. Times are seconds since 1970.

    Attributes:
        issuer: Fingerprint of the CA in the member's own bundle that signed it, or ''.
        matches_key: Whether the private key belongs to the certificate.
    """

    common_name: str = ""
    begins: int = 0
    ends: int = 0
    issuer: str = ""
    matches_key: bool = True


@dataclass(frozen=True)
class TlsState:
    """The TLS configuration of a member.

    Attributes:
        tls: Whether the next start of the server encrypts replication traffic.
        managed: Whether this library creates the certificate, so that nothing is wrong with it after `galera.deploy`.
        encrypts_by_itself: The server option that encrypts without `galera.tls`, if the product has one and it is on.
        encrypted: Whether the running server encrypts replication traffic, or None if it is stopped.
        dynamic: Whether the running server accepts members with and without TLS (socket.dynamic).
        now: The member's clock, in seconds since 1970.
        authorities: Fingerprints of the CAs that the member trusts.
        absent: Missing files.
        unreadable: Files that the user `mysql` cannot read.
        accepts_plain: Whether the next start also accepts unencrypted connections, because `galera.enable_tls` is not complete.
        renewal: The CA of this library, if the member's certificate from it must be renewed.
        no_answer: Why a running server could not say whether it encrypts.
    """

    address: str
    sst_method: str = "rsync"
    tls: bool = False
    managed: bool = False
    encrypts_by_itself: str = ""
    encrypted: bool | None = None
    dynamic: bool = False
    now: int = 0
    certificate: Certificate | None = None
    authorities: tuple[str, ...] = ()
    absent: tuple[str, ...] = ()
    unreadable: tuple[str, ...] = ()
    accepts_plain: bool = False
    renewal: Secret | None = None
    no_answer: str = ""


@chain("galera.check_tls", hosts=DB)
def check_tls(run: Run) -> None:
    """Find certificates that prevent a member from joining. Fail with exit code 1 and a sentence for each problem."""
    survey = run.read(observe_tls, DB, name="certificates", allow_missing=True)
    unasked = [state.no_answer for state in survey.values() if state.no_answer]
    run.refuse(tls_problems(survey) + unasked + survey.missing_problems())
    run.explain(expiring_certificates(survey))


def tls_preflight(run: Run, lost: Sequence[str] = ()) -> None:
    """Stop before a member joins if the others would reject it, or if its SST would never begin. Renew certificates of this library.

    The next step of each command decides about members that do not answer.
    """
    survey = run.read(observe_tls, members_except(lost), name="certificates", allow_missing=True)
    run.refuse(tls_problems(survey) + [survey.describe_missing(host) for host in sorted(survey.failed)])
    run.explain(expiring_certificates(survey))
    due = {host: state.renewal for host, state in survey.items() if state.renewal}
    if due:
        authority = next(iter(due.values()))
        run.include(certificate_stage(list(due), authority, name="renew certificates"))


def observe_tls(task: Task) -> Result[TlsState]:
    """Read a member's certificate, and whether its server encrypts replication traffic."""
    node = Node(task)
    galera = with_library_tls(node, get_member_settings(node)[0])
    member = read_last_member(node)
    options = read_provider_options(node) if member.wsrep is not None else ""
    server_options = {name.lower().replace("-", "_"): str(value).lower() for name, value in galera.server_options.items()}
    own_option = galera.vendor.encryption_option
    found = TlsState(
        address=str(galera.address),
        sst_method=galera.sst_method,
        tls=bool(galera.tls),
        managed=is_managed(galera) or galera.tls == LIBRARY_TLS,
        accepts_plain=has_file(node, ACCEPT_PLAIN),
        no_answer=unresponsive_message(node.name, member) if member.unresponsive else "",
        encrypts_by_itself="" if server_options.get(own_option) in {"off", "0", "false"} else own_option,
        encrypted=is_encrypted(options) if options else None,
        dynamic=is_dynamic(options),
    )
    if galera.tls and found.managed:
        return node.result(replace(found, renewal=authority_for_renewal(node)))
    if not galera.tls:
        return node.result(found)
    files = (galera.tls.ca, galera.tls.cert, galera.tls.private_key)
    return node.result(parse_certificate(node.read(sh(READ_CERTIFICATE, *files, label="read the certificate")).stdout, found))


def read_provider_options(node: Node) -> str:
    """Return `wsrep_provider_options` of the running server, or '' if it has stopped."""
    try:
        return MySqlClient(node).pairs(_OPTIONS).get("wsrep_provider_options", "")
    except DatabaseError:
        if read_member(node).wsrep is not None:
            raise
        return ""  # the server has stopped meanwhile


def is_encrypted(options: str) -> bool:
    """Return whether `wsrep_provider_options` enable TLS. With a certificate, socket.ssl is on by default."""
    values = dict(part.strip().partition(" = ")[::2] for part in options.split(";"))
    return bool(values.get("socket.ssl_cert", "")) and values.get("socket.ssl", "yes").lower() not in {
        "no",
        "off",
        "false",
        "0",
    }


def is_dynamic(options: str) -> bool:
    """Return whether `wsrep_provider_options` accept members with and without TLS."""
    return bool(re.search(r"socket\.dynamic = (yes|true|1|on)\b", options, re.IGNORECASE))


def parse_certificate(text: str, found: TlsState) -> TlsState:
    """Add the output of tls_check.sh."""
    values = parse_lists(text)
    certificate = None
    if values["from"] and values["until"]:
        certificate = Certificate(
            common_name="".join(values["cn"][-1:]),
            begins=int(values["from"][0]),
            ends=int(values["until"][0]),
            issuer="".join(values["signed"][:1]),
            matches_key="matches" in values,
        )
    return replace(
        found,
        now=int(values["now"][0]),
        certificate=certificate,
        authorities=tuple(values["authority"]),
        absent=tuple(values["absent"]),
        unreadable=tuple(values["unreadable"]),
    )


def tls_problems(survey: Survey[TlsState]) -> list[str]:
    """Return each problem that prevents a member from joining, with its remedy."""
    return certificate_problems(survey) + _mixed_encryption(survey) + _changed_encryption(survey)


def certificate_problems(survey: Survey[TlsState]) -> list[str]:
    """Return the problems with the operator's certificates."""
    return [text for host, one in survey.items() for text in _certificate_problems(host, one)] + _untrusted_issuers(survey)


def _certificate_problems(host: str, one: TlsState) -> list[str]:
    if one.encrypts_by_itself and not one.tls:
        problem = (
            f"{host}: the server encrypts replication traffic, but each member has its own self-signed certificate. Set"
            f" galera.tls, or set galera.server_options.{one.encrypts_by_itself} to OFF."
        )
        return [problem]
    if not one.tls or one.managed:
        return []
    problems = [f"{host}: {path} does not exist. Copy it to this host." for path in one.absent]
    problems += [f"{host}: the user mysql cannot read {path}. Change its owner or mode." for path in one.unreadable]
    certificate = one.certificate
    if certificate is None:
        return problems or [f"{host}: openssl cannot read the certificate. Use the PEM format."]
    if not certificate.matches_key and not problems:
        problems.append(f"{host}: the private key does not belong to the certificate. Copy both from the same pair.")
    if not certificate.issuer and one.authorities:
        problems.append(f"{host}: no CA in the member's CA file signed its certificate. Add the CA to the file.")
    if one.now < certificate.begins:
        wait = format_duration(certificate.begins - one.now, roughly=True)
        problems.append(f"{host}: the certificate is valid only in {wait}. Check the host's clock.")
    if one.now >= certificate.ends:
        problems.append(
            f"{host}: the certificate expired {format_duration(one.now - certificate.ends, roughly=True)} ago. Renew it."
        )
    if one.sst_method == "mariabackup" and certificate.common_name != one.address:
        problems.append(
            f"{host}: the certificate's common name is {certificate.common_name or 'empty'}. It must be the member's address"
            f" {one.address}, or an SST by mariabackup fails."
        )
    return problems


def _mixed_encryption(survey: Survey[TlsState]) -> list[str]:
    """Find members that encrypt replication traffic next to members that do not. They cannot connect."""
    # A member that is down and has no certificate yet gets one, if the others encrypt.
    known = {host: one for host, one in survey.items() if one.encrypted is not None or one.tls or not one.managed}
    encrypted = {host: one.tls if one.encrypted is None else one.encrypted for host, one in known.items()}
    accepts_both = any(one.dynamic for _, one in survey.items() if one.encrypted is not None)
    with_tls, without = [host for host, on in encrypted.items() if on], [host for host, on in encrypted.items() if not on]
    if not with_tls or not without or accepts_both:
        return []
    running = [host for host, one in survey.items() if one.encrypted is not None]
    problem = (
        f"TLS mismatch: replication traffic is encrypted on {join_words(with_tls)}, but not on {join_words(without)}, so they cannot"
        f" connect{f' (running: {join_words(running)})' if running else ''}. Use TLS on all members or on none. To encrypt a"
        " running cluster, run galera.enable_tls."
    )
    return [problem]


def _changed_encryption(survey: Survey[TlsState]) -> list[str]:
    """Find running members whose next start would change the mode, so that they could not connect to the others."""
    changed = [one for _, one in survey.items() if one.encrypted is not None and one.encrypted != one.tls]
    if not changed or any(one.dynamic or one.accepts_plain for _, one in survey.items()):
        return []
    if changed[0].tls:
        return ["Replication traffic is not encrypted, but the inventory has galera.tls. Run galera.enable_tls."]
    problem = (
        "Replication traffic is encrypted, but the inventory has no certificates. A restarted member could not join. Set galera.tls to"
        " the files of the running servers. galera.adopt lists them."
    )
    return [problem]


def _untrusted_issuers(survey: Survey[TlsState]) -> list[str]:
    problems = []
    for host, one in survey.items():
        issuer = one.certificate.issuer if one.tls and one.certificate else ""
        others = [name for name, other in survey.items() if name != host and other.tls and other.authorities]
        distrusting = [name for name in others if issuer and issuer not in survey[name].authorities]
        if distrusting:
            problems.append(
                f"{host}: {join_words(distrusting)} cannot verify its certificate, because the CA ({issuer[:23]}...) is unknown there."
                " Use the same CA file on all members. It may include an old and a new CA."
            )
    return problems


def expiring_certificates(survey: Survey[TlsState]) -> list[str]:
    """Find certificates that expire soon. After that, a restarted member cannot join."""
    found = [(host, one.certificate.ends - one.now) for host, one in survey.items() if one.tls and one.certificate]
    return [
        f"{host}: the certificate expires in {format_duration(left, roughly=True)}. Renew it."
        for host, left in found
        if left < WARNING_SECONDS
    ]
