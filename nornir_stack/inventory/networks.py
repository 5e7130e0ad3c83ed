"""Read the networks of defaults.yaml: `data: {networks: {data: {cidr: 10.77.0.0/24}}}`."""

from collections.abc import Mapping
from typing import Any

from nornir.core.inventory import Defaults

from nornir_stack import validation as schema
from nornir_stack.errors import InventoryError
from nornir_stack.inventory.network_address_checks import network_problems, overlap_problems
from nornir_stack.inventory.network_settings import Network
from nornir_stack.validation import ValidationProblem


def read_networks(data: Mapping[str, Any]) -> tuple[dict[str, Network], list[ValidationProblem]]:
    """Read the networks from the data of defaults.yaml. Return them with all problems."""
    declared = data.get("networks") or {}
    if not isinstance(declared, Mapping):
        declared, found = {}, [ValidationProblem(("networks",), "expected a mapping of names to networks")]
        return {}, found
    networks: dict[str, Network] = {}
    found = []
    for name, raw in declared.items():
        network, wrong = schema.validate(Network, raw)
        if network is not None:
            networks[name] = network
            wrong = list(network_problems(network))
        found += [problem.below("networks", name) for problem in wrong]
    found += [problem.below("networks") for problem in overlap_problems(networks)]
    return networks, found


def networks_of(defaults: Defaults) -> dict[str, Network]:
    """Get the networks of an inventory from `host.defaults`.

    Raises:
        InventoryError: The networks have errors.
    """
    networks, found = read_networks(defaults.data)
    if found:
        raise InventoryError([f"{'.'.join(map(str, c.path))}: {c.text}" for c in found])
    return networks
