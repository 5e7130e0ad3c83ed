"""Reading packstack's output, checking the hosts before it runs, and deciding whether it must run again."""

import pytest

from nornir_stack.reports.survey import Survey
from nornir_stack.tasks.openstack.packstack.deploy import host_blockers
from nornir_stack.tasks.openstack.packstack.preflight import (
    HostFacts,
    Requirements,
    get_requirements,
    parse_facts,
    preflight_problems,
)
from nornir_stack.tasks.openstack.packstack.run import Progress, find_failure, parse_progress, running_messages
from tests.unit.openstack.packstack.test_answers import GROUP, inventory

LINE = "Preparing servers                                     [ DONE ]"
OUTPUT = f"""\
running
output Welcome to the Packstack setup utility
output
output The installation log file is available at: /var/tmp/packstack/20261128-203100-x/openstack-setup.log
output Installing:
output {LINE}
output Applying 172.16.1.11_controller.pp
output 172.16.1.11_controller.pp:                               [ DONE ]
output Applying 172.16.1.12_network.pp
output Applying 172.16.1.14_compute.pp
output Testing if puppet apply is finished: 172.16.1.14_compute.pp
log /var/tmp/packstack/20261128-203100-x/openstack-setup.log
"""
WANTED = Requirements(
    "ctl",
    {"ctl": "172.16.1.11", "net": "172.16.1.12", "sto": "172.16.1.13", "host": "172.16.1.14"},
    {"net": ("eth2", "eth1"), "host": ("eth1",)},
    ("sto",),
    "/usr/bin/packstack",
)
NIC = ("eth0", "eth1", "eth2", "lo")
NODES = {
    "ctl": HostFacts(addresses=("172.16.1.11",), program=True, key=True, reaches=tuple(WANTED.addresses.values())),
    "net": HostFacts(addresses=("172.16.1.12",), nics=NIC),
    "sto": HostFacts(addresses=("172.16.1.13",), volume_groups=("cinder-volumes",)),
    "host": HostFacts(addresses=("172.16.1.14",), nics=NIC),
}


def test_parse_progress() -> None:
    """The progress has the finished steps and the current manifests."""
    now = parse_progress(OUTPUT)
    assert (now.running, now.status) == (True, None)
    assert now.steps == ("Preparing servers", "172.16.1.11_controller.pp")
    assert now.at == "172.16.1.12_network.pp, 172.16.1.14_compute.pp"
    assert running_messages(Survey({"ctl": now})) == [f"ctl: packstack is running. 2 steps are done. Current step: {now.at}"]
    assert running_messages(Survey({"ctl": parse_progress("ended 0 abc\n")})) == []
    assert running_messages(Survey({}, {"ctl": "unreachable"})) == ["No answer from ctl: unreachable"]
    assert parse_progress("") == Progress()


def test_the_result_of_a_run() -> None:
    """A success needs the same answers. A failure quotes packstack's output."""
    bad = parse_progress(
        f"ended 1 abc\noutput {LINE}\noutput 172.16.1.12_network.pp:      [ ERROR ]\nlog /x.log\nlogged ::ERROR:: no package\n"
    )
    assert find_failure(parse_progress(f"ended 0 abc\noutput {LINE}\n"), "abc") == ""
    assert parse_progress("ended 0 abc\n").succeeded_with("abc")
    assert not bad.succeeded_with("abc")
    assert find_failure(bad, "abc").startswith(
        "packstack failed with exit code 1 in 172.16.1.12_network.pp. Its log is /x.log.\n::ERROR:: no package\nPreparing servers"
    )
    assert "with other answers" in find_failure(parse_progress("ended 0 old\n"), "abc")
    assert "still running" in find_failure(parse_progress("running\n"), "abc")
    assert "was stopped, or never started" in find_failure(parse_progress("output Installing:\n"), "abc")


def test_hosts_that_are_ready() -> None:
    """Hosts without problems do not prevent the run."""
    assert preflight_problems(Survey(NODES), WANTED) == []
    assert host_blockers(Survey(NODES), WANTED) == []


@pytest.mark.parametrize(
    ("host", "now", "wanted"),
    [
        (
            "net",
            HostFacts(addresses=("172.16.1.12",), nics=("eth0", "eth2", "lo")),
            "net: eth1 does not exist (found: eth0, eth2)",
        ),
        (
            "net",
            HostFacts(addresses=("127.0.1.1",), nics=NIC, hostname="net"),
            "its name 'net' resolves to 127.0.1.1, not to 172.16.1.12",
        ),
        ("sto", HostFacts(addresses=("172.16.1.13",)), "sto: the volume group cinder-volumes does not exist"),
        ("sto", HostFacts(("active", "enabled"), addresses=("172.16.1.13",)), "sto: NetworkManager is active and enabled"),
        (
            "ctl",
            HostFacts(addresses=("172.16.1.11",), key=True, reaches=("172.16.1.11",)),
            "root cannot log in to net (172.16.1.12)",
        ),
        ("ctl", HostFacts(addresses=("172.16.1.11",), key=True), "ctl: /usr/bin/packstack does not exist"),
        ("ctl", HostFacts(addresses=("172.16.1.11",), program=True), "ctl: /root/.ssh/id_rsa.pub does not exist"),
    ],
)
def test_hosts_that_are_not_ready(host: str, now: HostFacts, wanted: str) -> None:
    """Each problem names its remedy, and packstack does not start."""
    seen = Survey({**NODES, host: now})
    assert wanted in "\n".join(preflight_problems(seen, WANTED))
    assert host_blockers(seen, WANTED)[0] == "packstack would fail on these hosts:"


def test_an_unreachable_host_prevents_the_run() -> None:
    """packstack would fail halfway on an unreachable host."""
    assert "No answer from host: unreachable" in host_blockers(Survey({"ctl": NODES["ctl"]}, {"host": "unreachable"}), WANTED)
    assert host_blockers(Survey({}, {"ctl": "unreachable"}), WANTED) == ["No host answered.", "No answer from ctl: unreachable"]


def test_requirements() -> None:
    """Network and compute nodes need the tunnel's NIC."""
    assert get_requirements(inventory(packstack={"tunnel_nic": "eth1"}, storage=GROUP)) == WANTED


def test_parse_facts() -> None:
    """The script's output becomes the facts of a host."""
    lines = "networkmanager enabled|nic eth0|nic lo|hostname ctl|address 10.0.0.1|address 10.0.0.1|group vg0|key"
    text = f"{lines}|reaches 10.0.0.2|".replace("|", "\n")
    assert parse_facts(text) == HostFacts(
        ("enabled",),
        ("eth0", "lo"),
        "ctl",
        ("10.0.0.1",),
        ("vg0",),
        program=False,
        key=True,
        reaches=("10.0.0.2",),
    )
