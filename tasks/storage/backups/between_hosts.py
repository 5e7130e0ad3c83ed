"""Transfer a stream from one host to another: socat with TLS.

Both hosts get the same new key and certificate, and accept no others. So a transfer needs no certificate authority, and no
other certificate can take part. Both hosts delete the key after the transfer.
"""

from datetime import UTC, datetime, timedelta
from ipaddress import IPv6Address

from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat
from cryptography.x509.oid import NameOID

from nornir_stack import Node, Secret, read_script, sh
from nornir_stack.tasks.storage.backups.transient_unit import RUN_DIRECTORY, TLS_FILE, run_transient_unit
from nornir_stack.tasks.storage.settings import TRANSFER_PORT
from nornir_stack.text import url_host
from nornir_stack.value_parsers import as_address

COMMON_NAME = "nornir-stack-backup"
RECEIVE_UNIT = "nornir-stack-receive"
_IDLE_SECONDS = 3600  # mariadb-backup sends nothing while it waits for locks
_ACCEPT_SECONDS = 600
_ATTEMPTS = 100  # every 0.1 seconds
_CLOCK_ERROR = timedelta(days=1)  # of a host
_VALIDITY_DAYS = 7  # longer than any transfer
_RECEIVE = read_script("transfer_receive.sh")
_WAIT = read_script("transfer_wait.sh")
_FINISH = read_script("finish_transfer.sh")


def new_tls_identity(*, days: int = _VALIDITY_DAYS) -> Secret:
    """Generate a key with a self-signed certificate, both in PEM.

    Args:
        days: The time until the certificate expires.
    """
    key = ec.generate_private_key(ec.SECP256R1())
    name = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, COMMON_NAME)])
    now = datetime.now(UTC)
    builder = (
        x509.CertificateBuilder()
        .subject_name(name)
        .issuer_name(name)
        .public_key(key.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(now - _CLOCK_ERROR)
        .not_valid_after(now + timedelta(days=days))
        .add_extension(x509.BasicConstraints(ca=True, path_length=0), critical=True)
    )
    certificate = builder.sign(key, hashes.SHA256())
    private = key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())
    return Secret(literal=(private + certificate.public_bytes(Encoding.PEM)).decode())


def socat_send(address: str, tls_file: str = TLS_FILE) -> tuple[str, ...]:
    """Return the socat command that sends its standard input to `address`."""
    client = f"{tls_client(address, TRANSFER_PORT, tls_file)},retry=20,interval=0.5"
    return ("socat", "-u", "-T", str(_IDLE_SECONDS), "STDIN", client)


def socat_receive(address: str, tls_file: str) -> tuple[str, ...]:
    """Return the socat command that prints what it receives. `address` decides the IP version."""
    server = f"{tls_server(address, TRANSFER_PORT, tls_file)},accept-timeout={_ACCEPT_SECONDS}"
    return ("socat", "-u", "-T", str(_IDLE_SECONDS), server, "STDOUT")


def tls_client(address: str, port: int, tls_file: str) -> str:
    """Return the address with which socat connects to a host that has the same key and certificate."""
    family = "ip6" if _is_ipv6(address) else "ip4"
    return f"OPENSSL:{url_host(address)}:{port},cert={tls_file},cafile={tls_file},verify=1,commonname={COMMON_NAME},pf={family}"


def tls_server(address: str, port: int, tls_file: str) -> str:
    """Return the address with which socat waits for such a client. `address` decides the IP version."""
    family = "ip6" if _is_ipv6(address) else "ip4"
    return f"OPENSSL-LISTEN:{port},reuseaddr,cert={tls_file},cafile={tls_file},verify=1,pf={family}"


def start_receiver(node: Node, folder: str, unpack: str, *, address: str, identity: Secret) -> None:
    """Receive one transfer into a directory. Return when the port is open.

    Args:
        node: The receiving host.
        folder: The directory. It is created.
        unpack: The program that unpacks the stream: `mbstream`, `xbstream` or `tar`.
        address: The address of this host.
        identity: The TLS key and certificate of both hosts.
    """
    command = socat_receive(address, TLS_FILE)
    description = f"listen on port {TRANSFER_PORT}"
    run_transient_unit(
        node, RECEIVE_UNIT, _RECEIVE, folder, unpack, *command, description=description, tls_identity=identity, wait=False
    )
    wait = sh(
        _WAIT,
        str(TRANSFER_PORT),
        str(_ATTEMPTS),
        f"{RUN_DIRECTORY}/{RECEIVE_UNIT}",
        label=f"wait until port {TRANSFER_PORT} is open",
    )
    node.change(wait, idempotent=True)


def wait_received(node: Node, folder: str) -> None:
    """Wait for the end of a transfer. Raises CommandError if it is incomplete."""
    node.change(sh(_FINISH, folder, RECEIVE_UNIT, str(_ATTEMPTS), label="check that the transfer is complete"))


def _is_ipv6(text: str) -> bool:
    return isinstance(as_address(text), IPv6Address)
