"""The CA of a cloud, and the certificates by which its hosts prove their names to each other."""

from ipaddress import ip_address

from nornir.core.inventory import Inventory
from nornir.core.task import Task

from nornir_stack import Node, RefusedError, Secret, find_text, sh, succeeds, write_own_file
from nornir_stack.inventory import networks_of
from nornir_stack.tasks import system
from nornir_stack.tasks.keys.door import (
    derive_authority,
    is_own_authority,
    read_secret_file,
    write_authority,
    write_host_certificate,
)
from nornir_stack.tasks.openstack.hosts.systems import OPENSTACK_HOSTS
from nornir_stack.tasks.openstack.services.common_options import AUTHORITY
from nornir_stack.tasks.openstack.topology import address_of, cloud_password, get_topology
from nornir_stack.text import short_name

FOLDER = AUTHORITY.rpartition("/")[0]
PROXY_CERTIFICATE, RABBITMQ_CERTIFICATE = f"{FOLDER}/internal.pem", f"{FOLDER}/rabbitmq.pem"  # each with its key
ERLANG_CERTIFICATE, ERLANG_AUTHORITY = f"{FOLDER}/erlang.pem", f"{FOLDER}/erlang-ca.pem"
QEMU_FOLDER = "/etc/pki/qemu"  # libvirt's default_tls_x509_cert_dir
_SYSTEM_AUTHORITY = "/usr/local/share/ca-certificates/nornir-stack-cloud.crt"
_IS_TRUSTED = 'openssl verify -no-CApath -no-CAstore -CAfile /etc/ssl/certs/ca-certificates.crt "$1"'


def cloud_authority(inventory: Inventory) -> Secret:
    """Return the key and the certificate of the CA. It can sign only the names and the networks of this cloud."""
    return derive_authority(cloud_password(inventory, "https authority"), permitted_names(inventory))


def erlang_authority(inventory: Inventory) -> Secret:
    """Return the CA of RabbitMQ's members. Erlang checks a member's short host name, which the CA of the cloud cannot sign."""
    return derive_authority(cloud_password(inventory, "erlang authority"))


def permitted_names(inventory: Inventory) -> list[str]:
    """List the domains of the cloud, and the declared networks of its addresses, so that later hosts fit too."""
    virtual_ips = get_topology(inventory).virtual_ips
    addresses = [virtual_ips.public_address, virtual_ips.internal_address]
    addresses += [address_of(inventory.hosts[name]) for name in OPENSTACK_HOSTS.resolve(inventory)]
    declared = [network.cidr for network in networks_of(inventory.defaults).values()]
    networks = {next((str(cidr) for cidr in declared if ip_address(address) in cidr), address) for address in addresses}
    return [virtual_ips.public_name, virtual_ips.internal_name, *sorted(networks)]


def trust_authority(task: Task) -> None:
    """Let all programs of this host trust the CA of the cloud. Some clients of OpenStack have no option for a CA."""
    node = Node(task)
    system.packages(task, present=("ca-certificates",))
    node.make_directory(FOLDER, mode="0755", owner="root:root")
    text = write_authority(node, cloud_authority(task.nornir.inventory), AUTHORITY)
    is_new = write_own_file(node, _SYSTEM_AUTHORITY, text, mode="0644")
    is_trusted = sh(_IS_TRUSTED, _SYSTEM_AUTHORITY, label="look for the CA among those of the system")
    if is_new or not succeeds(node, is_trusted):
        node.change("update-ca-certificates", idempotent=True)


def write_service_certificate(node: Node, path: str, *, group: str) -> None:
    """Write a certificate for the internal virtual IP and for this host. Any host behind that address may answer for it."""
    virtual_ips = get_topology(node.inventory).virtual_ips
    names = [virtual_ips.internal_name, virtual_ips.internal_address, address_of(node.host)]
    authority = cloud_authority(node.inventory)
    write_host_certificate(node, authority, *names, ca=AUTHORITY, path=path, owner=f"root:{group}", for_browsers=True)


def write_rabbitmq_certificates(node: Node) -> None:
    """Write the certificate for the clients of RabbitMQ, and the one with which its members encrypt their own traffic.

    After a change of the secret, `replace_authority` must run first. Otherwise the members would not trust each other.
    """
    write_service_certificate(node, RABBITMQ_CERTIFICATE, group="rabbitmq")
    authority = erlang_authority(node.inventory)
    name = short_name(node.name)
    write_host_certificate(
        node, authority, name, ca=ERLANG_AUTHORITY, path=ERLANG_CERTIFICATE, owner="root:rabbitmq", for_browsers=True
    )


def write_qemu_certificates(node: Node) -> None:
    """Write the files with which QEMU encrypts a live migration. They are valid only for the address of this node.

    Raises:
        RefusedError: QEMU has the certificates of another CA.
    """
    authority_file, key_file = f"{QEMU_FOLDER}/ca-cert.pem", f"{QEMU_FOLDER}/server-key.pem"
    present = find_text(node, authority_file)
    if present and not is_own_authority(present):
        raise RefusedError(
            f"{node.name}: {QEMU_FOLDER} has certificates of others, and live migrations need this folder. Move them to another"
            " folder, and name it in /etc/libvirt/qemu.conf for what uses them, such as vnc_tls_x509_cert_dir."
        )
    authority, owner = cloud_authority(node.inventory), "root:libvirt-qemu"
    write_host_certificate(
        node, authority, address_of(node.host), ca=authority_file, path=key_file, owner=owner, for_browsers=True
    )
    # QEMU wants four files. Each may have both the key and the certificate.
    if content := read_secret_file(node, key_file):
        for name in ("server-cert", "client-key", "client-cert"):
            write_own_file(node, f"{QEMU_FOLDER}/{name}.pem", content, mode="0640", owner=owner)
