"""The files that the services on a host need back after its loss."""

from collections.abc import Sequence
from dataclasses import dataclass

from nornir.core.inventory import Host, Inventory

from nornir_stack.tasks.openstack.declared.cloud_host import cloud_settings
from nornir_stack.tasks.openstack.keystone.ldap import LDAP_PACKAGES
from nornir_stack.tasks.openstack.keystone.settings import KeystoneSettings
from nornir_stack.tasks.openstack.services import nova
from nornir_stack.tasks.openstack.services.registry import SERVICES
from nornir_stack.tasks.openstack.services.swift import SWIFT
from nornir_stack.tasks.openstack.settings import HttpsCertificate
from nornir_stack.tasks.openstack.swift.rings import get_layout
from nornir_stack.tasks.openstack.topology import COMPUTE, CONTROLLER, get_topology


@dataclass(frozen=True, kw_only=True)
class ServiceFiles:
    """The files of the services on a host.

    Attributes:
        paths: The files and folders that the services need back.
        left_out: Patterns for those of their files that are not needed.
        packages: They create the users that own the files.
        has_objects: The files include Swift's objects and databases.
    """

    paths: Sequence[str]
    left_out: Sequence[str]
    packages: tuple[str, ...]
    has_objects: bool


def service_files(inventory: Inventory, host: Host) -> ServiceFiles:
    """Describe what a backup must save of a host."""
    return ServiceFiles(
        paths=_service_paths(inventory, host),
        left_out=[pattern for service in SERVICES.values() for pattern in service.unsaved_paths],
        packages=_service_packages(inventory, host),
        has_objects=host.name in get_layout(inventory).nodes,
    )


def _service_paths(inventory: Inventory, host: Host) -> list[str]:
    topology = get_topology(inventory)
    paths = []
    if CONTROLLER.matches(host):
        paths += [f"/etc/{service.name}" for service in topology.services]
        if isinstance(topology.https, HttpsCertificate):
            paths += [topology.https.certificate, topology.https.key]
    for service in (*topology.services, SWIFT):
        for role, saved in service.saved_paths.items():
            if host.has_parent_group(role):
                paths += saved
    return list(dict.fromkeys(paths))


def _service_packages(inventory: Inventory, host: Host) -> tuple[str, ...]:
    topology = get_topology(inventory)
    names: list[str] = []
    if CONTROLLER.matches(host):
        for service in topology.services:
            names += [*service.packages, *service.driver_packages(topology)]
        if cloud_settings(inventory, KeystoneSettings).ldap_domains:
            names += LDAP_PACKAGES
    if COMPUTE.matches(host):
        names += nova.COMPUTE_PACKAGES
    if host.name in get_layout(inventory).nodes:
        names += SWIFT.packages
    return tuple(dict.fromkeys(names))
