"""`site.deploy_cloud`: from the hypervisors to an instance, in one run with one report."""

from __future__ import annotations

from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any

from nornir_stack import Chain, Node, Plan, RefusedError, Stage, bind, settings_of
from nornir_stack.tasks.galera.deploy import deploy as deploy_galera
from nornir_stack.tasks.loadbalancer.deploy import deploy as deploy_loadbalancer
from nornir_stack.tasks.networking.uplink_settings import UplinkSettings
from nornir_stack.tasks.openstack.cloud import CLOUD, CLOUD_DB, INSTANCES, cloud_settings, read_cloud
from nornir_stack.tasks.openstack.deploy import AccessInfo, access_info
from nornir_stack.tasks.openstack.deploy import deploy as deploy_openstack
from nornir_stack.tasks.openstack.hardware import check_hardware, read_hardware
from nornir_stack.tasks.openstack.neutron.deploy import deploy_networks, deploy_projects
from nornir_stack.tasks.openstack.neutron.settings import NeutronSettings
from nornir_stack.tasks.openstack.nova.declared import declared_instances
from nornir_stack.tasks.openstack.nova.images_flavors_keypairs import download_image
from nornir_stack.tasks.openstack.nova.instance_api import read_instance
from nornir_stack.tasks.openstack.nova.instances import deploy_instances
from nornir_stack.tasks.openstack.nova.settings import NovaSettings
from nornir_stack.tasks.openstack.swift.rings import get_layout
from nornir_stack.tasks.openstack.swift.s3 import deploy_s3, find_s3_url
from nornir_stack.tasks.openstack.systems import OPENSTACK_HOSTS, SUITE, check_systems, read_system
from nornir_stack.tasks.openstack.topology import COMPUTE, CONTROLLER, NETWORK, STORAGE
from nornir_stack.tasks.system.hostnames import hosts_file
from nornir_stack.tasks.vm.deploy import HYPERVISORS, VMS
from nornir_stack.tasks.vm.deploy import deploy as deploy_vms
from nornir_stack.tasks.vm.migration.location import list_domains
from nornir_stack.tasks.vm.settings import HypervisorSettings, VmSettings
from nornir_stack.tasks.vm.uplinks import deploy_uplinks

if TYPE_CHECKING:
    from collections.abc import Mapping

    from nornir.core.inventory import Inventory
    from nornir.core.task import Task

    from nornir_stack import Result, Survey
    from nornir_stack.tasks.vm.migration.location import HostDomains


@dataclass(frozen=True)
class DeclaredSite:
    """Which parts of a cloud the inventory declares.

    Attributes:
        vms: It has VMs on hypervisors.
        uplinks: Hypervisors connect public networks.
        databases: It has a Galera cluster.
        objects: It has devices for Swift.
        networks: It has provider networks.
        projects: It has projects.
        instances: Names of the instances.
        downloads: Names of the images that have a source.
        missing_images: Files of other images that this machine does not have.
        other_suites: VM to its release of Debian, if the VM gets OpenStack and its image is not Debian 13.
    """

    vms: bool = False
    uplinks: bool = False
    databases: bool = False
    objects: bool = False
    networks: bool = False
    projects: bool = False
    instances: tuple[str, ...] = ()
    downloads: tuple[str, ...] = ()
    missing_images: tuple[str, ...] = ()
    other_suites: Mapping[str, str] = field(default_factory=dict)


@dataclass(frozen=True)
class CloudAccess(AccessInfo):
    """Where to log in, the addresses of the instances, and what to do next."""

    s3: str = "none"
    instances: Mapping[str, str] = field(default_factory=dict)
    next: str = "add hosts with the role instance to hosts.yaml, and run nova.deploy_instances"


def deploy_cloud() -> Chain:
    """Deploy a cloud, from the hypervisors to an instance with a floating IP.

    The chain runs `vm.deploy`, `vm.deploy_uplinks`, `galera.deploy`, `loadbalancer.deploy`, `openstack.deploy`,
    `swift.deploy_s3`, `neutron.deploy_networks`, `neutron.deploy_projects` and `nova.deploy_instances`, each if the inventory declares
    something for it. You can run each of them alone. After a failure, run the chain again: it continues where it ended.
    """
    existing = (HYPERVISORS | OPENSTACK_HOSTS) - VMS
    return Chain(
        "site.deploy_cloud",
        Plan("systems", read_system, check_systems, existing),
        Plan("host names", read_hostname, check_hostnames, (NETWORK | COMPUTE) - VMS),
        Plan("hardware", read_hardware, check_hardware, (HYPERVISORS | COMPUTE) - VMS),
        Plan("site", read_site, plan_site, CLOUD),
    )


def read_hostname(task: Task) -> Result[str]:
    """Show the name that a host has itself."""
    node = Node(task)
    return node.result(node.read("uname", "-n").text)


def check_hostnames(survey: Survey[str]) -> Chain:
    """Refuse hosts with another name than in the inventory. Nova and Neutron know a host by its own name."""
    if wrong := [f"{host} calls itself {name}" for host, name in survey.items() if name != host]:
        raise RefusedError(
            f"{', '.join(wrong)}. Use this name in the inventory, or change it: system.hostname to=NAME --limit HOST"
        )
    return Chain("host names")


