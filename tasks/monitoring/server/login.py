"""The login of Prometheus and Alertmanager. Its password is random, and is only on the monitoring host."""

import json
import secrets
from base64 import b64encode

lazy import bcrypt

from nornir_stack import Node, RefusedError, Secret, find_text, write_own_file
from nornir_stack.tasks.keys.door import read_secret_file
from nornir_stack.tasks.monitoring.settings import FOLDER

USER = "admin"
PASSWORD_FILE = f"{FOLDER}/password"
WEB_CONFIG = f"{FOLDER}/web.yml"
WEB_FLAG = "--web.config.file"
_MAX_BYTES = 72  # of bcrypt


def read_password(node: Node) -> Secret | None:
    """Return the password, or None if this host does not have one yet."""
    content = read_secret_file(node, PASSWORD_FILE)
    text = content.reveal().strip() if content else ""
    return Secret(literal=text) if text else None


def login_header(node: Node) -> dict[str, str]:
    """Return the header with which a request logs in."""
    password = read_password(node)
    if password is None:
        return {}
    return {"Authorization": "Basic " + b64encode(f"{USER}:{password.reveal()}".encode()).decode()}


def write_login(node: Node) -> str:
    """Write the password, and return the web configuration with its hash. A password of the operator stays, and needs no restart."""
    password = read_password(node) or Secret(literal=secrets.token_urlsafe(24))
    word = password.reveal().encode()
    if len(word) > _MAX_BYTES:
        raise RefusedError(f"{node.name}: the password in {PASSWORD_FILE} has more than {_MAX_BYTES} bytes. Shorten it.")
    write_own_file(node, PASSWORD_FILE, Secret(literal=f"{password.reveal()}\n"), mode="0640", owner="root:prometheus")
    text = find_text(node, WEB_CONFIG) or ""
    if not _accepts(text, word):
        hashed = bcrypt.hashpw(word, bcrypt.gensalt(rounds=10)).decode()
        text = json.dumps({"basic_auth_users": {USER: hashed}}) + "\n"
    write_own_file(node, WEB_CONFIG, text, mode="0640", owner="root:prometheus")
    return text


def _accepts(text: str, word: bytes) -> bool:
    try:
        return bcrypt.checkpw(word, json.loads(text)["basic_auth_users"][USER].encode())
    except ValueError, KeyError, TypeError:
        return False
