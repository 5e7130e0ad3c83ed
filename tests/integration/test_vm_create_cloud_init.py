"""cloud-init reads the seed of a VM when a host boots with it."""

from __future__ import annotations

import subprocess
from ipaddress import ip_interface
from typing import TYPE_CHECKING

from nornir_stack.lab.keys import create_key_pair
from nornir_stack.tasks.keys.known_hosts import generate_host_key
from nornir_stack.tasks.vm.guest.seed_disk import GuestIdentity, GuestNic, nocloud

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from nornir_stack.lab import Lab

# cloud-init reads this folder before disks with the label CIDATA, which a container does not have (its manual, "NoCloud").
SEED = "var/lib/cloud/seed/nocloud"
LOOK = "hostname; ip -o -4 address show scope global; ip -4 route show default"


def test_cloud_init_does_what_the_seed_says(boot: Callable[..., Lab], tmp_path: Path) -> None:
    """The host gets the name, address, default route and host key of the seed. The seed's key can log in."""
    lab = boot("n1", image="cloud-init", nics={"n1": {"ex1": "outside"}})
    node = lab.container("n1")
    private, public = generate_host_key()
    mac, other = (lab.enter("n1", "cat", f"/sys/class/net/{card}/address").stdout.strip() for card in ("host0", "ex1"))
    nics = [GuestNic(mac, ip_interface(node.host.address), str(lab.spec.gateway)), GuestNic(other)]
    (node.root / SEED).mkdir(parents=True)
    for name, text in nocloud(
        GuestIdentity("vm1", "0001", nics, [create_key_pair(tmp_path / "id").strip()], private, public)
    ).items():
        (node.root / SEED / name).write_text(text)
    assert lab.enter("n1", "cloud-init", "schema", "--config-file", f"/{SEED}/user-data").stdout.startswith("Valid ")

    (node.root / "etc/systemd/network/10-host0.network").unlink()  # the lab's file with the address
    lab.stop("n1")
    lab.start("n1")
    lab.enter("n1", "systemctl", "is-system-running", "--wait")  # cloud-init restarts sshd after its first answer
    (tmp_path / "known").write_text(f"{node.address} {public}\n")
    options = ["BatchMode=yes", "StrictHostKeyChecking=yes", f"UserKnownHostsFile={tmp_path}/known"]
    ssh = ["ssh", "-F", "none", "-i", f"{tmp_path}/id", *(word for each in options for word in ("-o", each))]
    said = subprocess.run([*ssh, f"root@{node.address}", LOOK], check=True, capture_output=True, text=True).stdout
    name, address, out = said.splitlines()
    assert (name, node.host.address in address, f"via {lab.spec.gateway} " in out) == ("vm1", True, True)
