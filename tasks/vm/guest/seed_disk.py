"""The seed disk that gives a new VM its name, its addresses (addresses.py) and its keys.

Cloud images read it with cloud-init (data source NoCloud: a FAT file system with the label CIDATA). An image that is built
from Debian packages has no cloud-init. Its script first_boot.sh unpacks files.tar from the same disk.
"""

import io
import tarfile
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from ipaddress import IPv4Interface, IPv6Interface

from nornir_stack import Secret, read_script
from nornir_stack.tasks.vm.guest.fat12 import fat12_image
from nornir_stack.text import format_yaml

UNIT = "nornir-stack-seed.service"
SCRIPT = "usr/local/sbin/nornir-stack-seed"
# The script writes this file. It marks a VM that was configured by files.tar.
FIRST_BOOT_STAMP = "var/lib/nornir-stack-seed"
_UNIT = f"""[Unit]
Description=Names, addresses and keys from the seed disk
DefaultDependencies=no
After=systemd-remount-fs.service systemd-udevd.service
Before=sysinit.target network-pre.target systemd-networkd.service ssh.service shutdown.target
Wants=network-pre.target
Conflicts=shutdown.target

[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=/{SCRIPT}

[Install]
WantedBy=sysinit.target
"""


@dataclass(frozen=True)
class GuestNic:
    """A NIC by its MAC address, with its address and its default gateway."""

    mac: str
    address: IPv4Interface | IPv6Interface | None = None
    gateway: str = ""


@dataclass(frozen=True)
class GuestIdentity:
    """What a new VM is configured with.

    `instance_id` is unique, also among VMs that had the same name. `host_key` is the private SSH host key in OpenSSH's format.
    """

    name: str
    instance_id: str
    nics: Sequence[GuestNic]
    authorized_keys: Sequence[str]
    host_key: Secret
    host_public_key: str
    name_servers: Sequence[str] = ()
    search_domains: Sequence[str] = ()


def first_boot_files() -> bytes:
    """Pack the files that an image from Debian packages needs to read its seed disk."""
    script = read_script("first_boot.sh")
    enabled = "etc/systemd/system/sysinit.target.wants"
    networkd = "etc/systemd/system/multi-user.target.wants/systemd-networkd.service"
    files = {SCRIPT: (0o755, script), f"etc/systemd/system/{UNIT}": (0o644, _UNIT), "etc/machine-id": (0o444, "")}
    return _tar(files, {f"{enabled}/{UNIT}": f"../{UNIT}", networkd: "/lib/systemd/system/systemd-networkd.service"})


def seed_disk(identity: GuestIdentity) -> bytes:
    """Write the seed disk. It has 1 MiB and contains the private SSH host key."""
    texts = {name: text.encode() for name, text in nocloud(identity).items()}
    return fat12_image("CIDATA", {**texts, "files.tar": _tar(_files(identity))})


def nocloud(identity: GuestIdentity) -> Mapping[str, str]:
    """Write the files that cloud-init reads, by name."""
    return {
        "meta-data": format_yaml({"instance-id": identity.instance_id, "local-hostname": identity.name}) + "\n",
        "user-data": "#cloud-config\n" + format_yaml(_user_data(identity), indent=1) + "\n",
        "network-config": format_yaml(_network_config(identity), indent=1) + "\n",
    }


def _files(identity: GuestIdentity) -> Mapping[str, tuple[int, str]]:
    name = identity.name
    files = {
        "etc/hostname": (0o644, f"{name}\n"),
        "etc/hosts": (0o644, f"127.0.0.1 localhost\n127.0.1.1 {name}\n::1 localhost ip6-localhost ip6-loopback\n"),
        "root/.ssh/authorized_keys": (0o600, "".join(f"{key}\n" for key in identity.authorized_keys)),
        "etc/ssh/ssh_host_ed25519_key": (0o600, identity.host_key.reveal()),
        "etc/ssh/ssh_host_ed25519_key.pub": (0o644, f"{identity.host_public_key}\n"),
    }
    if resolver := _resolver(identity):
        files["etc/resolv.conf"] = (0o644, resolver)
    for number, nic in enumerate(identity.nics):
        files[f"etc/systemd/network/10-nic{number}.network"] = (0o644, networkd_file(nic))
    return files


def _resolver(identity: GuestIdentity) -> str:
    search = f"search {' '.join(identity.search_domains)}\n" if identity.search_domains else ""
    return search + "".join(f"nameserver {address}\n" for address in identity.name_servers)


def networkd_file(nic: GuestNic, *, use_gateway: bool = True) -> str:
    """Write the systemd-networkd file of a NIC. A NIC without an address is up, without a link-local address.

    The file matches the permanent MAC address. VLANs, bridges and bonds on the NIC have the same MAC address, and would
    otherwise get its configuration.
    """
    lines = ["[Match]", f"PermanentMACAddress={nic.mac}", "", "[Network]", "LinkLocalAddressing=no", "IPv6AcceptRA=no"]
    lines += [f"Address={nic.address}"] if nic.address else []
    lines += [f"Gateway={nic.gateway}"] if nic.gateway and use_gateway else []
    return "\n".join(lines) + "\n"


def _user_data(identity: GuestIdentity) -> Mapping[str, object]:
    return {
        "hostname": identity.name,
        "disable_root": False,
        "ssh_pwauth": False,
        "ssh_deletekeys": True,
        "ssh_keys": {"ed25519_private": identity.host_key.reveal(), "ed25519_public": identity.host_public_key},
        "users": [{"name": "root", "ssh_authorized_keys": list(identity.authorized_keys)}],
    }


def _network_config(identity: GuestIdentity) -> Mapping[str, object]:
    # cloud-init's manual, "Networking config Version 2"
    ethernets = {}
    dns = {"addresses": list(identity.name_servers), "search": list(identity.search_domains)}
    dns = {key: values for key, values in dns.items() if values}
    # The servers belong to one NIC: that of the default route, or the first with an address.
    carrier = next((nic for nic in identity.nics if nic.gateway), next((nic for nic in identity.nics if nic.address), None))
    for number, nic in enumerate(identity.nics):
        ethernet: dict[str, object] = {"match": {"macaddress": nic.mac}, "dhcp4": False}
        ethernet |= {"addresses": [str(nic.address)]} if nic.address else {}
        default = "::/0" if ":" in nic.gateway else "0.0.0.0/0"  # old renderers do not know the word `default`
        ethernet |= {"routes": [{"to": default, "via": nic.gateway}]} if nic.gateway else {}
        if dns and nic is carrier:
            ethernet["nameservers"] = dns
        ethernets[f"nic{number}"] = ethernet
    return {"version": 2, "ethernets": ethernets}


def _tar(files: Mapping[str, tuple[int, str]], links: Mapping[str, str] | None = None) -> bytes:
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w", format=tarfile.USTAR_FORMAT) as tar:
        for path, (mode, text) in files.items():
            if path.startswith("root/.ssh/"):
                folder = tarfile.TarInfo("root/.ssh")
                folder.type, folder.mode = tarfile.DIRTYPE, 0o700
                tar.addfile(folder)
            entry = tarfile.TarInfo(path)
            entry.mode, entry.size = mode, len(text.encode())
            tar.addfile(entry, io.BytesIO(text.encode()))
        for path, target in (links or {}).items():
            entry = tarfile.TarInfo(path)
            entry.type, entry.linkname = tarfile.SYMTYPE, target
            tar.addfile(entry)
    return buffer.getvalue()
