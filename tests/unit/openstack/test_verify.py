"""`openstack.verify` with the real Tempest, but without a cloud: which tests it selects, and what it deletes."""

from __future__ import annotations

import socket
import subprocess
import sys
from pathlib import Path
from types import SimpleNamespace
from typing import TYPE_CHECKING, Any
from unittest.mock import Mock
from urllib.parse import unquote

import pytest

from nornir_stack import ApiError, Node, Result, Secret, TempestClient, TempestOutcome, bind
from nornir_stack.connections import tempest_worker
from nornir_stack.tasks.openstack.declared.cloud_host import CLOUD
from nornir_stack.tasks.openstack.declared.nova_settings import GlanceImage
from nornir_stack.tasks.openstack.nova.nodes.node_status import ComputeNode, ComputeNodes
from nornir_stack.tasks.openstack.verification import tempest_conf
from nornir_stack.tasks.openstack.verification.features import CloudFeatures, Guest, PublicNetwork
from nornir_stack.tasks.openstack.verification.leftovers import remove_leftovers
from nornir_stack.tasks.openstack.verification.suites import interop_tags, outcome_problems, select_tests, selection_remedy
from nornir_stack.tasks.openstack.verification.verify import room_warnings, upload_obstacle, verify
from tests.unit.fleets import fleet
from tests.unit.openstack.cloud_hosts import cloud_fleet
from tests.unit.openstack.memory_cloud import Item, MemoryCloud
from tests.unit.scripted import reasons

if TYPE_CHECKING:
    from nornir.core.task import Task

    from tests.unit.scripted import Script

LOGIN = {"username": "admin", "project_name": "admin"}
CLEAN = bind(remove_leftovers, services=("identity", "compute"))
CREATE_PROJECT = """
import runpy, sys
from unittest.mock import MagicMock
worker, sys.argv = sys.argv[1], ["worker", "run", "plan.json", "outcomes"]
runpy.run_path(worker, run_name="__main__")
from tempest.common import credentials_factory
from tempest.lib.common import dynamic_creds
credentials_factory.get_configured_admin_credentials = MagicMock()
dynamic_creds.clients = dynamic_creds.cred_client = MagicMock()
provider = credentials_factory.get_credentials_provider("ServersTest")
provider._create_creds()
print(provider.creds_client.create_project.call_args.kwargs["name"])
"""


@pytest.mark.heavy
def test_tempest_fails_without_a_cloud(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    """The installed Tempest has all tests of the Interop list. Each selected test gets an outcome, and no file the password."""
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))

    def run_identity(task: Task, *, port: int) -> Result[list[TempestOutcome]]:
        node = Node(task)
        tempest = TempestClient(node)
        tests = select_tests(tempest.list_tests(), "interop", "")
        listed = str(tests)
        assert [tag for tag in interop_tags() if tag not in listed] == []
        features = CloudFeatures(keystone=f"http://127.0.0.1:{port}/v3", region="r", login=LOGIN)
        options = tempest_conf.general_options(features, tempest.folder, "")
        tempest.configure({"tempest.conf": tempest_conf.format_options(options)}, identities=())
        tempest.run("identity", tests["identity"], Secret(literal="costs-$5"))
        outcomes = tempest.read_outcomes("identity")
        assert sorted(outcome.test for outcome in outcomes) == sorted(tests["identity"])
        return node.result(outcomes)

    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        result = fleet({"cloud": ["cloud1"]}).run(run_identity, port=closed.getsockname()[1])["cloud1"]
    assert not result.failed, result[0].result
    assert "Connection refused" in outcome_problems({"identity": result[0].result})[0]
    assert [file for file in tmp_path.rglob("*") if file.is_file() and b"costs-" in file.read_bytes()] == []


def test_a_run_without_a_passed_test_fails() -> None:
    skipped = TempestOutcome("tempest.api.compute.Class.test_a[id-1]", "skipped", "Resize not available.")
    assert outcome_problems({"compute": [skipped]}) == ["Tempest skipped all tests: Resize not available."]
    assert outcome_problems({"compute": [skipped, TempestOutcome("tempest.api.compute.Class.test_b", "passed")]}) == []


@pytest.mark.parametrize(("free", "is_used"), [(19, False), (20, True)])
def test_users_keep_the_last_public_addresses(free: int, is_used: bool) -> None:
    features = CloudFeatures(keystone="", region="", login=LOGIN, public_network=PublicNetwork("the-id", "public", free))
    assert ("the-id" in tempest_conf.format_options(tempest_conf.general_options(features, Path(), ""))) is is_used


