"""Certificate authorities (CA) of this library, and certificates that they sign. This machine signs."""

import hashlib
from collections.abc import Sequence
from datetime import UTC, datetime, timedelta
from typing import cast

from cryptography import x509
from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat, load_pem_private_key
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from nornir_stack import Node, Secret, find_text, write_own_file
from nornir_stack.tasks.keys.certificate_lifetimes import (
    AUTHORITY_VALIDITY,
    BROWSER_VALIDITY,
    LIMITED_VALIDITY,
    RENEWAL,
    VALIDITY,
)
from nornir_stack.value_parsers import as_address, parse_network

_CLOCK_ERROR = timedelta(days=1)  # of a host
_NAME = "nornir-stack CA"
_MAX_COMMON_NAME = 64  # RFC 5280, ub-common-name
# A CA without a limit for names could sign any. And without a name in a certificate, clients take its common name for one.
_NO_NAME = "nornir-stack.invalid"
_PURPOSES = x509.ExtendedKeyUsage([ExtendedKeyUsageOID.SERVER_AUTH, ExtendedKeyUsageOID.CLIENT_AUTH])
_ORDER = 0xFFFFFFFF00000000FFFFFFFFFFFFFFFFBCE6FAADA7179E84F3B9CAC2FC632551  # of SECP256R1 (SEC 2, section 2.4.2)
_CA_USAGE = x509.KeyUsage(
    digital_signature=False,
    content_commitment=False,
    key_encipherment=False,
    data_encipherment=False,
    key_agreement=False,
    key_cert_sign=True,
    crl_sign=True,
    encipher_only=False,
    decipher_only=False,
)


def new_authority() -> Secret:
    """Generate the key and the certificate of a CA, both in PEM."""
    return _signed(_NAME, ec.generate_private_key(ec.SECP256R1()), None, AUTHORITY_VALIDITY)


def derive_authority(secret: Secret, permitted: Sequence[str] = ()) -> Secret:
    """Return the CA that belongs to a secret, both its key and its certificate in PEM.

    The same secret always gives the same key. So no host needs to store the key, and clients still trust the CA after its host was
    installed again. Only the dates of the certificate are new each time.

    Args:
        secret: A secret for only this purpose.
        permitted: Domains, and at least one address or network. Clients then accept the CA only for TLS, and only within these.
    """
    digest = hashlib.sha512(secret.reveal().encode())
    key = ec.derive_private_key(int(digest.hexdigest(), 16) % (_ORDER - 1) + 1, ec.SECP256R1())
    identifier = x509.SubjectKeyIdentifier.from_public_key(key.public_key()).digest.hex()
    name = f"{_NAME} {identifier[:8]}"
    if not permitted:
        return _signed(name, key, None, AUTHORITY_VALIDITY)
    subtrees = [_subtree(text) for text in dict.fromkeys((*permitted, _NO_NAME))]
    return _signed(name, key, None, LIMITED_VALIDITY, [x509.NameConstraints(subtrees, None), _PURPOSES])


def _subtree(text: str) -> x509.GeneralName:
    try:
        return x509.IPAddress(parse_network(text))
    except ValueError:
        return x509.DNSName(text)


def sign_certificate(authority: Secret, *names: str, for_browsers: bool = False) -> Secret:
    """Generate a key and a certificate, both in PEM.

    Args:
        authority: The key and the certificate of the CA.
        names: Names and addresses. The first one is the common name, which mariabackup's SST compares with the member's address.
        for_browsers: Browsers and clients of HTTPS accept the certificate for all these names.
    """
    key = ec.generate_private_key(ec.SECP256R1())
    if not for_browsers:
        return _signed(names[0], key, authority, VALIDITY)
    subjects = [_general_name(name) for name in names]
    domains = [name.value for name in subjects if isinstance(name, x509.DNSName) and len(name.value) <= _MAX_COMMON_NAME]
    if not domains:
        domains = [_NO_NAME]
        subjects.append(x509.DNSName(_NO_NAME))
    return _signed(domains[0], key, authority, BROWSER_VALIDITY, [x509.SubjectAlternativeName(subjects), _PURPOSES])


