"""Provider networks: the L3 agent's options, the unit that sets links up, and the subnet."""

from __future__ import annotations

import shlex
import subprocess
from types import SimpleNamespace
from typing import TYPE_CHECKING

import pytest

from nornir_stack.chains.chain import Chain
from nornir_stack.execution.chain_parts import Stage, bind
from nornir_stack.selection.selectors import role
from nornir_stack.tasks.openstack.neutron.provider_networks import link_up_unit, provider_network, single_network_options
from tests.unit.fleets import fleet
from tests.unit.openstack.neutron.examples import POOL, PUBLIC

if TYPE_CHECKING:
    from pathlib import Path


@pytest.mark.parametrize(
    ("text", "keys"),
    [
        ("[DEFAULT]\n# gateway_external_network_id =\n# external_network_bridge = br-ex\n", ["external_network_bridge"]),
        ("[DEFAULT]\n# external_network_bridge = br-ex\nexternal_network_bridge =\n", []),
        ("[DEFAULT]\nexternal_network_bridge = br-ex\ndebug = true\n", ["external_network_bridge"]),
        (
            "[DEFAULT]\ngateway_external_network_id = ed953efb\nexternal_network_bridge = br-ex\n",
            ["external_network_bridge", "gateway_external_network_id"],
        ),
        ("[DEFAULT]\n#interface_driver = openvswitch\n", []),
    ],
    ids=["Kilo's file", "emptied", "packstack's file", "both options", "today's file"],
)
def test_options_that_limit_the_l3_agent(text: str, keys: list[str]) -> None:
    """An option limits the agent by its value, or by the release's default, which is in a comment."""
    assert single_network_options(text) == keys


def test_links_are_up_after_a_reboot(tmp_path: Path) -> None:
    """The unit sets all bridges and NICs up. If one is missing, the unit fails, but the others are up."""
    text = link_up_unit({"br-ex": "ex1", "br-ex2": "ex2"})
    (line,) = (line for line in text.splitlines() if line.startswith("ExecStart="))
    (tmp_path / "ip").write_text('#!/bin/sh\necho "$@"\n[ "$4" != ex1 ]\n')
    (tmp_path / "ip").chmod(0o755)
    argv = shlex.split(line.removeprefix("ExecStart=").replace("$$", "$"))  # as systemd.service(5) describes
    done = subprocess.run(argv, env={"PATH": f"{tmp_path}"}, capture_output=True, text=True, check=False)
    assert done.stdout == "".join(f"link set dev {name} up\n" for name in ("br-ex", "ex1", "br-ex2", "ex2"))
    assert done.returncode == 1
    assert "WantedBy=multi-user.target\n" in text


def test_other_subnets_of_the_network_stay(monkeypatch: pytest.MonkeyPatch) -> None:
    """Neutron lists subnets in any order. An IPv6 subnet or a second pool is not an error."""
    row = SimpleNamespace
    subnets = [
        row(id="six", ip_version=6, cidr="2001:db8::/64"),
        row(id="more", ip_version=4, cidr="198.51.100.0/24"),
        row(
            id="it",
            ip_version=4,
            cidr=PUBLIC["cidr"],
            gateway_ip=PUBLIC["gateway"],
            allocation_pools=[POOL],
            dns_nameservers=[],
            is_dhcp_enabled=False,
        ),
    ]
    attributes = {"is_router_external": True, "provider_network_type": "flat", "provider_physical_network": "physnet1"}
    network = row(
        agents=lambda: [row(configuration={"bridge_mappings": {"physnet1": "br-ex"}})],
        find_network=lambda _: row(id="n", **attributes),
        subnets=lambda ip_version=0, **_: [one for one in subnets if ip_version in {0, one.ip_version}],
    )
    api = row(read=lambda find, **_: find(row(network=network)))  # without `change`
    monkeypatch.setattr("nornir_stack.connections.openstack.get_openstack", lambda *_: api)
    data = {"connection": "openstack", "neutron": {"provider_networks": {"public": PUBLIC}}}
    task = bind(provider_network, network="public")
    report = Chain("c", Stage("s", [task], role("cloud"))).run(fleet({"cloud": ["cloud1"]}, {"cloud1": data}))
    assert report.ok, report
    assert (report.changed, report.value(provider_network, "cloud1").subnet) == ((), "it")
