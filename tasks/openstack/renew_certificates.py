"""`openstack.renew_certificates`: replace the certificates of the cloud long before they expire."""

from cryptography import x509
from nornir.core.task import Task

from nornir_stack import Node, RefusedError, Result, Run, chain, hosts, sh
from nornir_stack.tasks import system
from nornir_stack.tasks.galera.door import GALERA_TLS, galera_certificates
from nornir_stack.tasks.keys.door import certificate_expires_soon
from nornir_stack.tasks.openstack.declared.cloud_host import CLOUD, CLOUD_DB
from nornir_stack.tasks.openstack.existing.shape import refuse_other_shape
from nornir_stack.tasks.openstack.hosts.systems import OPENSTACK_HOSTS
from nornir_stack.tasks.openstack.neutron import ovn
from nornir_stack.tasks.openstack.neutron.ovn_cluster import OVN_CLIENTS, write_client_certificate, write_member_certificates
from nornir_stack.tasks.openstack.proxies.access_files import write_access_files
from nornir_stack.tasks.openstack.proxies.haproxy import PROXY_UNIT
from nornir_stack.tasks.openstack.proxies.https import certificate_files, read_site_names
from nornir_stack.tasks.openstack.rabbitmq.cluster import RABBITMQ
from nornir_stack.tasks.openstack.rabbitmq.replace_ca import replace_authority
from nornir_stack.tasks.openstack.security import install_certificates
from nornir_stack.tasks.openstack.security.secret_record import require_same_secret
from nornir_stack.tasks.openstack.services.neutron import OVN_FOLDER, OVN_METADATA_AGENT
from nornir_stack.tasks.openstack.swift.rings import get_layout
from nornir_stack.tasks.openstack.topology import COMPUTE, CONTROLLER, NETWORK, Topology, get_topology
from nornir_stack.tasks.system.door import list_running

# The copy of Galera's CA is not ours to renew.
_FILES = (
    *(f"{install_certificates.FOLDER}/{name}.pem" for name in ("ca", "server", "internal", "rabbitmq", "erlang")),
    *(f"{OVN_FOLDER}/{name}.pem" for name in ("host", "root", *OVN_CLIENTS)),
    GALERA_TLS.cert,
    f"{install_certificates.QEMU_FOLDER}/server-key.pem",
)
_PRINT = """for file; do
    if [ -f "$file" ]; then printf '\\035%s\\n' "$file"; sed -n '/BEGIN CERTIFICATE/,/END CERTIFICATE/p' -- "$file"; fi
done"""


@chain("openstack.renew_certificates", hosts=OPENSTACK_HOSTS | CLOUD_DB)
def renew_certificates(run: Run) -> None:
    """Renew the library's certificates that are in the last quarter of their life. The schedule runs this every day.

    HAProxy, Apache, RabbitMQ, Neutron and Octavia restart if they got a new one, which happens about every 20 months. Instances keep
    running. The chain does not renew your own certificate.
    """
    refuse_other_shape(run)
    found = run.read(expiring_certificates, OPENSTACK_HOSTS | CLOUD_DB, name="certificates")
    due = [host for host, files in found.items() if set(files) - {GALERA_TLS.cert}]
    if any(GALERA_TLS.cert in files for files in found.values()):
        run.include(galera_certificates())
    if due:
        run.read(check_inventory_is_deployed, CONTROLLER, name="controller").require_all()
        replace_authority(run)
        if get_topology(run.inventory).is_redundant:
            run.stage("renew", [renew_on_host], hosts(*due), serial=1, before=RABBITMQ.guard(), after=RABBITMQ.guard())
        else:
            run.stage("renew", [renew_on_host], hosts(*due))
        run.stage("files for clients", [write_access_files], CLOUD)
    run.refuse(found.missing_problems())
    if not any(found.values()):
        run.explain(["No certificate of the library is in the last quarter of its life."])


def expiring_certificates(task: Task) -> Result[tuple[str, ...]]:
    """List the library's files on this host whose certificate expires soon, or is damaged."""
    node = Node(task)
    parts = node.read(sh(_PRINT, *_FILES, label="read the certificates")).stdout.split("\x1d")[1:]
    texts = dict(part.partition("\n")[::2] for part in parts)
    return node.result(tuple(path for path, text in texts.items() if _is_due(text)))


def _is_due(text: str) -> bool:
    try:
        return certificate_expires_soon(x509.load_pem_x509_certificate(text.encode()))
    except ValueError:
        return True


def check_inventory_is_deployed(task: Task) -> Result[None]:
    """Check that new certificates would have the CA and the names of the running cloud."""
    node, topology = Node(task), get_topology(task.nornir.inventory)
    require_same_secret(node, topology.secret)
    site = read_site_names(node)
    if site is None or site.public != topology.public_host:
        raise RefusedError(f"{node.name}: the inventory has another public name than the cloud.", run="openstack.deploy")
    return node.result()


def renew_on_host(task: Task) -> None:
    """Write the certificates of this host, and restart the running programs that have an older one."""
    node, inventory = Node(task), task.nornir.inventory
    topology = get_topology(inventory).on(node.name)
    is_controller = node.name == topology.controller
    readers = _renew_for_ovn(node, topology) if topology.runs_instances and topology.network_driver == "ovn" else {}
    if is_controller and topology.https is True:
        readers["apache2.service"] = certificate_files(node, topology)[0]
    node.run_task(install_certificates.trust_authority)
    if is_controller:
        install_certificates.write_rabbitmq_certificates(node)
        readers["rabbitmq-server.service"] = install_certificates.RABBITMQ_CERTIFICATE
    if is_controller or node.name in get_layout(inventory).nodes:
        install_certificates.write_service_certificate(node, install_certificates.PROXY_CERTIFICATE, group="root")
        readers[PROXY_UNIT] = install_certificates.PROXY_CERTIFICATE
    if COMPUTE.matches(task.host) and topology.compute_driver != "fake":
        install_certificates.write_qemu_certificates(node)
    for unit in node.run_task(_running_units, units=tuple(readers)) or ():
        node.run_task(system.restart_if_stale, unit=unit, files=[readers[unit]])


def _running_units(task: Task, *, units: tuple[str, ...]) -> Result[tuple[str, ...]]:
    node = Node(task)
    return node.result(list_running(node, units) if units else ())


def _renew_for_ovn(node: Node, topology: Topology) -> dict[str, str]:
    """Write the certificates for OVN. Return the units that read theirs only at their start. OVN's own programs watch the files."""
    readers = {}
    if (CONTROLLER | NETWORK | COMPUTE).matches(node.host):
        ovn.write_chassis_certificate(node)
        readers[f"{OVN_METADATA_AGENT}.service"] = ovn.CERTIFICATE
    if node.name == topology.controller:
        write_member_certificates(node)
        for service in topology.services:
            if service.name in OVN_CLIENTS:
                path = write_client_certificate(node, service.name)
                readers |= {f"{unit}.service": path for unit in (*service.units, *service.driver_units(topology))}
    return readers
