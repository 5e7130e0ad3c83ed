"""Instances: the settings, the plan of steps, and the check of the SSH host key."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING, Any

import pytest

from nornir_stack import RefusedError, Survey, UsageError
from nornir_stack import validation as schema
from nornir_stack.tasks.openstack.declared.nova_settings import NovaSettings
from nornir_stack.tasks.openstack.nova.create_instances import ReachableInstance, host_key_problems, ssh_problems
from nornir_stack.tasks.openstack.nova.instances.images_flavors_keypairs import compute_sha256
from nornir_stack.tasks.openstack.nova.instances.instance_plan import (
    InstanceState,
    VolumeState,
    choose_host_key,
    parse_host_keys,
    plan_steps,
    status_blocker,
)
from nornir_stack.tasks.openstack.nova.instances.virtual_ip import VirtualIpState, virtual_ip_blocker

if TYPE_CHECKING:
    from pathlib import Path

PLAIN: dict[str, Any] = {"project": "test", "image": "debian", "flavor": "small"}
RUNNING = InstanceState(
    id="i",
    status="ACTIVE",
    image="debian",
    flavor="small",
    port="p",
    address="10.1.0.7",
    floating_ip="203.0.113.7",
    floating_ip_network="public",
)
FREE, ATTACHED = VolumeState("v", 1, "available"), VolumeState("v", 1, "in-use", "i")
DISK = replace(FREE, image="debian")
BOOTED = replace(RUNNING, image="", volumes={"disk": replace(ATTACHED, image="debian")})
PUBLIC = {"floating_ip_network": "public"}
KEY = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIJ7Rk3bKZ0qgYkWwC1r3K3x0b8c5m2nq9p0QwErTyUiO"
CONSOLE = f"""[   12.3] cloud-init[311]: Cloud-init v. 22.4.2 finished
-----BEGIN SSH HOST KEY KEYS-----
ecdsa-sha2-nistp256 AAAAE2VjZHNh root@web
{KEY} root@web
-----END SSH HOST KEY KEYS-----
"""


def declare(**instances: Any) -> NovaSettings:
    value, problems = schema.validate(NovaSettings, {"instances": instances, "keypairs": {"ops": KEY}})
    assert value is not None, problems
    return value


@pytest.mark.parametrize(
    ("current", "settings", "steps"),
    [
        pytest.param(InstanceState(), {}, ["boot"], id="missing"),
        pytest.param(InstanceState(), PUBLIC, ["boot", "add floating IP"], id="missing, with a floating IP"),
        pytest.param(RUNNING, PUBLIC, [], id="as declared"),
        pytest.param(
            replace(RUNNING, floating_ip="", floating_ip_network=""), PUBLIC, ["add floating IP"], id="no floating IP"
        ),
        pytest.param(RUNNING, {}, [], id="an undeclared floating IP stays"),
        pytest.param(replace(RUNNING, status="SHUTOFF"), {}, ["start"], id="stopped"),
        pytest.param(replace(RUNNING, status="SHUTOFF", task_state="powering-on"), {}, [], id="already starting"),
        pytest.param(replace(RUNNING, image=""), {}, [], id="booted from a volume"),
        pytest.param(RUNNING, {"volumes": {"a": 1}}, ["create volume a", "attach volume a"], id="no volume"),
        pytest.param(replace(RUNNING, volumes={"a": FREE}), {"volumes": {"a": 1}}, ["attach volume a"], id="detached volume"),
        pytest.param(replace(RUNNING, volumes={"a": ATTACHED}), {"volumes": {"a": 1}}, [], id="attached volume"),
        pytest.param(InstanceState(), {"disk": 1}, ["create volume disk", "boot"], id="missing, boots from a volume"),
        pytest.param(InstanceState(volumes={"disk": DISK}), {"disk": 1}, ["boot"], id="the boot volume exists"),
        pytest.param(
            BOOTED, {"disk": 1, "volumes": {"a": 1}}, ["create volume a", "attach volume a"], id="boots from its volume"
        ),
    ],
)
def test_only_missing_steps_are_planned(current: InstanceState, settings: dict[str, Any], steps: list[str]) -> None:
    """Parts that the inventory does not declare stay."""
    planned = plan_steps("web", current, declare(web={**PLAIN, **settings}).instances["web"])
    assert [f"{step.action} {step.volume}".rstrip() for step in planned] == steps


@pytest.mark.parametrize(
    ("current", "settings", "message"),
    [
        (
            replace(RUNNING, status="ERROR", fault="No valid host."),
            {},
            "No valid host. Delete it with `openstack server delete i`",
        ),
        (replace(RUNNING, status="VERIFY_RESIZE"), {}, "has the status VERIFY_RESIZE. Make it ACTIVE first"),
        (RUNNING, {"image": "other"}, "has the image debian, not other"),
        (RUNNING, {"flavor": "large"}, "has the flavor small, not large. Resize it first"),
        (RUNNING, {"address": "10.1.0.9"}, "has the address 10.1.0.7, not 10.1.0.9"),
        (replace(RUNNING, volumes={"a": ATTACHED}), {"volumes": {"a": 2}}, "has 1 GiB, not 2. Extend the volume first"),
        (
            replace(RUNNING, volumes={"a": replace(ATTACHED, instance_id="j")}),
            {"volumes": {"a": 1}},
            "is attached to another instance: j",
        ),
        (replace(RUNNING, volumes={"a": replace(FREE, status="error")}), {"volumes": {"a": 1}}, "has the status error"),
        (RUNNING, {"disk": 1}, "does not boot from the volume web-disk"),
        (replace(BOOTED, volumes={"disk": DISK}), {"disk": 1}, "does not boot from the volume web-disk"),
        (BOOTED, {"disk": 2}, "The volume web-disk has 1 GiB, not 2"),
        (BOOTED, {"disk": 1, "image": "other"}, "was created from the image debian, not from other"),
        (InstanceState(volumes={"disk": FREE}), {"disk": 1}, "was created from no image, not from debian"),
        (RUNNING, {"floating_ip_network": "second"}, "of the network public, not of second: 203.0.113.7"),
        (
            RUNNING,
            {**PUBLIC, "floating_ip": "203.0.113.8"},
            "has the floating IP 203.0.113.7, not 203.0.113.8. Remove it first",
        ),
    ],
)
def test_differences_that_need_a_deletion_are_refused(current: InstanceState, settings: dict[str, Any], message: str) -> None:
    """An instance has data. The library never rebuilds or resizes it."""
    with pytest.raises(RefusedError, match="web") as refused:
        plan_steps("web", current, declare(web={**PLAIN, **settings}).instances["web"])
    assert message in str(refused.value)


@pytest.mark.parametrize("status", ["", "ACTIVE", "BUILD", "SHUTOFF", "HARD_REBOOT"])
def test_transient_states_are_no_blockers(status: str) -> None:
    """Nova or a start of the instance ends these states, so they do not stop the plan."""
    assert status_blocker("web", replace(RUNNING, status=status)) == ""


def test_an_instance_is_busy_while_nova_or_cinder_works_on_it() -> None:
    """Nova shows the status BUILD or a task state, Cinder the status of a volume."""
    assert replace(RUNNING, status="BUILD").is_busy
    assert replace(RUNNING, task_state="powering-on").is_busy
    assert replace(RUNNING, volumes={"a": replace(FREE, status="creating")}).is_busy
    assert not replace(RUNNING, volumes={"a": FREE}).is_busy


def test_host_keys_are_parsed_from_the_console() -> None:
    """A console without the complete block has no keys."""
    assert parse_host_keys(CONSOLE) == ("ecdsa-sha2-nistp256 AAAAE2VjZHNh", KEY)
    assert parse_host_keys(CONSOLE.partition("-----END")[0]) == ()
    assert parse_host_keys("login: ") == ()
    assert (choose_host_key(parse_host_keys(CONSOLE)), choose_host_key(("ssh-rsa AA",))) == (KEY, "")


def test_another_server_at_the_address_is_found_by_its_host_key() -> None:
    """If the console has no host keys, the check reports no problem."""
    found = Survey({"cloud1": {"web": ReachableInstance("203.0.113.7", (KEY,))}})
    assert host_key_problems(found, "web", "203.0.113.7", (KEY,)) == []
    (problem,) = host_key_problems(found, "web", "203.0.113.7", ("ssh-rsa AA",))
    assert problem.startswith("203.0.113.7: the SSH host key is not one of the keys on the console of web.")
    without_keys = Survey({"cloud1": {"web": ReachableInstance("203.0.113.7")}})
    assert host_key_problems(without_keys, "web", "203.0.113.7", (KEY,)) == []


def test_an_instance_that_does_not_answer_is_a_problem() -> None:
    """A host that cannot scan is a problem, too."""
    assert ssh_problems(Survey({"out1": ()}, {"out2": "down"}), "web", "203.0.113.7") == [
        "No answer from out2: down",
        "web: no answer by SSH at 203.0.113.7 from out1.",
    ]


@pytest.mark.parametrize(
    ("settings", "message"),
    [
        ({"instances": {"web": {**PLAIN, "keypair": "obs"}}, "keypairs": {"ops": KEY}}, "Did you mean 'ops'?"),
        ({"keypairs": {"ops": "-----BEGIN OPENSSH PRIVATE KEY-----"}}, "a public key"),
        ({"instances": {"web": {**PLAIN, "volumes": {"disk": 3}}}}, "Write `disk: 3` instead"),
        ({"images": {"debian": {"file": "/d", "initrd": "/i"}}}, "Set kernel, too"),
        ({"images": {"debian": {"file": "/d", "sha256": "abc"}}}, "sha256sum"),
        ({"flavors": {"small": {"vcpus": 0, "ram": 1}}}, "vcpus"),
    ],
)
def test_invalid_settings_are_refused(settings: dict[str, Any], message: str) -> None:
    """The message names the setting and a remedy."""
    value, problems = schema.validate(NovaSettings, settings)
    assert value is None
    assert message in str(problems)


def test_a_missing_image_file_is_an_error(tmp_path: Path) -> None:
    """The message has the path and the system's reason."""
    (tmp_path / "disk").write_bytes(b"abc")
    assert compute_sha256(str(tmp_path / "disk")).startswith("ba7816bf")
    with pytest.raises(UsageError, match=r"none: cannot read the image file: No such file"):
        compute_sha256(str(tmp_path / "none"))


@pytest.mark.parametrize(
    ("current", "why"),
    [
        (VirtualIpState(), ""),
        (VirtualIpState("p", floating_ip="203.0.113.5"), ""),
        (VirtualIpState("p", used_by="compute:nova"), "is the address of a device of the kind 'compute:nova'"),
        (VirtualIpState("p", floating_ip="203.0.113.9"), "has the floating IP 203.0.113.9, not 203.0.113.5"),
    ],
)
def test_a_virtual_ip_of_others_is_refused(current: VirtualIpState, why: str) -> None:
    """An instance does not get the address of another device. A floating IP is not replaced."""
    desired = declare(lb={**PLAIN, "virtual_ip": "10.1.0.5", "virtual_floating_ip": "203.0.113.5"}).instances["lb"]
    blocker = virtual_ip_blocker(current, desired)
    assert (bool(blocker), why in blocker) == (bool(why), True)
