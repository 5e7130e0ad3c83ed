"""Images of hosts and the package mirror. They are built once from Debian's packages, and cached."""

import fcntl
import hashlib
import os
import shutil
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

from nornir_stack.errors import UsageError
from nornir_stack.lab import debian_files
from nornir_stack.lab.host_system import LabError, remove, run, unmount

OnProgress = Callable[[str], None]

RECIPE = "7"  # change this whenever the code below builds something else
BASE_PACKAGES = (
    "ca-certificates",
    "dbus",
    "e2fsprogs",  # an installed Debian has it, but the minimal Debian 13 does not
    "iproute2",
    "iputils-ping",
    "kmod",
    "libpam-systemd",
    "netcat-openbsd",
    "nftables",
    "openssh-server",
    "procps",
    "sudo",
    "systemd",
    "systemd-sysv",
    "udev",
)
# The packages of each image, in addition to the base. None of their services was ever started.
IMAGES: dict[str, tuple[str, ...]] = {
    "base": (),
    "cloud-init": ("cloud-init",),
    "db": ("mariadb-server", "galera-4", "mariadb-backup", "rsync", "socat", "stunnel4", "zstd"),
    "directory": ("ldap-utils", "openssl", "slapd"),
    # Red Hat's package managers, built by Debian
    "dnf": ("createrepo-c", "dnf", "dnf-plugins-core", "gpg", "gpg-agent", "rpm"),
    "network": ("ethtool", "openvswitch-switch", "tcpdump"),
    "ifupdown": ("dhcpcd-base", "dnsmasq-base", "ethtool", "ifupdown", "openvswitch-switch", "tcpdump"),
    "managers": ("ethtool", "network-manager", "netplan.io", "openvswitch-switch"),
    "router": ("frr", "tcpdump"),
    "cloud": (  # all OpenStack services that our tasks know. A host starts those of its roles.
        "ceilometer-agent-central",
        "ceilometer-agent-compute",
        "ceilometer-agent-notification",
        "cinder-api",
        "cinder-scheduler",
        "cinder-volume",
        "curl",
        "genisoimage",
        "glance-api",
        "gnocchi-api",
        "gnocchi-metricd",
        "keystone",
        "libvirt-daemon-system",
        "logrotate",
        "lvm2",
        "mariadb-server",
        "memcached",
        "neutron-api",
        "neutron-dhcp-agent",
        "neutron-l3-agent",
        "neutron-metadata-agent",
        "neutron-openvswitch-agent",
        "neutron-rpc-server",
        "nova-api",
        "nova-compute-qemu",
        "nova-conductor",
        "nova-consoleproxy",
        "nova-scheduler",
        "octavia-api",
        "octavia-worker",
        "openstack-dashboard-apache",
        "openvswitch-switch",
        "placement-api",
        "python3-keystonemiddleware",
        "python3-ldap",
        "python3-ldappool",
        "python3-pymysql",
        "qemu-system-x86",
        "rabbitmq-server",
        "rsync",
        "swift-account",
        "swift-container",
        "swift-object",
        "swift-proxy",
        "tcpdump",
        "tgt",
    ),
}
MIRROR_URL = "http://deb.debian.org"
POLICY = "#!/bin/sh\nexit 101\n"
PY3COMPILE = "/usr/bin/py3compile"
# Compiles once for all packages, without their tests. The scripts of the packages take six times as long.
COMPILE = "if [ -e /usr/bin/python3 ]; then python3 -W ignore -m compileall -q -j 0 -x '/tests?/' /usr/lib/python3; fi; :"


def cache_folder() -> Path:
    """Return the folder with the images and packages of all labs: $NORNIR_STACK_CACHE, or /var/cache/nornir-stack."""
    return Path(os.environ.get("NORNIR_STACK_CACHE") or "/var/cache/nornir-stack")


