"""Move the members of RabbitMQ to the CA of a new secret.

They must reach each other at any moment. So first all trust both CAs, and then all get a new certificate. The deployment that
follows removes the old CA, and restarts one member after the other.
"""

from nornir.core.task import Task

from nornir_stack import Node, Result, Run, hosts, read_script, read_text, sh, write_own_file
from nornir_stack.tasks.keys.door import (
    choose_authority_text,
    has_changed_secret,
    is_valid_certificate,
    read_secret_file,
    sign_certificate,
)
from nornir_stack.tasks.openstack.security.install_certificates import ERLANG_AUTHORITY, ERLANG_CERTIFICATE, erlang_authority
from nornir_stack.tasks.openstack.topology import CONTROLLER, cloud_secret
from nornir_stack.text import short_name

_RELOAD = read_script("reload_certificates.sh")
_BEGIN = "-----BEGIN CERTIFICATE-----"


def replace_authority(run: Run) -> None:
    """Give all members a certificate of the current CA, if one of them still trusts an earlier CA."""
    if not has_changed_secret(cloud_secret(run.inventory)):
        return
    answers = run.read(trusted_authorities, CONTROLLER, name="CA of rabbitmq", allow_missing=True)
    if not any(False in trusted for trusted in answers.values()):
        return
    answers.require_all()
    run.refuse(f"RabbitMQ's new CA needs all controllers, but this run leaves out {host}." for host in run.left_out(CONTROLLER))
    members = hosts(*(host for host, trusted in answers.items() if trusted))
    run.stage("trust both CAs of rabbitmq", [trust_new_authority], members)
    run.stage("certificates of rabbitmq", [take_new_certificate], members)


def trusted_authorities(task: Task) -> Result[tuple[bool, ...]]:
    """Show for each CA that this member trusts whether it is the current one. A new controller trusts none."""
    node, authority = Node(task), erlang_authority(task.nornir.inventory)
    certificates = [_BEGIN + rest for rest in read_text(node, ERLANG_AUTHORITY).split(_BEGIN)[1:]]
    return node.result(tuple(choose_authority_text(text, authority) == text for text in certificates))


def trust_new_authority(task: Task) -> None:
    """Let this member trust the current CA too."""
    node = Node(task)
    if not any(trusted_authorities(task).value):
        # At the end, because `write_authority` keeps a file that begins with the current CA.
        text = read_text(node, ERLANG_AUTHORITY) + choose_authority_text(None, erlang_authority(task.nornir.inventory))
        write_own_file(node, ERLANG_AUTHORITY, text, mode="0644", owner="root:root")
    _reload(node)


def take_new_certificate(task: Task) -> None:
    """Give this member a certificate of the current CA."""
    node, authority = Node(task), erlang_authority(task.nornir.inventory)
    name = short_name(node.name)
    present = read_secret_file(node, ERLANG_CERTIFICATE)
    if not (present and is_valid_certificate(present, authority, name)):
        certificate = sign_certificate(authority, name, for_browsers=True)
        write_own_file(node, ERLANG_CERTIFICATE, certificate, mode="0640", owner="root:rabbitmq")
    _reload(node)


def _reload(node: Node) -> None:
    node.change(sh(_RELOAD), description="let RabbitMQ read its certificates again", idempotent=True)
