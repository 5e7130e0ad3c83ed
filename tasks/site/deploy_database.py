"""`site.deploy_database`: a cluster, its load balancers and a test page, in one run with one report."""

import sys
from collections.abc import Sequence

from nornir.core.task import Task

from nornir_stack import Node, Result, Run, chain
from nornir_stack.tasks.galera.door import (
    DB,
    MEMBERS_ANSWER,
    form_galera_cluster,
    prepare_members,
    read_listeners,
    require_galera_encryption,
    summarize_member,
)
from nornir_stack.tasks.loadbalancer.door import (
    LOADBALANCER,
    deploy_loadbalancer,
    describe_listeners,
    install_haproxy,
    require_vrrp_secrets,
)
from nornir_stack.tasks.web.door import WEB, deploy_web, install_apache, last_test_page


@chain("site.deploy_database", hosts=DB | LOADBALANCER | WEB)
def deploy_database(run: Run, *, lost: Sequence[str] = ()) -> None:
    """Deploy a Galera cluster, its load balancers, and a test page that shows which member answers.

    Args:
        lost: Members that are lost. The cluster starts without them.
    """
    require_vrrp_secrets(run.inventory)
    run.include(_deploy_galera(lost=lost))
    run.include(deploy_loadbalancer())
    run.stage("listeners", [], LOADBALANCER, after=MEMBERS_ANSWER)
    run.include(deploy_web())
    if not run.dry_run:  # in a dry run the members may not exist
        require_galera_encryption(run, [name for name in DB.resolve(run.inventory) if name not in lost])
    # One host at a time. Two clients of a round robin take each other's turns, so neither would see all members.
    run.stage("summary", [show_summary], DB | LOADBALANCER | WEB, serial=1)
    run.conclude(describe_listeners(run.inventory))


@chain("galera.deploy", hosts=DB | LOADBALANCER | WEB)
def _deploy_galera(run: Run, *, lost: Sequence[str]) -> None:
    """Deploy the cluster, and install the other hosts meanwhile."""
    prepare_members(run, tuple(lost))
    # After Galera's checks, which refuse before any change. A host that fails here stops the chain only at its later stage.
    others = (LOADBALANCER | WEB) - DB
    run.stage("install on other hosts", [install_early], others, background=True, max_failures=sys.maxsize)
    form_galera_cluster(run, tuple(lost))


def install_early(task: Task) -> Result[None]:
    """Install the packages of a new load balancer or web server while the cluster starts."""
    node = Node(task)
    if node.dry_run:
        return node.skipped("later stages show the packages")
    if task.host.has_parent_group("loadbalancer"):
        install_haproxy(task)
    if task.host.has_parent_group("web"):
        install_apache(task)
    return node.result()


def show_summary(task: Task) -> Result[str]:
    """Show in a few words what this host does: a member's state, or the members that answer through it."""
    node = Node(task)
    host = task.host
    if host.has_parent_group("db"):
        text = summarize_member(node)
    elif host.has_parent_group("loadbalancer"):
        text = "; ".join(f"{probe.listener}: {_answers(probe.answered)}" for probe in read_listeners(task))
    else:
        text = f"page: {_answers([fetch.member for fetch in last_test_page(task).value])}"
    return node.result(text)


def _answers(members: Sequence[str]) -> str:
    names = sorted(set(filter(None, members)))
    return f"answers from {', '.join(names)}" if names else "no answer"
