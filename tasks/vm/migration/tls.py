"""The certificates with which QEMU encrypts a live migration. Hypervisors without their own get some for one migration."""

from dataclasses import dataclass

from cryptography import x509
from nornir.core.task import Task

from nornir_stack import Node, RefusedError, Result, Secret, Survey, find_text, has_file, observe, read_script, sh
from nornir_stack.tasks.keys.door import certificate_names, choose_authority_text, new_authority, sign_certificate

FOLDER = "/etc/pki/qemu"  # libvirt's default_tls_x509_cert_dir
OWN_FOLDER = "/etc/pki/libvirt-migrate"  # libvirt prefers it for migrations, if it exists
TEMPORARY_NAME = "migration.invalid"
_LEND = read_script("lend_certificates.sh")
_MARK = "nornir-stack-migration"  # a copy of the temporary CA. It is written first, and removed last
_FILES = ("ca-cert.pem", "server-cert.pem", "server-key.pem", "client-cert.pem", "client-key.pem")
_REMOVE = 'cd "$1" && shift && rm -f -- "$@"'
# The file may also have the key, which must not leave the host.
_PRINT_CERTIFICATE = "sed -n '/BEGIN CERTIFICATE/,/END CERTIFICATE/p' \"$1\""


@dataclass(frozen=True)
class TemporaryCertificate:
    """A key with its certificate for both ends, and the certificate of a CA whose key is not kept."""

    content: Secret
    authority: str


def new_certificate() -> TemporaryCertificate:
    """Generate the certificate for one migration."""
    authority = new_authority()
    return TemporaryCertificate(
        sign_certificate(authority, TEMPORARY_NAME, for_browsers=True), choose_authority_text(None, authority)
    )


def read_tls_name(task: Task) -> Result[str]:
    """Show a name for which QEMU has a lasting certificate on this hypervisor, or '' if it has none.

    Raises:
        RefusedError: QEMU has a CA, but no certificate with a name.
    """
    node = Node(task)
    folder = OWN_FOLDER if has_file(node, OWN_FOLDER) else FOLDER
    if folder == FOLDER and (_is_temporary(node) or not has_file(node, f"{FOLDER}/ca-cert.pem")):
        return node.result("")
    path = f"{folder}/server-cert.pem"
    text = observe(node, sh(_PRINT_CERTIFICATE, path, label="read the certificate of QEMU"), exit_codes=None).stdout
    try:
        return node.result(_choose_name(x509.load_pem_x509_certificate(text.encode())))
    except ValueError:
        raise RefusedError(f"{node.name}: QEMU needs a certificate in {path}. Add it, or migrate without live=") from None


def _choose_name(certificate: x509.Certificate) -> str:
    """Return a name that GnuTLS accepts. It ignores the common name if there are others."""
    names = certificate_names(certificate)
    common = {str(name.value) for name in certificate.subject.get_attributes_for_oid(x509.NameOID.COMMON_NAME)}
    return min(names - common or names)


def _is_temporary(node: Node) -> bool:
    """Tell whether the files are those of a migration. A deployment may have replaced them after a failed one."""
    mark = find_text(node, f"{FOLDER}/{_MARK}")
    return mark is not None and find_text(node, f"{FOLDER}/ca-cert.pem") in {mark, None}


def mixed_blockers(names: Survey[str]) -> list[str]:
    """Report that only one of two hypervisors has lasting certificates. It would not trust temporary ones."""
    without = [host for host, name in names.items() if not name]
    if len(without) != 1:
        return []
    problem = f"{without[0]} has no certificates for QEMU in {FOLDER}, but the other hypervisor does."
    return [f"{problem} Install certificates from the same CA there, or omit 'live=true' to migrate offline."]


def lend_certificate(task: Task, *, certificate: TemporaryCertificate) -> None:
    """Give QEMU the certificate for one migration."""
    node = Node(task)
    script = sh(_LEND, FOLDER, _MARK, certificate.authority, stdin=certificate.content)
    node.change(script, description=f"write temporary certificates to {FOLDER}", idempotent=True)


def remove_certificate(task: Task) -> None:
    """Remove the certificates of a migration, if this hypervisor has them."""
    node = Node(task)
    if _is_temporary(node):
        script = sh(_REMOVE, FOLDER, *_FILES, _MARK)
        node.change(script, description=f"remove the temporary certificates from {FOLDER}", idempotent=True)