@contextmanager
def cached_build(kind: str, *holds: str) -> Iterator[tuple[Path, Path | None]]:
    """Return the cached folder for a content, and a folder to build it in, or None if it exists already.

    Args:
        kind: The first part of the folder's name.
        holds: The names of all that the folder contains.
    """
    cache = cache_folder()
    cache.mkdir(parents=True, exist_ok=True)
    name = f"{kind}-{hashlib.sha256(' '.join((RECIPE, *holds)).encode()).hexdigest()[:12]}"
    wanted = cache / name
    if wanted.is_dir():
        yield wanted, None
        return
    with (cache / "lock").open("w") as lock, (cache / f"{name}.lock").open("w") as own:
        fcntl.flock(lock, fcntl.LOCK_SH)  # shared: other builds may run, but `clear_cache` waits
        fcntl.flock(own, fcntl.LOCK_EX)  # another lab may build the same
        if wanted.is_dir():
            yield wanted, None
            return
        new = cache / f"{name}.new"
        remove(new)  # left by a build that was killed
        yield wanted, new
        os.sync()
        new.rename(wanted)


def build_base_image(suite: str, on_progress: OnProgress) -> Path:
    """Build a Debian with systemd and sshd, and without Python. It was never booted."""
    with cached_build("base", suite, *BASE_PACKAGES) as (wanted, new):
        if new is not None:
            on_progress(f"building the base image of {suite} (once, about a minute)")
            bootstrap(new, suite, BASE_PACKAGES)
            _use_mirror(new)
    return wanted


def bootstrap(new: Path, suite: str, packages: tuple[str, ...]) -> None:
    """Install a Debian with `packages` in the folder `new`, with systemd-networkd and without an identity."""
    run(*debian_files.mmdebstrap_command(str(new), suite, packages, f"{MIRROR_URL}/debian"))
    _remove_identity(new)


def _remove_identity(tree: Path) -> None:
    """Remove what must differ between hosts, and timers that would disturb a test."""
    for path in (tree / "etc/ssh").glob("ssh_host_*"):
        path.unlink()
    (tree / "etc/hostname").unlink(missing_ok=True)
    (tree / "etc/machine-id").write_text("")
    # a host cannot reach the name servers of this machine. Without a name server, a lookup fails without a wait.
    (tree / "etc/resolv.conf").unlink(missing_ok=True)  # systemd-resolved makes it a link
    (tree / "etc/resolv.conf").write_text("# no name server: a lab is isolated\n")
    (tree / "var/lib/dbus/machine-id").unlink(missing_ok=True)
    wants = tree / "etc/systemd/system/timers.target.wants"
    for timer in ("apt-daily.timer", "apt-daily-upgrade.timer", "dpkg-db-backup.timer", "fstrim.timer", "e2scrub_all.timer"):
        (wants / timer).unlink(missing_ok=True)
    network = tree / "etc/systemd/system/multi-user.target.wants/systemd-networkd.service"
    network.unlink(missing_ok=True)
    network.symlink_to("/lib/systemd/system/systemd-networkd.service")


def _use_mirror(tree: Path) -> None:
    """Make the lab's mirror the only source of packages."""
    for path in (tree / "etc/apt/sources.list.d").glob("*"):
        path.unlink()
    (tree / "etc/apt/sources.list").write_text("deb [trusted=yes] file:/srv/mirror ./\n")
    (tree / "srv/mirror").mkdir(parents=True, exist_ok=True)


def build_mirror(suite: str, packages: tuple[str, ...], on_progress: OnProgress) -> Path:
    """Build an apt repository with `packages` and their dependencies that are not in the base image."""
    base = build_base_image(suite, on_progress)
    names = sorted(set(packages))
    with cached_build("mirror", suite, base.name, *names) as (wanted, new):
        if new is not None:
            on_progress(f"downloading {len(names)} packages and their dependencies for the hosts (once)")
            _fetch(base, new, suite, names)
    return wanted


