"""The inventory: YAML files in Nornir's format, checked before the first connection."""

from nornir_stack.connections.jump_hosts import learned_keys_file
from nornir_stack.inventory.declared_secrets import environment_secrets
from nornir_stack.inventory.loader import LoadedInventory, load
from nornir_stack.inventory.network_settings import Network, Pool, reserved_addresses
from nornir_stack.inventory.networks import networks_of, read_networks
from nornir_stack.inventory.roles import addresses_of, declared_by, declared_names, service_address
from nornir_stack.inventory.yaml_source import Problem
lazy from nornir_stack.inventory.show import HostRow, host_rows
lazy from nornir_stack.inventory.unattended_logins import KEY_ADVICE, logged_in_hosts, try_unattended_logins

__all__ = [
    "KEY_ADVICE",
    "HostRow",
    "LoadedInventory",
    "Network",
    "Pool",
    "Problem",
    "addresses_of",
    "declared_by",
    "declared_names",
    "environment_secrets",
    "host_rows",
    "learned_keys_file",
    "load",
    "logged_in_hosts",
    "networks_of",
    "read_networks",
    "reserved_addresses",
    "service_address",
    "try_unattended_logins",
]
