"""Which hypervisor has a VM."""

import pytest

from nornir_stack.errors import RefusedError
from nornir_stack.reports.survey import Survey
from nornir_stack.tasks.vm.migration.location import locate, misplaced_vms
from tests.unit.vm.migration.examples import ARRIVED, DECLARED, NOTHING, OFF, OFF_ON_TARGET, OLD, PAUSED


def test_misplaced_vms_are_found() -> None:
    """A second VM is not created if another hypervisor has, or may have, the first."""
    assert "vm.migrate vm=vm1" in misplaced_vms(Survey({"hv1": OLD, "hv2": DECLARED}))[0]
    assert "may be on hv1, which did not answer" in misplaced_vms(Survey({"hv2": DECLARED}, {"hv1": "unreachable"}))[0]
    assert "vm.stop" in misplaced_vms(Survey({"hv1": OLD, "hv2": ARRIVED}))[0]
    assert misplaced_vms(Survey({"hv1": OFF, "hv2": ARRIVED})) == []
    assert misplaced_vms(Survey({"hv1": NOTHING, "hv2": DECLARED})) == []
    assert "runs on none" in misplaced_vms(Survey({"hv1": OFF, "hv2": OFF_ON_TARGET}))[0]


def test_two_running_vms_with_one_address_are_refused() -> None:
    """An interrupted live migration leaves one of them paused."""
    assert locate(Survey({"hv1": OFF, "hv2": ARRIVED}), "vm1") == ("hv2", "hv1")
    with pytest.raises(RefusedError, match="with the same address"):
        locate(Survey({"hv1": OLD, "hv2": ARRIVED}), "vm1")
    with pytest.raises(RefusedError, match="Stop the one on hv1: an interrupted live migration left it paused"):
        locate(Survey({"hv1": PAUSED, "hv2": ARRIVED}), "vm1")


def test_every_hypervisor_must_answer() -> None:
    """A hypervisor that does not answer may have the VM."""
    with pytest.raises(RefusedError, match="No answer from hv1"):
        locate(Survey({"hv2": DECLARED}, {"hv1": "unreachable"}), "vm1")
