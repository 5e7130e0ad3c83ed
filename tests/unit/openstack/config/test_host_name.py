"""The name under which the services of a host report to the cloud."""

from unittest.mock import Mock

import pytest

from nornir_stack.tasks.openstack.config.host_name import with_host_name


@pytest.mark.parametrize("path", ["/etc/nova/nova.conf", "/etc/neutron/neutron.conf", "/etc/cinder/cinder.conf"])
@pytest.mark.parametrize(
    ("host_name", "present", "added"),
    [
        ("n1", "[DEFAULT]\n#host = <current_hostname>\n", {"host": "n1"}),
        ("n1", "[DEFAULT]\nhost = first\n", {}),
        ("n1.example.net", "[DEFAULT]\n", {}),
    ],
)
def test_services_keep_their_first_name(path: str, host_name: str, present: str, added: dict[str, str]) -> None:
    """The file gets the name that the services have now. A service with another name is not renamed.

    Source: https://github.com/openstack-k8s-operators/edpm-ansible/pull/587
    """
    node = Mock(read_file=Mock(return_value=present), read=Mock(return_value=Mock(text=host_name)))
    node.name = "n1"
    files = with_host_name(node, {path: {"DEFAULT": {"my_ip": "10.0.0.1"}}, "/etc/other.ini": {}})
    assert files == {path: {"DEFAULT": {"my_ip": "10.0.0.1", **added}}, "/etc/other.ini": {}}
