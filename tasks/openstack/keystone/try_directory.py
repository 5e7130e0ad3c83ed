"""Try an LDAP directory from a controller, before Keystone gets its settings."""

import json
from dataclasses import dataclass
from urllib.parse import urlsplit

from nornir_stack import Node, RefusedError, Secret, read_script, sh
from nornir_stack.tasks.openstack.keystone.settings import LdapDomain
from nornir_stack.tasks.system.door import get_family
from nornir_stack.value_parsers import as_address

_TRY_DIRECTORY = read_script("try_directory.sh")
_NO_CONNECTION = frozenset({"SERVER_DOWN", "CONNECT_ERROR", "TIMEOUT"})
_TIMEOUT = 90.0
_CAN_FILTER = "filters"


@dataclass(frozen=True)
class Failure:
    """What try_directory.sh reports.

    Attributes:
        step: `connect`, `bind`, `list` the users, `find` the test user, or `log in` as that user.
        error: The class of python-ldap's exception.
        text: The words of the library or the server.
    """

    step: str
    error: str
    text: str


def require_directory(node: Node, name: str, domain: LdapDomain) -> bool:
    """Connect to the directory, bind, find a user, and log in as the test user.

    A refused login is not repeated, because it counts towards the lock-out of that account (FreeIPA: six in a minute).

    Returns:
        Whether the directory can leave disabled users out of a search.

    Raises:
        RefusedError: A step failed. The error names the setting to correct.
    """
    settings = {
        "url": domain.url,
        "ca": find_authority(node, domain),
        "starts_tls": domain.starts_tls,
        "user": domain.user,
        "password": domain.password.reveal(),
        "tree": domain.user_tree,
        "filter": f"(objectClass={domain.user_class}){domain.user_filter or ''}",
        "enabled_filter": domain.enabled_filter,
        "name_attribute": domain.user_name,
        "test_user": domain.test_user and domain.test_user.user,
        "test_password": domain.test_user and domain.test_user.password.reveal(),
    }
    script = sh(_TRY_DIRECTORY, stdin=Secret(literal=json.dumps(settings)), label=f"try the directory {domain.url}")
    answer = node.read(script, timeout=_TIMEOUT).text
    if answer not in {"", _CAN_FILTER}:
        problem = explain_failure(Failure(**json.loads(answer)), domain)
        raise RefusedError(f"{node.name}: the directory of the domain {name} at {domain.url} {problem}")
    return answer == _CAN_FILTER


def find_authority(node: Node, domain: LdapDomain) -> str | None:
    """Return the file with the CAs that may sign the directory's certificate. Keystone refuses TLS without one."""
    if not domain.is_encrypted:
        return None
    return domain.ca or get_family(node).path("authorities")


def explain_failure(failure: Failure, domain: LdapDomain) -> str:
    """Say what the directory did, and what to correct. The text continues a sentence whose subject is the directory."""
    test_user = domain.test_user.user if domain.test_user else ""
    if failure.error in _NO_CONNECTION or failure.step == "connect":
        return _explain_connection(failure, domain)
    if failure.step == "bind":
        return f"refuses the account {domain.user} ({failure.text}). Correct the settings user and password."
    if failure.step == "list":
        return f"has no users below {domain.user_tree} ({failure.text}). Check the settings users, user_class and user_filter."
    if failure.step == "find":
        return f"does not have the test user '{test_user}'. Check the settings test_user, user_name and user_filter."
    return (
        f"refuses the login of the test user '{test_user}' ({failure.text}). Correct the password of test_user, or unlock"
        " that account."
    )


def _explain_connection(failure: Failure, domain: LdapDomain) -> str:
    if not domain.is_encrypted:
        return f"does not answer ({failure.text}). Check the setting url, and the firewall."
    problem = (
        f"does not answer, or its TLS certificate is refused ({failure.text}). The certificate must have the name in the"
        " setting url, and be signed by the CA in the setting ca."
    )
    if domain.starts_tls and not domain.ca:
        return f"{problem} If the directory has no TLS, and clear text is safe on that network, set 'tls: false'."
    if any(as_address(urlsplit(url).hostname) for url in domain.url.split(",")):
        return f"{problem} FreeIPA's certificates have no addresses, so use the server's DNS name."
    return problem
