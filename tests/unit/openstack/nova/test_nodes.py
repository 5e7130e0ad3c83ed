"""Compute nodes: when they can be drained, evacuated or removed, and what the chains do then."""

from dataclasses import replace
from typing import Any

import pytest

from nornir_stack import ConnectError, ConnectReason, RefusedError, Survey
from nornir_stack.tasks.openstack.nova.nodes.drain_evacuate_blockers import (
    capacity_blockers,
    controller_probe_blockers,
    describe_migrations,
    describe_rebuilds,
    drain_blockers,
    enable_blockers,
    evacuation_blockers,
    own_probe_blockers,
    remaining_instance_problems,
    removal_blockers,
    require_compute_nodes,
    role_blockers,
    select_instances,
)
from nornir_stack.tasks.openstack.nova.nodes.move_instances import explain_connect_error
from nornir_stack.tasks.openstack.nova.nodes.node_status import (
    ComputeNode,
    ComputeNodes,
    NodeInstance,
    describe_node,
    free_resources,
)
from nornir_stack.tasks.system.systemd.services import UnitState

SMALL = {"VCPU": 1, "MEMORY_MB": 512}
LARGE = {"VCPU": 4, "MEMORY_MB": 6000}
FREE = {"VCPU": 16, "MEMORY_MB": 8000}


def instance(name: str, **values: Any) -> NodeInstance:
    return NodeInstance(f"id-{name}", name, **{"status": "ACTIVE", "resources": SMALL, **values})


def node(host: str, *instances: NodeInstance, **values: Any) -> ComputeNode:
    return ComputeNode(host, f"s-{host}", instances=instances, **{"free_resources": FREE, **values})


def cloud(*nodes: ComputeNode) -> ComputeNodes:
    return ComputeNodes(nodes, declared=("n1", "n2", "n3"))


def seen(*nodes: ComputeNode) -> Survey[ComputeNodes]:
    return Survey({"cloud1": cloud(*nodes)})


@pytest.mark.parametrize(
    ("found", "text"),
    [
        (node("n1", instance("web")), "enabled, up; free: VCPU 16, MEMORY_MB 8000; instances: web"),
        (
            node(
                "n1",
                instance("web"),
                instance("old", status="SHUTOFF"),
                enabled=False,
                disabled_reason="nornir-stack: drained",
                up=False,
            ),
            "disabled (nornir-stack: drained), down; free: VCPU 16, MEMORY_MB 8000; instances: web, old (SHUTOFF)",
        ),
        (
            node("n1", free_resources={}, enabled=False, unconfirmed=(instance("a"),), orphan_allocations=("7",)),
            "disabled (no reason given), up; free: unknown; instances: none; unconfirmed migrations: a; unknown allocations: 7",
        ),
    ],
)
def test_a_compute_node_is_described_in_one_line(found: ComputeNode, text: str) -> None:
    """Only unusual facts are added at the end."""
    assert describe_node(found) == text


# drain


def test_a_drain_describes_its_migrations() -> None:
    """The report names each instance and how it migrates."""
    nodes = cloud(node("n1", instance("web"), instance("old", status="SHUTOFF")), node("n2"))
    assert drain_blockers(nodes, "n1") == []
    migrations = ["web will migrate from n1 (live).", "old will migrate from n1 (cold)."]
    assert describe_migrations(nodes.nodes[0]) == migrations


@pytest.mark.parametrize("status", [{"enabled": False}, {"up": False}])
def test_instances_move_only_to_nodes_that_are_enabled_and_up(status: dict[str, Any]) -> None:
    """Without such a node, the drain is refused."""
    (blocker,) = drain_blockers(cloud(node("n1", instance("web")), replace(node("n2"), **status)), "n1")
    assert blocker == "No other compute node is enabled and up, so these instances cannot move: web."


