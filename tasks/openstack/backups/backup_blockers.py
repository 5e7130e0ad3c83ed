"""Whether a cloud can be saved as it is, even while some of its hosts are down."""

from collections.abc import Collection
from typing import Any

from nornir.core.inventory import Inventory

from nornir_stack import Run, Selector, Survey, hosts, join_words
from nornir_stack.tasks.openstack.existing.shape import check_shape
from nornir_stack.tasks.openstack.security.secret_record import check_secret
from nornir_stack.tasks.openstack.status.redundancy import is_one_spare_machine
from nornir_stack.tasks.openstack.swift.rings import get_layout, ring_status
from nornir_stack.tasks.openstack.topology import CLOUD_CEPH, COMPUTE, CONTROLLER, NETWORK, STORAGE, get_topology


def check_saved_cloud(run: Run, controllers: Selector) -> None:
    """Refuse a cloud with another shape or secret than the inventory declares."""
    run.read(check_shape, controllers, name="shape").require_all()
    run.read(check_secret, controllers, name="secret").require_all()


def missing_data_blockers(inventory: Inventory, states: Survey[Any]) -> list[str]:
    """Name the hosts without an answer, unless the others have all their data. Say how to save without a compute node."""
    if not states.failed and _have_copies(inventory, states.missing):
        return []
    only_compute = (COMPUTE - CONTROLLER - NETWORK - STORAGE - CLOUD_CEPH).resolve(inventory)
    advice = "While {} is down, take it out of the inventory. The disks of its instances are still saved."
    return [*states.missing_problems(), *(advice.format(host) for host in states.missing if host in only_compute)]


def _have_copies(inventory: Inventory, down: Collection[str]) -> bool:
    """Tell whether these hosts are one machine of a redundant cloud, and the others have a copy of each of its objects."""
    layout = get_layout(inventory)
    if any(host in layout.nodes for host in down) and not layout.survives_a_host:
        return False
    return is_one_spare_machine(inventory, down)


def check_silent_hosts(run: Run, down: Collection[str]) -> None:
    """Say what the backup lacks. Refuse if the growth has not reached Swift: objects may then be only on the machine that is down."""
    layout = get_layout(run.inventory)
    states = run.read(ring_status, hosts(*layout.nodes) - hosts(*down), name="rings").require_all()
    if early := [host for host, state in states.items() if not layout.is_in(state)]:
        remedy = f"Start {join_words(list(down))}, and run site.deploy_cloud."
        run.refuse([f"{join_words(early)}: Swift's rings do not have all devices, so objects may be missing. {remedy}"])
    run.warn(silent_host_warnings(down, run.inventory))


def silent_host_warnings(down: Collection[str], inventory: Inventory) -> list[str]:
    """Say what a backup without these hosts does not have."""
    warnings = [f"The backup has the databases, disks and objects, but not the /etc of {join_words(list(down))}."]
    topology = get_topology(inventory)
    if topology.telemetry and topology.controller in down:
        warnings.append(f"The backup does not have the measurements of telemetry, because only {topology.controller} has them.")
    return warnings