def test_too_little_room_is_announced() -> None:
    """The scarcest resource of each enabled node counts."""
    free = {"VCPU": 8, "MEMORY_MB": 9000, "DISK_GB": 3}
    nodes = ComputeNodes(
        tuple(ComputeNode(name, "s", enabled=name != "n3", free_resources=free) for name in ("n1", "n2", "n3"))
    )
    guest = Guest("image", "flavor", {"vcpus": 1, "ram": 192, "disk": 1}, volume_size=1)
    assert room_warnings(nodes, guest, 6) == []
    assert "may start 7 instances at the same time, but only 6 fit" in room_warnings(nodes, guest, 7)[0]


@pytest.mark.parametrize(
    ("pattern", "remedy"), [("typo", "tests="), ("resize", "suite=full"), ("login", "user="), ("backup", "the service")]
)
def test_an_empty_selection_names_its_cause(pattern: str, remedy: str) -> None:
    tests = ["tempest.api.compute.A.resize[id-1]", "tempest.scenario.B.login[smoke]", "tempest.api.volume.C.backup[smoke]"]
    assert remedy in selection_remedy(tests, "smoke", pattern, can_log_in=False)


def test_scenarios_upload_only_a_usable_file(tmp_path: Path) -> None:
    file = tmp_path / "disk"
    image = GlanceImage(file=str(file))
    assert "does not declare" in upload_obstacle(None)
    assert "cannot read" in upload_obstacle(image)
    file.write_bytes(bytes(1024) + b"a file system")
    assert "tar archive" in upload_obstacle(image)
    file.write_bytes(b"QFI\xfb" + bytes(1024))
    assert upload_obstacle(image) == ""


@pytest.mark.parametrize(
    ("command", "exit_code", "output"),
    [
        ("sleep 30 >/dev/null &", 0, ""),
        ("echo answer; echo warning >&2", 0, "answer\n"),
        ("echo reason >&2; exit 3", 3, "reason\n"),
    ],
)
def test_a_command_in_an_instance_ends_with_its_shell(command: str, exit_code: int, output: str) -> None:
    """Python waits for the end of both pipes, as OpenSSH does."""
    argv = ["bash", "-c", f"{tempest_conf.SHELL_PROLOGUE} {command}"]
    done = subprocess.run(argv, capture_output=True, text=True, timeout=20, check=False)
    assert (done.returncode, done.stdout) == (exit_code, output)


