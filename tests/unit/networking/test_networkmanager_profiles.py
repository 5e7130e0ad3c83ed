"""Our profiles next to those of others. The sources are those of NetworkManager 1.42.4 and 1.52.1."""

from dataclasses import replace
from pathlib import Path

import pytest

from nornir_stack.tasks.networking.backends.networkmanager import BACKEND, boot_blockers, file_path
from nornir_stack.tasks.networking.links import render_files, rollback_commands
from nornir_stack.tasks.networking.planning.link_order import with_implicit_links
from nornir_stack.tasks.networking.settings import NetworkSettings
from nornir_stack.tasks.networking.state.applied_state import AppliedState
from nornir_stack.tasks.networking.state.inherited import KEPT
from nornir_stack.tasks.networking.state.observe import _OBSERVE, LinkState, NetworkState, parse_network
from tests.unit.networking.declared import links
from tests.unit.networking.model import device, observation
from tests.unit.script_shell import Shell

NIC = links(links={"eth2": {"addresses": ["10.8.0.2/24"]}})
BRIDGE = with_implicit_links(links(links={"br0": {"kind": "bridge", "ports": ["eth2"], "addresses": ["10.8.0.2/24"]}}))
ETH2 = device("eth2", address="52:54:00:0a:0b:0c")


def observe(tmp_path: Path, *, state: str = "connected", profile: str = "", matches: str = "", file: str = "") -> NetworkState:
    """Run the parts of observe.sh that ask nmcli."""
    shell = Shell(tmp_path, "systemctl")
    shell.write({"usr/lib/NetworkManager/vendor": "[connection]\nzone=dmz\n"})
    answers = {
        "DEVICE,STATE": f"eth2:{state}",
        "UUID,": profile,
        "interface-name": matches,
        "FILENAME": f"eth2:{tmp_path}{file}",
    }
    cases = " ".join(f"*{key}*) echo '{answer}' ;;" for key, answer in answers.items())
    shell.replace("nmcli", f'case "$*" in {cases} esac')
    script = _OBSERVE.partition("\nsection links\n")[0] + "\n" + _OBSERVE[_OBSERVE.index("section link_files") :]
    done = shell.run(
        shell.move(script.partition("section tx_checksum")[0], "/usr/lib/NetworkManager/", "/run/systemd", "/etc/s")
    )
    return parse_network(observation(ETH2) + done.stdout)


def kept_options(settings: NetworkSettings, now: NetworkState) -> dict[str, str]:
    """Return what each link keeps. A second run must write the same."""
    files = render_files(BACKEND, settings, now)
    texts = {name: files[file_path(f"nornir-stack-{name}")].text for name in settings.links}
    assert render_files(BACKEND, settings, replace(now, link_files=texts)) == files
    return {name: text.partition(KEPT)[2] for name, text in texts.items()}


@pytest.mark.parametrize(
    ("profile", "matches", "is_refused"),
    [
        ("u1:yes:120:eth2:my: lan", "", True),
        ("u1:yes:100::my: lan", "eth2", True),
        ("u1:yes:999::my: lan", "\n52:54:00:0A:0B:0C", True),
        ("u1:yes:99:eth2:my: lan", "eth2", False),
        ("u1:yes:-999:eth2:my: lan", "eth2", False),
        ("u1:no:120:eth2:my: lan", "eth2", False),
        ("u1:yes:120:eth3:my: lan", "eth3", False),
        ("u1:yes:100:eth2:nornir-stack-eth2", "eth2", False),
    ],
)
def test_a_profile_that_the_next_boot_prefers(tmp_path: Path, profile: str, matches: str, is_refused: bool) -> None:
    """The priority decides, also for a profile that is inactive now, and whatever the place or the format of its file.

    Source: nm_settings_connection_cmp_autoconnect_priority in src/core/settings/nm-settings-connection.c
    Source: https://github.com/metal3-io/metal3-dev-env/pull/1062
    """
    reasons = list(boot_blockers(NIC, observe(tmp_path, profile=profile, matches=matches)))
    assert len(reasons) == is_refused
    assert all("'my: lan' on eth2" in reason and "modify u1 " in reason for reason in reasons)


def test_an_unmanaged_nic_is_refused(tmp_path: Path) -> None:
    """The error of nmcli would blame another device. Source: NetworkManager.conf(5), `managed` in the section ifupdown."""
    (reason,) = boot_blockers(NIC, observe(tmp_path, state="unmanaged"))
    assert "does not manage eth2" in reason


@pytest.mark.parametrize(("state", "is_activated"), [("connected", True), ("disconnected", False)])
def test_a_rollback_leaves_an_idle_nic_idle(tmp_path: Path, state: str, is_activated: bool) -> None:
    """`nmcli connection up ifname` ignores autoconnect. Source: nm_device_get_best_connection in src/core/devices/nm-device.c."""
    (command,) = rollback_commands(BACKEND, NIC, observe(tmp_path, state=state), AppliedState())
    assert command.line.endswith("eth2") == is_activated


def test_a_profile_of_the_vendor_keeps_its_options(tmp_path: Path) -> None:
    """Source: nm-settings-keyfile(5) names /usr/lib/NetworkManager/system-connections."""
    assert kept_options(NIC, observe(tmp_path, file="/usr/lib/NetworkManager/vendor")) == {"eth2": "[connection]\nzone=dmz\n"}


def test_an_ifcfg_profile_keeps_its_zone() -> None:
    """Its lines mean nothing in a keyfile. Source: nm-settings-ifcfg-rh(5)."""
    now = NetworkState(link_files={"eth2": 'DEVICE=eth2\nBOOTPROTO=none\nZONE="internal"\n'})
    assert kept_options(NIC, now) == {"eth2": "[connection]\nzone=internal\n"}


def test_options_of_the_hardware_stay_with_the_nic() -> None:
    """A profile configures only its own device, so only the zone follows the address. Source: nm-settings-nmcli(5)."""
    zone, hardware = "[connection]\nzone=work\n", "[ethernet]\nwake-on-lan=64\n[ethtool]\nfeature-tso=false\n"
    now = NetworkState(links={"eth2": LinkState("eth2")}, link_files={"eth2": zone + hardware})
    assert kept_options(BRIDGE, now) == {"br0": zone, "eth2": hardware}
    bridged = NetworkState(
        links={"eth2": LinkState("eth2", master="br0"), "br0": LinkState("br0", kind="bridge")},
        link_files={"br0": f"{zone}[bridge]\nmulticast-snooping=false\n", "eth2": hardware},
    )
    assert kept_options(NIC, bridged) == {"eth2": zone + hardware}
