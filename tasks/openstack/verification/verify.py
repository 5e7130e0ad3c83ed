"""`openstack.verify`: test a cloud with Tempest, OpenStack's own test suite."""

import os
import re
import tarfile
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from tempfile import TemporaryFile
from typing import Any

from nornir.core.inventory import Inventory
from nornir.core.task import Task

from nornir_stack import (
    Node,
    OpenStackClient,
    RefusedError,
    Result,
    Run,
    Secret,
    TempestClient,
    TempestOutcome,
    UsageError,
    bind,
    chain,
)
from nornir_stack.tasks.keys.door import choose_authority_text
from nornir_stack.tasks.openstack.declared.cloud_host import CLOUD, cloud_settings, skipped_cloud_blockers
from nornir_stack.tasks.openstack.declared.nova_settings import GlanceImage, NovaSettings
from nornir_stack.tasks.openstack.nova.nodes.drain_evacuate_blockers import require_compute_nodes
from nornir_stack.tasks.openstack.nova.nodes.node_status import ComputeNodes, list_compute_nodes
from nornir_stack.tasks.openstack.security.install_certificates import cloud_authority
from nornir_stack.tasks.openstack.topology import has_library_certificate
from nornir_stack.tasks.openstack.verification import tempest_conf
from nornir_stack.tasks.openstack.verification.features import CloudFeatures, Guest, read_features
from nornir_stack.tasks.openstack.verification.leftovers import list_identities, remove_leftovers
from nornir_stack.tasks.openstack.verification.suites import (
    SERVICES,
    Suite,
    describe_outcomes,
    outcome_problems,
    select_tests,
    selection_remedy,
)
from nornir_stack.tasks.openstack.verification.tempest_conf import NEEDED_ADDRESSES, PREFIX, usable_network

_MORE_MEMORY = 64  # MiB, of the flavor to which tests resize
_UPLOADING_TESTS = re.compile(r"\.test_(minimum_basic|instances_with_cinder_volumes)\.")
_INSTANCES = {"smoke": 6, "interop": 9, "full": 9}  # three classes of tests run at the same time, each with up to three


@dataclass(frozen=True)
class TempestRun:
    """The outcomes of the tests by service, and the folder on this machine that has their logs."""

    outcomes: dict[str, list[TempestOutcome]]
    folder: str


@chain("openstack.verify", hosts=CLOUD, needs=[OpenStackClient, TempestClient])
def verify(run: Run, *, suite: Suite = "smoke", tests: str = "", image: str = "", flavor: str = "", user: str = "") -> None:
    """Test the cloud with Tempest, in projects that are removed afterwards.

    Tempest runs on this machine and uses the public endpoints. A dry run counts the tests.

    Args:
        suite: `smoke` takes some minutes. `interop` is the list that OpenStack requires of every cloud, and takes about an hour.
            `full` takes many hours, and also changes settings of the whole cloud for a while. Run it before users arrive.
        tests: A regular expression. Only the tests of the suite with such a name run.
        image: A public image that boots. By default, the first one of the inventory.
        flavor: A public flavor for this image. By default, the smallest one of the inventory.
        user: The user in the image. Tempest then logs in to its instances from this machine, and also runs its scenarios.
    """
    try:
        re.compile(tests)
    except re.error as error:
        raise UsageError(f"tests: '{tests}' is not a regular expression: {error}.") from None
    run.refuse(skipped_cloud_blockers(run.inventory))
    nova = cloud_settings(run.inventory, NovaSettings)
    image, flavor = choose_guest(nova, image, flavor)
    clouds = run.read(bind(inspect_cloud, image=image, flavor=flavor), CLOUD, name="cloud").require_all()
    (features,) = clouds.values()
    if "network" in features.services and not usable_network(features):
        scarce = f"No provider network has {NEEDED_ADDRESSES} free addresses"
        run.refuse([f"{scarce}, so Tempest cannot log in to instances. Omit user=."] if user else [])
        run.explain([f"{scarce}, so Tempest skips the tests of floating IPs and gateways."])

    known = run.read(list_tests, CLOUD, name="tests").require_all()
    (all_tests,) = known.values()
    if suite == "full" and user and (obstacle := upload_obstacle(nova.images.get(image))):
        run.explain([f"The scenarios that upload the image {image} are left out, because {obstacle}."])
        all_tests = [test for test in all_tests if not _UPLOADING_TESTS.search(test)]
    plan = possible_tests(select_tests(all_tests, suite, tests), features, can_log_in=bool(user))
    if not plan:
        remedy = selection_remedy(all_tests, suite, tests, can_log_in=bool(user))
        raise RefusedError(f"No test of the suite {suite} matches '{tests}' in this cloud. {remedy}")
    if features.guest and plan.keys() & {"compute", "scenario"}:
        nodes = require_compute_nodes(run.read(list_compute_nodes, CLOUD, name="room"))
        run.warn(room_warnings(nodes, features.guest, _INSTANCES[suite]))

    clean = bind(remove_leftovers, services=tuple(features.services))
    prepare = bind(prepare_tempest, features=features, image=image, user=user, second_image=suite != "smoke")
    try:
        run.stage("prepare", [clean, prepare], CLOUD)
        for service, selected in plan.items():
            run.stage(service, [bind(run_tests, service=service, tests=tuple(selected))], CLOUD)
    finally:
        run.stage("clean up", [clean], CLOUD, always=True)

    results = run.read(bind(read_outcomes, services=tuple(plan)), CLOUD, name="outcomes").require_all()
    (result,) = results.values()
    if result.outcomes:
        run.conclude(describe_outcomes(suite, result.outcomes))
        if problems := outcome_problems(result.outcomes):
            run.refuse([*problems, f"{result.folder} has the details. To repeat one test, add tests=NAME."])