def test_the_other_nodes_need_resources_for_all_instances_together() -> None:
    """Each instance alone would fit into 8000 MB, but not both. A third node solves this."""
    nodes = cloud(node("n1", instance("a", resources=LARGE), instance("b", resources=LARGE)), node("n2"))
    assert drain_blockers(nodes, "n1") == [
        "b needs 4 VCPU, 6000 MEMORY_MB. No other compute node has this free: n2 has 12 VCPU, 2000 MEMORY_MB."
    ]
    assert drain_blockers(cloud(*nodes.nodes, node("n3")), "n1") == []


def test_the_largest_instance_is_placed_first() -> None:
    """Otherwise a small instance could take the only place of the large one."""
    nodes = cloud(
        node("n1", instance("s", resources={"MEMORY_MB": 900}), instance("l", resources={"MEMORY_MB": 1000})),
        node("n2", free_resources={"MEMORY_MB": 1000}),
        node("n3", free_resources={"MEMORY_MB": 900}),
    )
    assert capacity_blockers(nodes, "n1", nodes.nodes[0].instances) == []


def test_every_resource_class_counts() -> None:
    """Classes that an operator defined count, too."""
    (blocker,) = capacity_blockers(cloud(node("n2")), "n1", [instance("web", resources={"MEMORY_MB": 1, "CUSTOM_GPU": 1})])
    assert blocker.startswith("web needs 1 MEMORY_MB, 1 CUSTOM_GPU.")
    assert blocker.endswith("n2 has 8000 MEMORY_MB, 0 CUSTOM_GPU.")


@pytest.mark.parametrize(
    ("values", "message"),
    [
        ({"status": "ERROR"}, "web has the status ERROR, in which Nova cannot migrate it"),
        ({"status": "SUSPENDED"}, "web has the status SUSPENDED"),
        ({"task_state": "deleting"}, "web: Nova is busy with this instance (deleting)"),
        ({"status": "VERIFY_RESIZE"}, "web has an unconfirmed resize or migration. Its owner must run"),
    ],
)
def test_an_instance_that_cannot_migrate_blocks_the_drain(values: dict[str, str], message: str) -> None:
    """The chain stops before any instance has moved."""
    assert message in drain_blockers(cloud(node("n1", instance("web", **values)), node("n2")), "n1")[0]


def test_an_instance_that_already_migrates_is_no_blocker() -> None:
    """After an interrupted run, Placement has already allocated its resources on the target."""
    migrating = instance("web", status="MIGRATING", task_state="migrating", resources=LARGE)
    nodes = cloud(node("n1", migrating), node("n2", free_resources={}))
    assert drain_blockers(nodes, "n1") == []
    assert describe_migrations(nodes.nodes[0]) == ["web is already migrating from n1."]


def test_a_node_that_is_down_cannot_be_drained() -> None:
    """The message names the evacuation."""
    assert "nova.evacuate_node" in drain_blockers(cloud(node("n1", instance("web"), up=False), node("n2")), "n1")[0]


def test_an_unknown_node_cannot_be_drained() -> None:
    """The message names the known nodes."""
    (blocker,) = drain_blockers(cloud(node("n1"), node("n2")), "n9")
    assert blocker == "n9: Nova does not know this compute node. It knows: n1, n2."


def test_a_drain_confirms_an_earlier_cold_migration() -> None:
    """Until the confirmation, the node has the instance's disk and cannot be removed."""
    found = node("n1", enabled=False, unconfirmed=(instance("old", status="VERIFY_RESIZE"),))
    assert drain_blockers(cloud(found, node("n2")), "n1") == []
    assert describe_migrations(found) == ["The cold migration of old from n1 will be confirmed."]
    assert "n1 still has the disks of old" in removal_blockers(cloud(found), "n1")[0]


def test_only_the_owner_confirms_a_resize() -> None:
    """Until the owner confirms, the node that the instance left can be neither drained nor removed."""
    nodes = cloud(node("n1", enabled=False, resized=(instance("web", status="VERIFY_RESIZE"),)), node("n2"))
    assert drain_blockers(nodes, "n1")[0].startswith(
        "web left n1 in a resize that is not confirmed. Its owner must run `openstack server resize confirm id-web`"
    )
    assert "n1 still has the disks of web" in removal_blockers(nodes, "n1")[0]