def read_site(task: Task) -> Result[DeclaredSite]:
    """Read which parts of a cloud the inventory declares."""
    inventory = task.nornir.inventory
    neutron, nova = cloud_settings(inventory, NeutronSettings), cloud_settings(inventory, NovaSettings)
    files = [
        path for one in nova.images.values() for path in (None if one.source else one.file, one.kernel, one.initrd) if path
    ]
    hypervisors = [inventory.hosts[name] for name in HYPERVISORS.resolve(inventory)]
    site = DeclaredSite(
        vms=bool(hypervisors),
        uplinks=any(settings_of(host, UplinkSettings).networks for host in hypervisors),
        databases=bool(CLOUD_DB.resolve(inventory)),
        objects=bool(get_layout(inventory).devices),
        networks=bool(neutron.provider_networks),
        projects=bool(neutron.projects),
        instances=tuple(declared_instances(inventory)),
        downloads=tuple(name for name, image in nova.images.items() if image.source),
        missing_images=tuple(path for path in files if not Path(path).is_file()),
        other_suites=_other_suites(inventory),
    )
    return Node(task).result(site)


def _other_suites(inventory: Inventory) -> dict[str, str]:
    """Read the declared images. The release of a finished image is unknown until `openstack.deploy` asks its VM."""
    suites = {}
    for name in (OPENSTACK_HOSTS & VMS).resolve(inventory):
        vm = settings_of(inventory.hosts[name], VmSettings)
        image = settings_of(inventory.hosts[vm.hypervisor], HypervisorSettings).images.get(vm.image)
        if image and not image.source and image.suite != SUITE:
            suites[name] = image.suite
    return suites


def plan_site(survey: Survey[DeclaredSite]) -> Chain:
    """Choose the chains for what the inventory declares.

    Raises:
        RefusedError: The file of an image is missing, or a VM would not have Debian 13. Otherwise the run would fail late.
    """
    survey.require_all()
    site = next(iter(survey.values()), DeclaredSite())
    if site.other_suites:
        vms = ", ".join(f"{vm} has an image of {suite}" for vm, suite in site.other_suites.items())
        raise RefusedError(
            f"{vms}. This library installs OpenStack only on Debian 13. Set 'suite: {SUITE}' in 'hypervisor: images'."
        )
    if site.missing_images:
        raise RefusedError(
            f"This machine does not have {', '.join(site.missing_images)}. Download it, or correct nova: images."
        )
    images = [Stage("images", [bind(download_image, image=name) for name in site.downloads], CLOUD)] if site.downloads else []
    if not site.vms:
        return Chain("in order", *images, *_cloud_parts(site))
    return Chain("in order", *images, deploy_vms(), Plan("cloud", list_domains, partial(plan_cloud, site=site), HYPERVISORS))


def plan_cloud(survey: Survey[HostDomains], *, site: DeclaredSite) -> Chain:
    """Plan the services, which need all VMs.

    Raises:
        RefusedError: A VM does not exist. After a dry run of `vm.deploy`, this is an assumption.
    """
    missing = [vm for each in survey.values() for vm in each.declared if vm not in each.domains]
    if missing or survey.unreachable:
        raise RefusedError(
            f"{', '.join([*missing, *survey.unreachable])}: not ready for the services of the cloud. Run vm.deploy first."
        )
    return Chain("in order", *_cloud_parts(site))


def _cloud_parts(site: DeclaredSite) -> list[Chain | Stage]:
    return [
        *([deploy_uplinks()] if site.uplinks else []),
        Stage("names", [hosts_file], CONTROLLER | NETWORK | COMPUTE | STORAGE),
        *([deploy_galera(), deploy_loadbalancer()] if site.databases else []),
        deploy_openstack(),
        *([deploy_s3()] if site.objects else []),
        *([deploy_networks()] if site.networks else []),
        *([deploy_projects()] if site.projects else []),
        *([deploy_instances()] if site.instances else []),
        Stage("access", [show_access], CLOUD),
    ]


def show_access(task: Task) -> Result[CloudAccess]:
    """Show where to log in, and the addresses of the declared instances."""
    node = Node(task)
    inventory = task.nornir.inventory
    declared = declared_instances(inventory)

    def addresses(cloud: Any) -> dict[str, str]:
        states = {name: read_instance(cloud, name, instance) for name, instance in declared.items()}
        return {name: state.floating_ip or state.address for name, state in states.items()}

    found = read_cloud(node, "the addresses of the instances", addresses) if declared else {}
    access = CloudAccess(**vars(access_info(task, horizon=True).value), instances=found)
    if get_layout(inventory).devices:
        access = replace(access, s3=read_cloud(node, "the URL of S3", partial(find_s3_url, interface="public")))
    if first := next(iter(INSTANCES.resolve(inventory)), None):
        more = f"For more instances, copy {first} in hosts.yaml and run nova.deploy_instances"
        access = replace(access, next=f"nornir-stack exec uptime --limit {first}. {more}")
    return node.result(access)
