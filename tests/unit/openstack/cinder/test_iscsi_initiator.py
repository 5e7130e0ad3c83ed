"""Names of iSCSI initiators."""

from nornir_stack.reports.survey import Survey
from nornir_stack.tasks.openstack.cinder.iscsi_initiator import duplicate_initiator_problems, parse_initiator_name


def test_the_name_in_the_file() -> None:
    """Comments are ignored."""
    text = "## DO NOT EDIT\nInitiatorName=iqn.1993-08.org.debian:01:ab\n"
    assert parse_initiator_name(text) == "iqn.1993-08.org.debian:01:ab"
    assert parse_initiator_name("GenerateName=yes\n#InitiatorName=iqn.x\n") == parse_initiator_name("") == ""


def test_duplicate_names_are_problems() -> None:
    """Hosts without a name are not a problem."""
    assert duplicate_initiator_problems(Survey({"n1": "iqn.a", "n2": "iqn.b", "n3": "", "n4": ""})) == []
    (problem,) = duplicate_initiator_problems(Survey({"n1": "iqn.a", "n2": "iqn.b", "n3": "iqn.a"}))
    assert problem.startswith("n1 and n3 have the same iSCSI initiator name iqn.a. ")
