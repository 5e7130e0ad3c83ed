"""Keys, names and addresses of the hosts. The lab writes known_hosts, so ssh checks host keys from the start."""

import secrets
import shlex
import uuid
from pathlib import Path

import asyncssh

from nornir_stack.lab.spec import HostSpec, LabSpec

_BYTES = 24


def write_keys(spec: LabSpec) -> None:
    """Write the operator's key pair, the host keys, known_hosts, ssh_config and the secrets. Keep existing keys and secrets."""
    spec.state.mkdir(parents=True, exist_ok=True, mode=0o700)
    (spec.state / "hosts").mkdir(exist_ok=True)
    create_key_pair(spec.state / "id_ed25519")
    known = []
    for host in spec.hosts:
        public = create_key_pair(spec.state / "hosts" / host.name)
        known.append(f"{host.name},{host.address.partition('/')[0]} {' '.join(public.split()[:2])}\n")
    _write_if_changed(spec.state / "known_hosts", "".join(known))
    _write_if_changed(spec.state / "ssh_config", _ssh_config(spec))
    for path in spec.secrets:
        create_password(path)


def create_password(path: Path) -> None:
    """Write a random password to a file that only its owner can read, unless it has one."""
    path.parent.mkdir(parents=True, exist_ok=True, mode=0o700)
    path.touch(mode=0o600)
    if not path.stat().st_size:
        path.write_text(f"{secrets.token_urlsafe(_BYTES)}\n")


def create_key_pair(path: Path) -> str:
    """Return the public key of the private key at `path`, and write it to `path`.pub.

    Create a new pair if the private key is missing or damaged: an earlier call may have been killed.
    """
    try:
        key = asyncssh.read_private_key(path)
    except FileNotFoundError, asyncssh.KeyImportError:
        key = asyncssh.generate_private_key("ssh-ed25519", comment="nornir-stack")
        path.touch(mode=0o600)
        key.write_private_key(path)
    public = key.export_public_key().decode()
    _write_if_changed(path.with_name(path.name + ".pub"), public)
    return public


def _ssh_config(spec: LabSpec) -> str:
    """Return an ssh_config for operators: `ssh -F ssh_config db1`."""
    hosts = [f"Host {host.name}\n    HostName {host.address.partition('/')[0]}\n" for host in spec.hosts]
    options = [
        "User root",
        f"IdentityFile {shlex.quote(str(spec.state / 'id_ed25519'))}",
        "IdentitiesOnly yes",
        f"UserKnownHostsFile {shlex.quote(str(spec.state / 'known_hosts'))}",
        "StrictHostKeyChecking yes",
    ]
    return "".join(hosts) + "Host *\n" + "".join(f"    {option}\n" for option in options)


def _write_if_changed(path: Path, text: str) -> None:
    if not path.exists() or path.read_text() != text:
        path.write_text(text)


def write_host_files(root: Path, spec: LabSpec, host: HostSpec) -> None:
    """Write the files that make the system in `root` this host. Call it before the first boot."""
    files = {
        "etc/hostname": f"{host.name}\n",
        "etc/hosts": f"127.0.0.1 localhost\n127.0.1.1 {host.name}\n::1 localhost ip6-localhost ip6-loopback\n",
        "etc/resolv.conf": "# no name server is reachable: names are in /etc/hosts\n",
        "etc/machine-id": uuid.uuid5(uuid.NAMESPACE_DNS, f"{host.name}.{spec.name}.lab").hex + "\n",
        "root/.ssh/authorized_keys": (spec.state / "id_ed25519.pub").read_text(),
        "etc/ssh/ssh_host_ed25519_key": (spec.state / "hosts" / host.name).read_text(),
        "etc/ssh/ssh_host_ed25519_key.pub": (spec.state / "hosts" / f"{host.name}.pub").read_text(),
        # this name sorts before Debian's 80-container-host0.network, which uses DHCP
        "etc/systemd/network/10-host0.network": (
            f"[Match]\nName=host0\n\n[Network]\nAddress={host.address}\nGateway={spec.gateway}\nLinkLocalAddressing=no\n"
        ),
    }
    if spec.suite_of(host) != "bookworm":
        # Since OpenSSH 9.8, connections without a login lock their source out. The lab makes one whenever it asks for a host's state.
        files["etc/ssh/sshd_config.d/90-lab.conf"] = "PerSourcePenalties noauth:0s\n"
    for name, text in files.items():
        path = root / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
    (root / "root/.ssh").chmod(0o700)
    (root / "etc/ssh/ssh_host_ed25519_key").chmod(0o600)
