"""Drain, remove, add and evacuate compute nodes. The functions take a cloud with the nodes n1 and n2, without instances."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any
from uuid import NAMESPACE_DNS, uuid5

from nornir_stack.chains.chain import Chain
from nornir_stack.execution.chain_parts import Check, Stage, bind
from nornir_stack.execution.host_runner import survey
from nornir_stack.selection.selectors import hosts, role
from nornir_stack.tasks.maintenance.patch import patch
from nornir_stack.tasks.openstack.config.apply import edit_file
from nornir_stack.tasks.openstack.nova.manage_nodes import add_node, drain_node, evacuate_node, remove_node, replace_node
from nornir_stack.tasks.openstack.nova.nodes.drain_evacuate_blockers import DISABLED_REASON_PREFIX
from nornir_stack.tasks.openstack.nova.nodes.node_status import (
    ComputeNodes,
    get_json,
    list_compute_nodes,
    node_status,
    raise_for_status,
)
from tests.integration import security_updates
from tests.integration.cloud_lab import asked, enter, well

if TYPE_CHECKING:
    from collections.abc import Callable

    from nornir.core import Nornir

    from nornir_stack.lab import Lab
    from nornir_stack.reports.report import Report
    from nornir_stack.reports.survey import Survey

CLOUD = role("cloud")
RAM = 64  # MiB of each instance
# Placement limits one consumer to the real size of a node (max_unit). All consumers together may have more (allocation_ratio).
SOMEBODY = tuple(str(uuid5(NAMESPACE_DNS, f"somebody {number}")) for number in range(8))
_GONE = 404
_SECONDS = 120.0


def quick(nr: Nornir) -> None:
    """Make Nova report a dead node after half a minute, not a whole one.

    With a shorter time, nodes on a busy machine seem dead.
    """
    values = {"DEFAULT": {"service_down_time": 30, "report_interval": 3}}
    step = bind(edit_file, path="/etc/nova/nova.conf", values=values)
    well(Chain("trial", Stage("quick", [step], hosts("c1", "n1", "n2"))).run(nr))
    until(nr, lambda now: all(one.up for one in now.nodes))


def fleet(nr: Nornir) -> ComputeNodes:
    return survey(nr, list_compute_nodes, CLOUD)["cloud1"]


def until(nr: Nornir, holds: Callable[[ComputeNodes], bool]) -> None:
    """Wait until a condition on the compute nodes is true."""

    def judge(seen: Survey[ComputeNodes]) -> list[str]:
        return [] if "cloud1" in seen and holds(seen["cloud1"]) else ["not yet"]

    check = Check(list_compute_nodes, judge, CLOUD, timeout=_SECONDS)
    well(Chain("trial", Stage("wait", [], CLOUD, after=check)).run(nr))


def boot(nr: Nornir, name: str, host: str) -> None:
    """Create an instance without a network on a compute node."""

    def make(c: Any) -> None:
        image = c.image.find_image("none") or c.image.create_image(
            name="none", disk_format="raw", container_format="bare", data=b"\0" * 1024
        )
        flavor = c.compute.find_flavor("little") or c.compute.create_flavor(name="little", ram=RAM, vcpus=1, disk=1)
        where = {"availability_zone": f"nova:{host}"}
        server = c.compute.create_server(name=name, image_id=image.id, flavor_id=flavor.id, networks="none", **where)
        c.compute.wait_for_server(server, wait=120)

    asked(nr, make)


def taken(nr: Nornir, host: str, amount: int) -> None:
    """Allocate memory of a node in Placement to several consumers. An amount of 0 deletes their allocations."""
    provider = _of(nr, host).provider
    parts = [(amount + place) // len(SOMEBODY) for place in range(len(SOMEBODY))]

    def take(c: Any) -> None:
        for consumer, part in zip(SOMEBODY, parts, strict=True):
            at = f"/allocations/{consumer}"
            gone = c.placement.delete(at)
            if gone.status_code != _GONE:
                raise_for_status(gone)
            body = {
                "allocations": {provider: {"resources": {"MEMORY_MB": part}}},
                "consumer_generation": None,
                "project_id": c.session.get_project_id(),
                "user_id": c.session.get_user_id(),
            }
            if part:
                raise_for_status(c.placement.put(at, json=body, microversion="1.28"))

    asked(nr, take)


def where(nr: Nornir) -> dict[str, tuple[str, str]]:
    """Map the name of each instance to its compute node and status."""
    return {each.name: (one.host, each.status) for one in fleet(nr).nodes for each in one.instances}


def refused(chain: Chain, nr: Nornir) -> str:
    report = chain.run(nr)
    assert not report.ok
    assert report.changed == ()
    return "\n".join(problem for stage in report.stages for problem in stage.problems)


def reasons(report: Report) -> str:
    return "\n".join(reason for stage in report.stages for reason in stage.decided)


def alone(nr: Nornir) -> None:
    """Delete the instances of other tests.

    Nova's fake driver forgets them when nova-compute restarts, and cannot migrate them.
    """

    def remove(c: Any) -> None:
        for server in list(c.compute.servers(all_projects=True)):
            c.compute.delete_server(server)
            c.compute.wait_for_delete(server, wait=120)

    asked(nr, remove)


def patched(lab: Lab, nr: Nornir) -> None:
    """The chain patches a compute node that has an instance, and does not reboot it.

    The warning names the instance on each run.
    """
    alone(nr)
    boot(nr, "stays", "n2")
    security_updates.make(lab, "n2", security_updates.ASKS_FOR_A_BOOT)
    try:
        plan = patch(nodes=["n2"]).run(nr, dry_run=True)
        assert plan.exit_code == 3, plan
        report = well(patch(nodes=["n2"]).run(nr))
        assert "+iputils-ping" in report.to_json()
        for each in (report, well(patch(nodes=["n2"]).run(nr))):
            due = " ".join(one for stage in each.stages for one in stage.warnings)
            assert "but it has instances (stays). Run nova.drain_node node=n2, maintenance.patch nodes=n2" in due
            assert each.exit_code == 3
        assert each.changed == ()
        assert where(nr)["stays"] == ("n2", "ACTIVE")
    finally:
        security_updates.take(lab, "n2")
    alone(nr)


def emptied(nr: Nornir) -> None:
    """The chain does not drain n2 while n1 has no free memory. A dry run lists the instances, and a run migrates them.

    A second run changes nothing.
    """
    alone(nr)
    boot(nr, "web", "n2")
    boot(nr, "old", "n2")
    taken(nr, "n1", _of(nr, "n1").free_resources["MEMORY_MB"] - RAM)
    assert "No other compute node has this free: " in refused(drain_node(node="n2"), nr)
    taken(nr, "n1", 0)
    asked(nr, lambda c: c.compute.stop_server(c.compute.find_server("old")))
    until(nr, lambda now: any((each.name, each.status) == ("old", "SHUTOFF") for one in now.nodes for each in one.instances))
    seen = well(Chain("trial", Stage("nodes", [node_status], CLOUD)).run(nr)).value(node_status, "cloud1")
    assert seen["n2"].startswith("enabled, up; free: ")
    runs = seen["n2"].rpartition("instances: ")[2].split(", ")
    assert {"web", "old (SHUTOFF)"} <= set(runs)
    plan = drain_node(node="n2").run(nr, dry_run=True)
    assert plan.exit_code == 3, plan
    said = reasons(plan)
    assert "web will migrate from n2 (live)." in said
    assert "old will migrate from n2 (cold)." in said
    assert where(nr)["web"] == ("n2", "ACTIVE")
    well(drain_node(node="n2").run(nr))
    now = where(nr)
    assert (now["web"], now["old"]) == (("n1", "ACTIVE"), ("n1", "SHUTOFF"))
    assert well(drain_node(node="n2").run(nr)).changed == ()


def replaced_and_added(lab: Lab, nr: Nornir) -> None:
    """n1 replaces n2, and n2 disappears from Nova, Placement and Neutron.

    Then n2 returns to service. Second runs change nothing.
    """
    provider = _of(nr, "n2").provider
    well(replace_node(old="n2", new="n1").run(nr))
    left = fleet(nr)
    assert left.find("n2") is None
    assert not [agent for agent in left.agents if agent[1] == "n2"]
    assert not known(nr, provider)
    assert "inactive" in lab.enter("n2", "systemctl", "is-active", "nova-compute").stdout
    assert well(replace_node(old="n2", new="n1").run(nr)).changed == ()
    added(nr)


def added(nr: Nornir) -> None:
    well(add_node(node="n2").run(nr))
    now = fleet(nr).find("n2")
    assert now is not None
    assert (now.enabled, now.up, now.forced_down) == (True, True, False)
    assert well(add_node(node="n2").run(nr)).changed == ()


def known(nr: Nornir, provider: str) -> bool:
    """Return whether Placement has the resource provider."""
    return bool(asked(nr, lambda c: get_json(c.placement, f"/resource_providers/{provider}", default={})))


def evacuated(lab: Lab, nr: Nornir) -> None:
    """The chain refuses to evacuate n2 while n2 is up or answers, or without `fenced`.

    `instances` leaves the others where they are. A second evacuation changes nothing.
    """
    boot(nr, "lost", "n2")
    boot(nr, "urgent", "n2")
    assert "nova-compute was up within the last minute" in refused(evacuate_node(node="n2", fenced="n2"), nr)
    enter(lab, "n2", "systemctl stop nova-compute")
    until(nr, lambda now: not any(one.up for one in now.nodes if one.host == "n2"))
    assert "add fenced=n2" in refused(evacuate_node(node="n2"), nr)
    assert "n2 answers, so its instances may run" in refused(evacuate_node(node="n2", fenced="n2"), nr)
    lab.kill("n2")
    assert "an evacuation loses the local disks of" in refused(evacuate_node(node="n2", fenced="n2"), nr)
    plan = evacuate_node(node="n2", fenced="n2", instances=["lost"]).run(nr, dry_run=True)
    assert plan.exit_code == 3, plan
    assert "lost (ACTIVE) will be rebuilt on another compute node than n2. WARNING: the data on its local disk" in reasons(plan)
    well(evacuate_node(node="n2", fenced="n2", instances=["urgent"]).run(nr))
    assert (where(nr)["urgent"], where(nr)["lost"][0]) == (("n1", "ACTIVE"), "n2")
    well(evacuate_node(node="n2", fenced="n2", instances=["lost"]).run(nr))
    assert where(nr)["lost"] == ("n1", "ACTIVE")
    assert well(evacuate_node(node="n2", fenced="n2").run(nr)).changed == ()


def _of(nr: Nornir, host: str) -> Any:
    one = fleet(nr).find(host)
    assert one is not None
    return one


def back_from_the_dead(lab: Lab, nr: Nornir) -> None:
    """A rebooted n2 stays forced down until it is added again. The chain first restarts its nova-compute."""
    lab.start("n2")
    assert _of(nr, "n2").forced_down
    report = well(add_node(node="n2").run(nr))
    assert "restart nova-compute" in " ".join(stage.name for stage in report.stages)
    assert (_of(nr, "n2").enabled, _of(nr, "n2").up, _of(nr, "n2").forced_down) == (True, True, False)
    assert well(add_node(node="n2").run(nr)).changed == ()


def dead_for_good(lab: Lab, nr: Nornir) -> None:
    """The chain removes an evacuated node that is off, with its remaining allocations in Placement."""
    boot(nr, "lost2", "n2")
    provider = _of(nr, "n2").provider
    lab.kill("n2")
    until(nr, lambda now: not any(one.up for one in now.nodes if one.host == "n2"))
    well(evacuate_node(node="n2", fenced="n2", instances=["lost2"]).run(nr))
    well(remove_node(node="n2", fenced="n2").run(nr))
    assert fleet(nr).find("n2") is None
    assert not known(nr, provider)
    assert well(remove_node(node="n2", fenced="n2").run(nr)).changed == ()
    lab.start("n2")
    added(nr)


def somebody_else(nr: Nornir) -> None:
    """The chain does not enable a node that an operator disabled."""

    def disable(c: Any) -> None:
        c.compute.put(
            f"/os-services/{_of(nr, 'n2').service_id}",
            json={"status": "disabled", "disabled_reason": "fan broken"},
            microversion="2.53",
        )

    asked(nr, disable)
    assert "an operator disabled this compute node (fan broken)" in refused(add_node(node="n2"), nr)
    asked(
        nr,
        lambda c: c.compute.put(
            f"/os-services/{_of(nr, 'n2').service_id}",
            json={"status": "disabled", "disabled_reason": f"{DISABLED_REASON_PREFIX}trial"},
            microversion="2.53",
        ),
    )
    added(nr)


def booted(name: str) -> Callable[[Any], None]:
    """Return a function that creates an instance with this name on the fake driver, unless it exists."""

    def look(c: Any) -> None:
        if c.compute.find_server(name):
            return
        image = c.image.find_image("empty") or c.image.create_image(
            name="empty", disk_format="raw", container_format="bare", data=b"\0" * 1024
        )
        flavor = c.compute.find_flavor("small") or c.compute.create_flavor(name="small", ram=64, vcpus=1, disk=1)
        server = c.compute.create_server(name=name, image_id=image.id, flavor_id=flavor.id, networks="none")
        c.compute.wait_for_server(server, wait=600)

    return look


def deleted(*names: str) -> Callable[[Any], None]:
    """Return a function that deletes these instances and waits until they are gone."""

    def look(c: Any) -> None:
        servers = [c.compute.find_server(name) for name in names]
        for server in servers:
            c.compute.delete_server(server)
        for server in servers:
            c.compute.wait_for_delete(server, wait=600)

    return look
