"""The state of a project in a cloud where names are not unique."""

from dataclasses import replace
from ipaddress import IPv4Address
from types import SimpleNamespace
from typing import Any

from nornir_stack.tasks.openstack.declared.neutron_settings import Project
from nornir_stack.tasks.openstack.neutron.projects_and_quotas import ProjectState, _change_network, read_project_state

DESIRED = Project(cidr=None)  # type: ignore[arg-type]  # reading the state does not need the addresses
row = SimpleNamespace


def test_users_of_an_ldap_domain_are_ignored() -> None:
    """A user of the same name in another domain does not become a member."""
    rows = (("alice", "1", "people"), ("bob", "2", "default"))
    users = [row(name=name, id=number, domain_id=domain) for name, number, domain in rows]
    identity = row(users=lambda: users, find_role=lambda _name: row(id="r"), find_project=lambda _name, **_: None)
    cloud: Any = row(identity=identity, network=None)
    assert read_project_state(cloud, "test", DESIRED).users == {"bob": "2"}


def test_projects_of_an_ldap_domain_are_ignored() -> None:
    """A project of the same name in another domain keeps its quotas and networks."""

    def find_project(_name: str, domain_id: str = "") -> SimpleNamespace | None:
        return row(id="theirs") if domain_id in {"", "people"} else None

    identity = row(find_project=find_project, find_role=lambda _: row(id="r"), users=list)
    cloud: Any = row(identity=identity, network=None)
    assert read_project_state(cloud, "test", DESIRED).project == ""


def test_an_existing_subnet_gets_the_declared_name_servers() -> None:
    """If the inventory declares none, the subnet keeps its name servers.

    Source: https://github.com/openshift/openshift-ansible-contrib/pull/522
    """
    sent = []
    api = row(network=row(update_subnet=lambda subnet, dns_nameservers: sent.append((subnet, dns_nameservers))))
    cloud: Any = row(change=lambda _description, send, **_: send(api))
    current = ProjectState(network="n", subnet="s", dns=("10.0.0.53",), router="r", attached=True)
    for dns in ((), ("10.0.0.53",), ("10.0.0.54",)):
        _change_network(cloud, "test", replace(DESIRED, dns=tuple(map(IPv4Address, dns))), current)
    assert sent == [("s", ["10.0.0.54"])]