@pytest.fixture
def cloud(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> MemoryCloud:
    """Return a cloud in which Tempest was killed. An earlier run of somebody else has left a project too."""
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    folder = tmp_path / "nornir-stack/verify/cloud1"
    folder.mkdir(parents=True)
    (folder / "earlier-identities.json").write_text('["admin", "nsverify-Theirs-7"]')
    cloud = MemoryCloud(monkeypatch)
    vars(cloud)["current_project_id"] = "admin"
    for project in ("admin", "shop", "nsverify-Theirs-7", "nsverify-ServersTest-1"):
        cloud.add("project", project)
    for user in ("tempest-fan", "nsverify-ServersTest-1-project-admin"):
        cloud.add("user", user)
    cloud.add("server", "unnamed", project_id="nsverify-ServersTest-1")
    return cloud


@pytest.mark.parametrize(
    ("free", "arguments", "reason"),
    [
        (19, {"user": "debian"}, "so Tempest cannot log in to instances"),
        (20, {"user": "debian", "image": "undeclared"}, "No test of the suite full matches"),
        (20, {}, "Scenarios need user=NAME"),
    ],
)
def test_a_scenario_that_cannot_pass_does_not_start(
    scripted: Script, cloud: MemoryCloud, monkeypatch: pytest.MonkeyPatch, *, free: int, arguments: dict[str, Any], reason: str
) -> None:
    """The only test uploads the file of the image, and logs in to an instance."""
    public = PublicNetwork("the-id", "public", free)
    features = CloudFeatures(
        keystone="", region="", login=LOGIN, services=frozenset({"compute", "network"}), public_network=public
    )
    monkeypatch.setattr(f"{verify.__module__}.read_features", Mock(return_value=features))
    monkeypatch.setattr(TempestClient, "require_reachable", Mock())
    monkeypatch.setattr(TempestClient, "list_tests", Mock(return_value=["tempest.scenario.test_minimum_basic.A.test[id-1]"]))
    report = scripted(cloud_fleet({})).run(verify(suite="full", **arguments))
    assert reason in reasons(report)
    assert cloud.requests == []


def test_only_tempests_resources_are_deleted(scripted: Script, cloud: MemoryCloud) -> None:
    """A user may choose any name. Tempest may have deleted a project before its resources."""
    cloud.add("server", "nsverify-of-a-user", project_id="shop")
    cloud.add("server", "of-admin", project_id="admin")
    cloud.add("server", "nsverify-of-admin", project_id="admin")
    cloud.add("server", "nsverify-orphan", project_id="deleted")
    cloud.add("server", "other-orphan", project_id="deleted")
    site = scripted(fleet({"cloud": ["cloud1"]}))
    assert site.run(CLEAN, on=CLOUD).ok
    assert [server.id for server in cloud.items["server"]] == ["nsverify-of-a-user", "of-admin", "other-orphan"]
    assert [project.id for project in cloud.items["project"]] == ["admin", "shop", "nsverify-Theirs-7"]
    assert [user.id for user in cloud.items["user"]] == ["tempest-fan"]
    cloud.add("project", "nsverify-TheirsLater-8")
    assert site.run(CLEAN, on=CLOUD).changed == ()


def test_the_projects_of_another_tempest_stay(scripted: Script, cloud: MemoryCloud) -> None:
    """It has started during our run."""
    cloud.add("project", "tempest-ServersTest-2")
    cloud.add("user", "tempest-ServersTest-2-project-member")
    cloud.add("server", "tempest-server-3", project_id="tempest-ServersTest-2")
    assert scripted(fleet({"cloud": ["cloud1"]})).run(CLEAN, on=CLOUD).ok
    assert [request for request in cloud.requests if "tempest-" in request] == []


@pytest.mark.heavy
def test_tempest_names_its_projects_with_our_prefix(tmp_path: Path) -> None:
    """The real Tempest creates a project. Only its login and its client for Keystone are replaced."""
    features = CloudFeatures(keystone="", region="r", login=LOGIN)
    (tmp_path / "tempest.conf").write_text(tempest_conf.format_options(tempest_conf.general_options(features, tmp_path, "")))
    (tmp_path / "plan.json").write_text('{"tests": [], "names": {}}')
    argv = [sys.executable, "-I", "-c", CREATE_PROJECT, tempest_worker.__file__]
    environment = {"TEMPEST_CONFIG_DIR": str(tmp_path)}
    done = subprocess.run(argv, env=environment, cwd=tmp_path, capture_output=True, text=True, check=False)
    assert done.stdout.startswith("nsverify-ServersTest-"), done.stderr


def test_objects_in_swift_go_before_their_project(scripted: Script, cloud: MemoryCloud) -> None:
    """When the object in `live` is deleted, Swift brings its old version back from `old`."""
    containers = {"live": ["a b/c"], "old": ["a b/c"]}

    def delete(path: str) -> None:
        container, _, name = unquote(path).partition("/")
        containers[container].remove(name)
        if container == "live" and containers["old"]:
            containers["live"].append(containers["old"].pop())

    def delete_container(name: str) -> None:
        assert containers.pop(name) == []

    vars(cloud)["object_store"] = SimpleNamespace(
        containers=lambda: [Item(name=name) for name in containers],
        objects=lambda container: [Item(name=name) for name in containers[container]],
        delete=delete,
        delete_container=delete_container,
    )
    cloud.add("role", "member")
    cloud.item("project", "nsverify-ServersTest-1")["is_enabled"] = True
    cloud.item("project", "shop")["is_enabled"] = True
    assert scripted(fleet({"cloud": ["cloud1"]})).run(bind(remove_leftovers, services=("object-store",)), on=CLOUD).ok
    assert containers == {}
    logins = [request for request in cloud.requests if request.startswith(("connect_as", "delete_project"))]
    assert logins == ["connect_as nsverify-ServersTest-1", "delete_project nsverify-ServersTest-1"]


def test_a_project_stays_until_it_is_empty(scripted: Script, cloud: MemoryCloud) -> None:
    """Otherwise no later run would know whose instance this is."""
    cloud.effects["delete_server"] = lambda _: None
    assert "each instance of Tempest is deleted" in reasons(scripted(fleet({"cloud": ["cloud1"]})).run(CLEAN, on=CLOUD))
    assert len(cloud.items["project"]) == 4


def test_a_refused_deletion_names_the_resource(scripted: Script, cloud: MemoryCloud) -> None:
    cloud.effects["delete_server"] = Mock(side_effect=ApiError("cloud1", 409, "The instance is locked."))
    report = scripted(fleet({"cloud": ["cloud1"]})).run(CLEAN, on=CLOUD)
    assert "Cannot delete the instance unnamed, which Tempest has left" in reasons(report)
