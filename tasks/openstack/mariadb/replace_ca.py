"""Move the members of Galera and their clients to the CA of a new secret. Old backups have the key of the old CA."""

from functools import partial

from nornir_stack import Run, bind, hosts
from nornir_stack.tasks.galera.door import has_galera_authority, replace_galera_authority
from nornir_stack.tasks.keys.door import derive_authority
from nornir_stack.tasks.openstack.mariadb.databases import trust_database
from nornir_stack.tasks.openstack.topology import CONTROLLER, cloud_password, get_topology

_OWN_FILES = "Old backups have the key of galera.tls. Replace these files, and run galera.rolling_restart only_changed=no."


def replace_database_authority(run: Run) -> None:
    """Give the members the CA of the present secret. The services trust both CAs until the deployment that follows."""
    if not has_galera_authority(run):
        run.warn([_OWN_FILES])
        return
    authority = derive_authority(cloud_password(run.inventory, "galera authority"))
    replace_galera_authority(run, authority, command="site.change_secret", tell_clients=partial(_trust, run))


def _trust(run: Run, certificates: str) -> None:
    """Let the services trust these CAs. They read the file for each connection, so they need no restart."""
    clients = CONTROLLER | hosts(*get_topology(run.inventory).volume_nodes)
    run.stage("trust both CAs of the database", [bind(trust_database, authority=certificates)], clients)