def test_remaining_instances_are_problems() -> None:
    """If IDs are given, only these instances count."""
    survey = seen(node("n1", instance("web"), instance("db")))
    assert remaining_instance_problems(survey, node="n1") == ["web is still on n1 (ACTIVE).", "db is still on n1 (ACTIVE)."]
    assert remaining_instance_problems(survey, node="n1", instances=("id-db",)) == ["db is still on n1 (ACTIVE)."]
    assert remaining_instance_problems(survey, node="n2") == []


# evacuate

DEAD = node("n1", instance("web", has_local_disk=True), up=False)


def test_a_node_that_is_up_cannot_be_evacuated() -> None:
    """A node that reported within the last minute is up, even if the operator declares that its power is off."""
    nodes = cloud(node("n1", instance("web")), node("n2"))
    (blocker,) = evacuation_blockers(nodes, "n1", fenced="n1", instances=[instance("web")])
    assert blocker.startswith("n1: nova-compute was up within the last minute")


def test_an_evacuation_needs_the_operators_confirmation() -> None:
    """A failed switch looks the same as a dead host."""
    (message,) = evacuation_blockers(cloud(DEAD, node("n2")), "n1", fenced="", instances=DEAD.instances)
    assert message.endswith("add fenced=n1.")


def test_a_node_that_answers_cannot_be_evacuated() -> None:
    """This machine and the controller probe the node. If the controller cannot probe it, the evacuation is refused."""
    state = UnitState("nova-compute.service", "loaded", "inactive", "dead", "enabled")
    assert "n1 answers, so its instances may run" in own_probe_blockers(Survey({"n1": state}), "n1")[0]
    assert own_probe_blockers(Survey({}, {"n1": "no answer within 10 s"}), "n1") == []
    answer = Survey({"c1": "it refuses SSH connections"})
    assert "n1 answers c1: it refuses SSH connections." in controller_probe_blockers(answer, "n1")[0]
    assert "no host with the role controller" in controller_probe_blockers(Survey({}), "n1")[0]
    assert controller_probe_blockers(Survey({}, {"c1": "timeout"}), "n1") == ["No answer from c1: timeout"]
    assert controller_probe_blockers(Survey({"c1": ""}), "n1") == []


def test_the_controller_of_a_dead_machine_does_not_block_its_evacuation() -> None:
    answers = Survey({"c2": "", "c3": ""}, {"c1": "timeout"})
    assert controller_probe_blockers(answers, "n1") == []
    assert controller_probe_blockers(replace(answers, failed=frozenset({"c1"})), "n1") == ["c1: timeout"]


def test_a_refused_connection_is_an_answer() -> None:
    """A host that refuses a connection is running. If sshd forbids forwarding, the state of the host is unknown."""
    for reason, answer in (
        (ConnectReason.NO_ROUTE, ""),
        (ConnectReason.TIMEOUT, ""),
        (ConnectReason.CLOSED, "it refuses SSH connections"),
    ):
        assert explain_connect_error(ConnectError("c1: no answer at 10.0.0.3:22", reason), "c1") == answer
    with pytest.raises(RefusedError, match="cannot find out"):
        explain_connect_error(ConnectError("c1: the login was refused", ConnectReason.FORBIDDEN), "c1")


def test_an_evacuation_warns_of_the_loss_of_local_data() -> None:
    """The instance is rebuilt from its image."""
    (reason,) = describe_rebuilds(DEAD, DEAD.instances)
    assert reason.startswith(
        "web (ACTIVE) will be rebuilt on another compute node than n1. WARNING: the data on its local disk"
    )
    assert describe_rebuilds(DEAD, DEAD.instances, has_ceph=True)[0].endswith("It keeps its disk, which is in Ceph.")


