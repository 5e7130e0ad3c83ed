"""The order of a conversion, and its way back."""

import sys

from nornir_stack import Check, Run, Survey, bind, hosts
from nornir_stack.tasks import system
from nornir_stack.tasks.galera.door import deploy_galera, require_galera_encryption
from nornir_stack.tasks.loadbalancer.door import deploy_loadbalancer
from nornir_stack.tasks.openstack.conversion import checks, steps, way_back
from nornir_stack.tasks.openstack.conversion.database import describe_moves, move_endpoints, read_contents
from nornir_stack.tasks.openstack.conversion.old_cloud import OldCloud, OldHost, find_old_cloud, read_old_host
from nornir_stack.tasks.openstack.conversion.preflight import (
    check_database,
    check_host,
    inventory_blockers,
    whole_cloud_blockers,
)
from nornir_stack.tasks.openstack.conversion.proposal import check_clouds_file, describe_proposal, find_addresses, is_declared
from nornir_stack.tasks.openstack.declared.cloud_host import CLOUD, CLOUD_DB
from nornir_stack.tasks.openstack.deploy import deploy as deploy_openstack
from nornir_stack.tasks.openstack.firewall.ports import CLOUD_HOSTS
from nornir_stack.tasks.openstack.proxies.access_files import write_access_files
from nornir_stack.tasks.openstack.proxies.haproxy import api_proxy
from nornir_stack.tasks.openstack.security.install_certificates import trust_authority
from nornir_stack.tasks.openstack.swift.s3 import deploy_s3
from nornir_stack.tasks.openstack.topology import CONTROLLER

_CHECK_SECONDS = 20.0  # all services have answered before the check begins


def convert_in_place(run: Run, timeout: float) -> None:
    """Do what `site.convert_cloud` describes."""
    run.refuse(whole_cloud_blockers(run))
    states = run.read(read_old_host, CLOUD_HOSTS, name="hosts").require_all()
    old = find_old_cloud(run.inventory, states)
    if old is None:
        _close_leftovers(run, states)
        run.conclude("The cloud has virtual IPs already.")
        return
    _check(run, old)

    run.stage("files for clients", [write_access_files], CLOUD)
    if not (old.has_begun or run.dry_run):
        run.stage("old cloud", [checks.write_probe], CLOUD)
    run.stage("save", [bind(way_back.save_host, old=old)], CLOUD_HOSTS)
    if run.dry_run:
        run.explain(["Then the APIs stop, the cloud is deployed behind its virtual IPs, and checked. Instances keep running."])
        return
    try:
        _convert(run, old, timeout)
    except Exception:  # whatever has failed, the operator needs a cloud that works
        _go_back(run, old, timeout)
        raise
    # The controller is first, because its folder tells whether the conversion has ended.
    run.stage("end", [way_back.close_save], CONTROLLER)
    run.stage("end on other hosts", [way_back.close_save], CLOUD_HOSTS - CONTROLLER)
    run.stage("probe", [checks.delete_probe], CLOUD)
    addresses = find_addresses(run.inventory, old)
    run.conclude(
        f"The cloud is converted. Let {addresses.public_name} resolve to {addresses.public_address}, and give users the files of"
        f" the folder 'access' next to clouds.yaml. Each host has its old state in {way_back.ARCHIVE}."
    )


def _check(run: Run, old: OldCloud) -> None:
    """Say which addresses and URLs the cloud gets, and refuse whatever would make the conversion fail."""
    addresses = find_addresses(run.inventory, old)
    moves = []
    if not old.has_begun:  # later the database may be down
        contents = run.read(read_contents, hosts(old.database_host), name="URLs").require_all()
        moves = describe_moves(contents[old.database_host], addresses)
    if not is_declared(run.inventory, old):
        comments = "".join(f"\n# {move}" for move in moves)
        run.refuse([describe_proposal(run.inventory, old, addresses) + comments])
    run.explain(moves)
    run.refuse(inventory_blockers(run.inventory, old))
    run.read(check_clouds_file, CLOUD, name="clouds.yaml").require_all()
    run.read(check_host, CONTROLLER, name="controller").require_all()
    if not old.has_begun:
        run.read(bind(check_database, old=old), hosts(old.database_host), name="database").require_all()
        require_galera_encryption(run, CLOUD_DB.resolve(run.inventory))  # galera.deploy would fail while the APIs are stopped


def _convert(run: Run, old: OldCloud, timeout: float) -> None:
    """Remove what the deployment would refuse, deploy, and check the result."""
    database = hosts(old.database_host)
    run.stage("begin", [way_back.begin], CLOUD_HOSTS)
    run.stage("names", [system.hosts_file], CLOUD_HOSTS)
    run.stage("stop the APIs", [steps.stop_servers], CLOUD_HOSTS)
    if old.has_local_database:
        run.stage("MariaDB to Galera", [steps.bootstrap_galera], CONTROLLER)
    run.stage("Apache and RabbitMQ", [steps.remove_old_site, steps.empty_rabbitmq], CONTROLLER)
    if old.has_ovn:
        run.stage("OVN", [steps.cluster_ovn], CONTROLLER)
    run.stage("HAProxy", [trust_authority, api_proxy], CONTROLLER)  # from now on, the deployment accepts the controller
    run.include(deploy_galera())  # the members of an existing cluster must admit the new load balancer
    run.stage("endpoints", [bind(move_endpoints, addresses=find_addresses(run.inventory, old))], database)
    run.include(deploy_loadbalancer())
    run.include(deploy_openstack(horizon=old.has_horizon, timeout=timeout))
    if old.has_s3:
        run.include(deploy_s3())
    run.stage("other services", [steps.start_units], CLOUD_HOSTS)

    contents = run.read(read_contents, database, name="rows")
    run.refuse(contents.missing_problems())
    list_missing = bind(checks.list_missing, contents=contents[old.database_host])
    run.stage("check", [], CLOUD, after=Check(list_missing, checks.list_problems, CLOUD, timeout=_CHECK_SECONDS))


def _go_back(run: Run, old: OldCloud, timeout: float) -> None:
    """Return each host to its saved state. A host that is down must not keep the others from that."""
    restore = bind(way_back.restore_host, old=old)
    run.stage("go back", [restore], CLOUD_HOSTS, always=True, max_failures=sys.maxsize)
    # The agents of the nodes do not start without the controller.
    for name, part in (("controller", CONTROLLER), ("nodes", CLOUD_HOSTS - CONTROLLER)):
        run.stage(f"start the old {name}", [way_back.start_old_cloud], part, always=True, max_failures=sys.maxsize)
    answers = Check(checks.ask_old_cloud, checks.list_problems, CLOUD, timeout=timeout)
    run.stage("the old cloud answers again", [], CLOUD, always=True, after=answers)
    run.conclude("The conversion has failed, and the old cloud answers again. Repair the cause, and run the command again.")


def _close_leftovers(run: Run, states: Survey[OldHost]) -> None:
    """Complete a conversion that was interrupted in its last step."""
    if unfinished := [name for name, state in states.items() if state.has_save]:
        run.stage("end on other hosts", [way_back.close_save], hosts(*unfinished))
