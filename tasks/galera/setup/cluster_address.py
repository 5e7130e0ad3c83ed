"""Write into the configuration of a member what depends on the other members: their addresses, and its donors."""

import re

from nornir.core.inventory import Inventory
from nornir.core.task import Task

from nornir_stack import Node, RefusedError, Result, read_script, settings_of, sh
from nornir_stack.tasks.galera.member.declared import member_addresses
from nornir_stack.tasks.galera.member.observe import get_member_settings
from nornir_stack.tasks.galera.planning.donors import preferred_donors
from nornir_stack.tasks.galera.settings import Galera
from nornir_stack.tasks.loadbalancer.door import load_balancers

WRITE_KEEPING_TIME = read_script("write_keeping_time.sh")


def update_cluster_address(task: Task, *, without: str) -> Result[str]:
    """Write the addresses of all declared members, and the donors, into this member's configuration, without a restart.

    The server reads them only at its start. The file keeps its modification time, so that `galera.rolling_restart` does not restart
    the member for this change.

    Args:
        without: A member to leave out, or ''.

    Returns:
        The new wsrep_cluster_address.

    Raises:
        RefusedError: The configuration file does not exist.
    """
    node = Node(task)
    galera, product = get_member_settings(node)
    declared = member_addresses(task.nornir.inventory, galera.cluster_name)
    address = f"gcomm://{','.join(one for name, one in declared.items() if name != without)}"
    text = node.read_file(product.config)
    if text is None:
        raise RefusedError(f"{node.name}: {product.config} does not exist.", run="galera.deploy")
    donors = sst_donors(task.nornir.inventory, node.name, without=without)
    new = with_option(with_option(text, "wsrep_cluster_address", address), "wsrep_sst_donor", donors)
    if new != text:
        diff = f"--- {product.config}\n+++ {product.config}\n+wsrep_cluster_address = {address}\n+wsrep_sst_donor = {donors}\n"
        write = sh(WRITE_KEEPING_TIME, product.config, label=f"set wsrep_cluster_address in {product.config}")
        node.change(write, stdin=new, diff=diff, idempotent=True)
    return node.result(address)


def sst_donors(inventory: Inventory, name: str, *, without: str = "") -> str:
    """Return the member's wsrep_sst_donor. It ends with a comma, so that Galera uses any other member if none of these is Synced.

    Args:
        without: A member to leave out, or ''.
    """
    listeners = [one for balancer in load_balancers(inventory).values() for one in balancer.listeners.values()]
    unused = {host for one in listeners if one.mode == "single-writer" for host, weight in one.weights.items() if not weight}
    members = {
        host: settings_of(inventory.hosts[host], Galera) for host in member_addresses(inventory, _cluster(inventory, name))
    }
    order = sorted((host for host in members if host != without), key=lambda host: host in unused)
    donors = preferred_donors(name, {host: int(members[host].provider_options.get("gmcast.segment", 0)) for host in order})
    return "".join(f"{donor}," for donor in donors)


def _cluster(inventory: Inventory, name: str) -> str:
    return settings_of(inventory.hosts[name], Galera).cluster_name


def with_option(text: str, name: str, value: str) -> str:
    """Replace the value of an option in a configuration that has it."""
    return re.sub(rf"(?m)^({name}\s*=).*$", rf"\g<1> {value}", text)