def test_an_evacuation_needs_free_resources_on_other_nodes() -> None:
    """The operator may select some of the instances."""
    nodes = cloud(node("n1", instance("a", resources=LARGE), instance("b", resources=LARGE), up=False), node("n2"))
    assert evacuation_blockers(nodes, "n1", fenced="n1", instances=select_instances(nodes, "n1", ["a"])) == []
    (blocker,) = evacuation_blockers(nodes, "n1", fenced="n1", instances=select_instances(nodes, "n1", []))
    assert blocker.startswith("b needs 4 VCPU")
    with pytest.raises(RefusedError, match=r"Unknown instance: c. n1 has: a, b."):
        select_instances(nodes, "n1", ["c"])


def test_nova_evacuates_only_some_statuses() -> None:
    """A paused instance is refused, an instance in ERROR is not."""
    nodes = cloud(DEAD, node("n2"))
    (blocker,) = evacuation_blockers(nodes, "n1", fenced="n1", instances=[instance("web", status="PAUSED")])
    assert blocker.startswith("web has the status PAUSED, in which Nova cannot evacuate it")
    assert evacuation_blockers(nodes, "n1", fenced="n1", instances=[instance("web", status="ERROR")]) == []


@pytest.mark.parametrize("task_state", ["rebuilding", "rebuild_block_device_mapping", "rebuild_spawning"])
def test_an_instance_that_is_already_rebuilt_is_no_blocker(task_state: str) -> None:
    """After an interrupted run, Placement has already allocated its resources."""
    web = instance("web", status="REBUILD", task_state=task_state, resources=LARGE)
    nodes = cloud(node("n1", web, up=False), node("n2", free_resources={}))
    assert evacuation_blockers(nodes, "n1", fenced="n1", instances=[web]) == []
    assert describe_rebuilds(nodes.nodes[0], [web]) == ["web is already being rebuilt on another compute node."]


# remove


@pytest.mark.parametrize(
    ("found", "fenced", "message"),
    [
        (node("n1", instance("web"), enabled=False), False, "n1 has instances: web"),
        (node("n1"), False, "n1 is enabled"),
        (node("n1", enabled=False), True, "n1: nova-compute is up, so the power is not off"),
        (node("n1", enabled=False, orphan_allocations=("x-1",)), False, "that belong to no instance there: x-1"),
    ],
)
def test_records_of_a_node_in_use_stay(found: ComputeNode, fenced: bool, message: str) -> None:
    """Nova could not manage an instance whose service has no record."""
    assert message in removal_blockers(cloud(found), "n1", fenced=fenced)[0]


def test_a_node_with_another_name_in_nova_is_not_removed() -> None:
    """Otherwise its services would stop while it has instances."""
    (message,) = removal_blockers(cloud(node("n1.example.org", instance("web"))), "n1")
    assert message.startswith("n1: Nova calls this compute node n1.example.org")


# add


def test_a_node_that_an_operator_disabled_stays_disabled() -> None:
    """The message has the operator's reason."""
    (blocker,) = enable_blockers(node("n1", enabled=False, disabled_reason="fan broken"))
    assert "an operator disabled this compute node (fan broken)" in blocker


def test_only_hosts_with_the_role_compute_are_added() -> None:
    """The message lists them."""
    assert role_blockers(cloud(), "c1") == ["c1 does not have the role compute. Hosts with this role: n1, n2, n3."]


def test_a_cloud_that_does_not_answer_is_refused() -> None:
    """No decision is possible without its answer."""
    unreachable: Survey[ComputeNodes] = Survey({}, {"cloud1": "the login was refused"})
    with pytest.raises(RefusedError, match="No answer from cloud1: the login was refused"):
        require_compute_nodes(unreachable)


def test_free_resources_follow_the_rule_of_placement() -> None:
    """Subtract reserved resources first, multiply by the ratio, then subtract used resources."""
    inventories = {
        "MEMORY_MB": {"total": 1000, "reserved": 200, "allocation_ratio": 1.5},
        "VCPU": {"total": 2, "reserved": 0, "allocation_ratio": 4.0},
    }
    assert free_resources(inventories, {"MEMORY_MB": 300}) == {"MEMORY_MB": 900, "VCPU": 8}