def _fetch(base: Path, new: Path, suite: str, names: list[str]) -> None:
    scratch = new.with_name(new.name + "-root")
    remove(scratch)
    run("cp", "-a", "--reflink=auto", str(base), str(scratch))
    try:
        (scratch / "etc/apt/sources.list").write_text("\n".join(debian_files.apt_sources(suite, f"{MIRROR_URL}/debian")) + "\n")
        shutil.copy("/etc/resolv.conf", scratch / "etc/resolv.conf")
        run_in_chroot(scratch, "apt-get", "update", "-q")
        fetch = ("apt-get", "install", "-y", "-q", "--download-only", "--no-install-recommends")
        try:
            run_in_chroot(scratch, *fetch, *names)
        except LabError:  # some conflict with each other, and a host needs only one of them
            for name in names:
                run_in_chroot(scratch, *fetch, name)
        new.mkdir()
        for path in (scratch / "var/cache/apt/archives").glob("*.deb"):
            shutil.move(path, new / path.name)
        listing = run("sh", "-c", 'cd "$1" && apt-ftparchive packages .', "sh", str(new))
        (new / "Packages").write_text(listing)
    finally:
        remove(scratch)


def run_in_chroot(tree: Path, *argv: str) -> None:
    """Run a program in an image that is not booted."""
    run("mount", "--bind", "/dev", str(tree / "dev"))
    run("mount", "-t", "proc", "proc", str(tree / "proc"))
    try:
        run("chroot", str(tree), *argv, env={"DEBIAN_FRONTEND": "noninteractive", "LC_ALL": "C.UTF-8"})
    finally:
        unmount(tree / "proc")
        unmount(tree / "dev")


def build_image(name: str, suite: str, packages: tuple[str, ...], on_progress: OnProgress) -> Path:
    """Build the image for hosts with `image: NAME`."""
    if name not in IMAGES:
        raise UsageError(f"Unknown image '{name}'. Known images: {', '.join(IMAGES)}.")
    base = build_base_image(suite, on_progress)
    if name == "base":
        return base
    # packages that are not in the lab's mirror are downloaded only for the images that need them
    repository = build_mirror(suite, packages if set(IMAGES[name]) <= set(packages) else IMAGES[name], on_progress)
    with cached_build(name, suite, base.name, repository.name, *IMAGES[name]) as (wanted, new):
        if new is not None:
            on_progress(f"building the image {name!r} (once)")
            run("cp", "-a", "--reflink=auto", str(base), str(new))
            _install(new, repository, IMAGES[name])
    return wanted


def _install(tree: Path, repository: Path, packages: tuple[str, ...]) -> None:
    before = {unit.name for unit in (tree / "etc/systemd/system/multi-user.target.wants").iterdir()}
    policy = tree / "usr/sbin/policy-rc.d"
    policy.write_text(POLICY)
    policy.chmod(0o755)
    divert = ("--quiet", "--rename", "--divert", f"{PY3COMPILE}.real", PY3COMPILE)
    run_in_chroot(tree, "dpkg-divert", "--add", *divert)
    (tree / PY3COMPILE[1:]).symlink_to("true")
    run("mount", "--bind", str(repository), str(tree / "srv/mirror"))
    try:
        run_in_chroot(tree, "apt-get", "update", "-q")
        quick = ("-o", "Dpkg::Options::=--force-unsafe-io")  # `cached_build` syncs everything at the end
        install = ("apt-get", "install", "-y", "-q", *quick, "--no-install-recommends", *packages)
        try:
            run_in_chroot(tree, *install)
        except LabError:  # Horizon's postinst sometimes fails while it compresses its pages, and works the second time
            run_in_chroot(tree, *install)
        run_in_chroot(tree, "apt-get", "clean")
    finally:
        unmount(tree / "srv/mirror")
    policy.unlink()
    (tree / PY3COMPILE[1:]).unlink()
    run_in_chroot(tree, "dpkg-divert", "--remove", *divert)
    run_in_chroot(tree, "sh", "-c", COMPILE)
    # Debian enables new services. They would start at the first boot.
    for unit in (tree / "etc/systemd/system/multi-user.target.wants").iterdir():
        if unit.name not in before:
            unit.unlink()


def clear_cache() -> None:
    """Remove all cached images, mirrors and saves. Raise LabError if a running host uses one."""
    cache = cache_folder()
    if not cache.exists():
        return
    if f"lowerdir={cache}/" in Path("/proc/self/mounts").read_text():
        raise LabError("Hosts of a lab use the cached images. First take that lab down with: nornir-stack lab down")
    with (cache / "lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)  # wait for all builds
        remove(cache)