def choose_guest(nova: NovaSettings, image: str, flavor: str) -> tuple[str, str]:
    """Return the names of the image and the flavor for Tempest. A name is empty if the inventory has none to offer."""
    smallest = min(nova.flavors, key=lambda name: nova.flavors[name].ram, default="")
    return image or next(iter(nova.images), ""), flavor or smallest


def upload_obstacle(image: GlanceImage | None) -> str:
    """Say why Tempest cannot upload the file of an image, or return ''."""
    if image is None:
        return "the inventory does not declare it"
    if not os.access(image.file, os.R_OK):
        return f"this machine cannot read {image.file}"
    if tarfile.is_tarfile(image.file):  # a bare file system begins with zeros, as an empty archive does
        return f"Tempest would take {image.file} for a tar archive"
    return ""


def possible_tests(selected: Mapping[str, list[str]], features: CloudFeatures, *, can_log_in: bool) -> dict[str, list[str]]:
    """Leave out the services that the cloud does not have, and the scenarios if they cannot log in to instances."""
    possible = {service: tests for service, tests in selected.items() if SERVICES[service] in features.services}
    if not can_log_in:
        possible.pop("scenario", None)
    return possible


def room_warnings(nodes: ComputeNodes, guest: Guest, needed: int) -> list[str]:
    """Warn if fewer instances fit than Tempest may start. Its failures would look like a fault of the cloud."""
    size = {"VCPU": guest.size["vcpus"], "MEMORY_MB": guest.size["ram"], "DISK_GB": guest.size["disk"]}
    room = 0
    for node in nodes.targets(""):
        room += max(0, min(node.free_resources.get(kind, 0) // amount for kind, amount in size.items() if amount))
    if room >= needed:
        return []
    problem = (
        f"Tempest may start {needed} instances at the same time, but only {room} fit. Tests can fail with 'No valid host'."
    )
    return [f"{problem} Name a smaller flavor=, or make room. nova.node_status shows what is free."]


def inspect_cloud(task: Task, *, image: str, flavor: str) -> Result[CloudFeatures]:
    """Show what the cloud offers.

    Raises:
        RefusedError: This machine does not reach the public endpoint of Keystone.
    """
    node = Node(task)
    features = OpenStackClient(node).read("what the cloud offers", partial(read_features, image=image, flavor=flavor))
    TempestClient(node).require_reachable(features.keystone)
    return node.result(features)


def list_tests(task: Task) -> Result[list[str]]:
    """List the tests of the installed Tempest."""
    node = Node(task)
    return node.result(TempestClient(node).list_tests())


def prepare_tempest(task: Task, *, features: CloudFeatures, image: str, user: str, second_image: bool) -> None:
    """Create a second flavor, and a copy of the image if `second_image` is true. Then write Tempest's configuration."""
    node, inventory = Node(task), task.nornir.inventory
    cloud, tempest = OpenStackClient(node), TempestClient(node)
    identities = cloud.read("projects and users", list_identities, ignore_pending=True)
    files = _authority_files(inventory)
    authority_file = str(tempest.folder / "ca.pem") if files else features.authority_file
    sections = tempest_conf.general_options(features, tempest.folder, authority_file)
    if guest := features.guest:
        size = {**guest.size, "ram": guest.size["ram"] + _MORE_MEMORY}
        name = f"{PREFIX}-larger"
        other_flavor = cloud.change(f"create the flavor {name}", lambda c: c.compute.create_flavor(name=name, **size).id)
        other_image = cloud.change(f"copy the image {image}", partial(_copy_image, guest=guest)) if second_image else None
        sections |= tempest_conf.compute_options(
            features, guest, other_image=other_image or guest.image, other_flavor=other_flavor or "", user=user
        )
        sections |= tempest_conf.scenario_options(cloud_settings(inventory, NovaSettings).images.get(image), guest)
    tempest.configure({**files, "tempest.conf": tempest_conf.format_options(sections)}, identities)


def _authority_files(inventory: Inventory) -> dict[str, str]:
    if not has_library_certificate(inventory):
        return {}
    return {"ca.pem": choose_authority_text(None, cloud_authority(inventory))}


def _copy_image(cloud: Any, *, guest: Guest) -> str:
    """Upload the image again. Tempest skips the tests that compare two images if it has only one."""
    original = cloud.image.get_image(guest.image)
    # /tmp may be in memory.
    with TemporaryFile(dir="/var/tmp") as file:
        cloud.image.download_image(original, stream=True, output=file)
        file.seek(0)
        formats = {"disk_format": original.disk_format, "container_format": original.container_format}
        copy = cloud.image.create_image(
            name=f"{PREFIX}-copy", data=file, wait=True, visibility="public", **formats, **guest.boot_properties
        )
    return str(copy.id)


def run_tests(task: Task, *, service: str, tests: Sequence[str]) -> None:
    """Run tests of one service. A failed test does not fail this task, so that the other services are tested too."""
    node = Node(task)
    password = OpenStackClient(node).read("the login", lambda c: c.config.config["auth"]["password"], ignore_pending=True)
    TempestClient(node).run(service, tests, Secret(literal=password))


def read_outcomes(task: Task, *, services: Sequence[str]) -> Result[TempestRun]:
    """Return the results of the last run. A dry run has no outcomes."""
    node = Node(task)
    tempest = TempestClient(node)
    outcomes = {} if node.dry_run else {service: tempest.read_outcomes(service) for service in services}
    return node.result(TempestRun(outcomes, str(tempest.folder)))
