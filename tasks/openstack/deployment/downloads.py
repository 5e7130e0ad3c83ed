"""Download the packages of network, compute and storage nodes while the controller is deployed."""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING

from nornir_stack import CommandError, Node, RefusedError
from nornir_stack.tasks.openstack.nova.compute_node import compute_packages
from nornir_stack.tasks.openstack.services import cinder, neutron
from nornir_stack.tasks.openstack.services.swift import SWIFT
from nornir_stack.tasks.openstack.swift.rings import get_layout
from nornir_stack.tasks.openstack.topology import COMPUTE, NETWORK, get_topology
from nornir_stack.tasks.system.packages import download_packages

if TYPE_CHECKING:
    from nornir.core.task import Task

    from nornir_stack import Result


def download_node_packages(task: Task) -> Result[None]:
    """Download the packages of this host's roles. The task installs nothing, so no service starts before the controller is ready."""
    node, inventory = Node(task), task.nornir.inventory
    if node.dry_run:
        return node.skipped("later stages show the packages")
    topology = get_topology(inventory)
    names = (
        *(neutron.NETWORK_PACKAGES[topology.network_driver] if NETWORK.matches(task.host) else ()),
        *(compute_packages(node, topology.network_driver) if COMPUTE.matches(task.host) else ()),
        *(SWIFT.packages if node.name in get_layout(inventory).nodes else ()),
        *(cinder.VOLUME_PACKAGES if node.name in topology.volume_nodes else ()),
    )
    if names:
        with suppress(CommandError, RefusedError):  # the installation repairs an interrupted dpkg, and reports other problems
            download_packages(node, tuple(dict.fromkeys(names)))
    return node.result()
