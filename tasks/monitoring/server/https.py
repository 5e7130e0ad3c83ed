"""HTTPS for Prometheus, so that its password does not cross the network in clear text. Each monitoring host has its own CA."""

import json
import secrets
import ssl

from nornir_stack import Node, Secret, find_text, write_own_file
from nornir_stack.tasks.keys.door import derive_authority, read_secret_file, write_host_certificate
from nornir_stack.tasks.monitoring.settings import FOLDER

CA_FILE = f"{FOLDER}/ca.pem"
CERTIFICATE_FILE = f"{FOLDER}/server.pem"
HTTPS_CONFIG = f"{FOLDER}/https.yml"
_CA_SECRET_FILE = f"{FOLDER}/ca.secret"
_LOCAL_NAMES = ("localhost", "127.0.0.1", "::1")


def write_https(node: Node, login: str) -> None:
    """Write a certificate, and the web configuration with it and with `login`. Prometheus reads both without a restart."""
    secret = read_secret_file(node, _CA_SECRET_FILE) or Secret(literal=secrets.token_urlsafe(32))
    write_own_file(node, _CA_SECRET_FILE, secret, mode="0600", owner="root:root")
    names = tuple(dict.fromkeys((node.host.hostname or node.name, *_LOCAL_NAMES)))
    authority = derive_authority(secret, names)  # users import it, so it may sign no other names
    write_host_certificate(
        node, authority, *names, ca=CA_FILE, path=CERTIFICATE_FILE, owner="root:prometheus", for_browsers=True
    )
    config = {**json.loads(login), "tls_server_config": {"cert_file": CERTIFICATE_FILE, "key_file": CERTIFICATE_FILE}}
    write_own_file(node, HTTPS_CONFIG, json.dumps(config) + "\n", mode="0640", owner="root:prometheus")


def read_tls_context(node: Node) -> ssl.SSLContext | None:
    """Return what verifies the Prometheus of this host, or None if it does not have our HTTPS."""
    authority = find_text(node, CA_FILE) if find_text(node, HTTPS_CONFIG) else None
    return ssl.create_default_context(cadata=authority) if authority else None