def _signed(
    name: str,
    key: ec.EllipticCurvePrivateKey,
    authority: Secret | None,
    validity: timedelta,
    extensions: Sequence[x509.ExtensionType] = (),
) -> Secret:
    subject = issuer = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, name)])
    signer = key
    if authority:
        pem = authority.reveal().encode()
        issuer = x509.load_pem_x509_certificate(pem).subject
        signer = cast("ec.EllipticCurvePrivateKey", load_pem_private_key(pem, None))
    now = datetime.now(UTC)
    builder = (
        x509.CertificateBuilder()
        .subject_name(subject)
        .issuer_name(issuer)
        .public_key(key.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(now - _CLOCK_ERROR)
        .not_valid_after(now + validity)
        .add_extension(x509.BasicConstraints(ca=authority is None, path_length=None), critical=True)
        # Python 3.13 refuses certificates without these identifiers, and a CA without its usage (VERIFY_X509_STRICT).
        .add_extension(x509.SubjectKeyIdentifier.from_public_key(key.public_key()), critical=False)
        .add_extension(x509.AuthorityKeyIdentifier.from_issuer_public_key(signer.public_key()), critical=False)
    )
    if authority is None:
        builder = builder.add_extension(_CA_USAGE, critical=True)
    for extension in extensions:
        builder = builder.add_extension(extension, critical=isinstance(extension, x509.NameConstraints))
    private = key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())
    return Secret(literal=(private + builder.sign(signer, hashes.SHA256()).public_bytes(Encoding.PEM)).decode())


def _general_name(name: str) -> x509.GeneralName:
    address = as_address(name)
    return x509.IPAddress(address) if address else x509.DNSName(name)


def authority_certificate(authority: Secret) -> bytes:
    """Return the certificate of the CA without its key."""
    return x509.load_pem_x509_certificate(authority.reveal().encode()).public_bytes(Encoding.PEM)


def is_valid(present: Secret, authority: Secret, *addresses: str) -> bool:
    """Return whether a certificate is from this CA, does not expire soon, and is for all these names and addresses."""
    try:
        certificate = x509.load_pem_x509_certificate(present.reveal().encode())
        certificate.verify_directly_issued_by(x509.load_pem_x509_certificate(authority.reveal().encode()))
    except ValueError, InvalidSignature:
        return False
    return {*addresses} <= certificate_names(certificate) and not expires_soon(certificate)


def expires_soon(certificate: x509.Certificate) -> bool:
    """Tell whether a certificate is in the last quarter of its life, or in its last days."""
    life = certificate.not_valid_after_utc - certificate.not_valid_before_utc
    return certificate.not_valid_after_utc - datetime.now(UTC) <= max(RENEWAL, life / 4)


def choose_authority_text(present: str | None, authority: Secret) -> str:
    """Return the text for a file with the certificate of the CA: the present one, unless it has other limits or expires soon."""
    wanted = authority_certificate(authority)
    try:
        old = x509.load_pem_x509_certificate((present or "").encode("ascii"))
    except ValueError:
        return wanted.decode()
    new = x509.load_pem_x509_certificate(wanted)
    is_same = (old.public_key(), list(old.extensions)) == (new.public_key(), list(new.extensions))
    return str(present) if is_same and not expires_soon(old) else wanted.decode()


def is_own_authority(text: str) -> bool:
    """Tell whether a certificate is that of a CA of this library, with any key."""
    try:
        return any(name.startswith(_NAME) for name in certificate_names(x509.load_pem_x509_certificate(text.encode())))
    except ValueError:
        return False


def write_authority(node: Node, authority: Secret, path: str) -> str:
    """Write the certificate of the CA, unless the file has a current one. Return its text."""
    text = choose_authority_text(find_text(node, path), authority)
    write_own_file(node, path, text, mode="0644", owner="root:root")
    return text


def certificate_names(certificate: x509.Certificate) -> set[str]:
    """Return the common name, and all other names and addresses of a certificate."""
    names = {str(one.value) for one in certificate.subject.get_attributes_for_oid(NameOID.COMMON_NAME)}
    try:
        others = certificate.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    except x509.ExtensionNotFound:
        return names
    return names | {str(one.value) for one in others}


def read_recent_file(node: Node, path: str) -> str | None:
    """Read a key or a certificate, unless the step before has just read it."""
    return node.gate.recent(("file", path), lambda: find_text(node, path))


def read_secret_file(node: Node, path: str) -> Secret | None:
    """Read a file whose content must not reach a log or a report."""
    text = read_recent_file(node, path)
    if not text:
        return None
    secret = Secret(literal=text)
    secret.reveal()  # from now on all texts hide it
    return secret


def write_host_certificate(
    node: Node, authority: Secret, *names: str, ca: str, path: str, owner: str, for_browsers: bool = False
) -> bool:
    """Write the certificate of the CA, and a new one for the host if that is necessary. Return whether the latter changed.

    Args:
        node: The host.
        authority: The key and the certificate of the CA.
        names: Names and addresses of the host. See `sign_certificate`.
        ca: Path of the certificate of the CA.
        path: Path of the host's certificate with its key.
        owner: Owner and group of this file. The group can read it.
        for_browsers: See `sign_certificate`.
    """
    node.make_directory(path.rpartition("/")[0], mode="0755", owner="root:root")
    write_authority(node, authority, ca)
    present = read_secret_file(node, path)
    is_current = present is not None and is_valid(present, authority, *names)
    new = present if present and is_current else sign_certificate(authority, *names, for_browsers=for_browsers)
    write_own_file(node, path, new, mode="0640", owner=owner)
    return not is_current
