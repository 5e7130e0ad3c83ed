"""A higher version of each package of a cloud. Only the version differs, so Debian's own scripts run as in a real update."""

import re
import shutil
import tempfile
from email import message_from_string
from pathlib import Path

from nornir_stack.lab.host_system import run
from nornir_stack.lab.images import IMAGES, build_mirror
from tests.integration.cloud_lab import enter

SUFFIX = "+update1"
BOOT_ID = "cat /proc/sys/kernel/random/boot_id"
_SOURCES = re.compile(
    r"keystone|glance|placement|nova|neutron|cinder|horizon|swift|python-oslo\..*"
    r"|ovn|openvswitch|libvirt|rabbitmq-server|ceph|mariadb|galera-4|haproxy|apache2"
)
_PACK = """set -e; cd "$1"
bsdtar -xf "$2"
tar -cf control.tar -C control .
bsdtar --format=ar -cf "$3" debian-binary control.tar data.tar.*
"""
# The lab's image has the packages of all roles. A real host lacks the others, whose updates would start their services.
_UNUSED = (
    "ceilometer-common gnocchi-common octavia-api octavia-worker"
    " neutron-dhcp-agent neutron-l3-agent neutron-metadata-agent neutron-openvswitch-agent"
)
_OF_NODES = "nova-compute openvswitch-switch libvirt-daemon-system"
_OF_CONTROLLERS = (
    "keystone glance-common placement-common nova-api nova-conductor nova-scheduler nova-consoleproxy neutron-api"
    " neutron-rpc-server cinder-common swift python3-django-horizon apache2 rabbitmq-server mariadb-server"
)
# The image also disables its services only for systemd. `systemctl disable` tells the scripts of packages too.
_REMOVE = """set -e
DEBIAN_FRONTEND=noninteractive apt-get -qq remove $1
for link in /etc/rc2.d/S*; do
    if [ "$(systemctl is-enabled "${link#*/S??}")" = disabled ]; then update-rc.d "${link#*/S??}" disable; fi
done
"""
_USE = "echo 'deb [trusted=yes] file:/srv/updates ./' >/etc/apt/sources.list.d/updates.list; apt-get -qq update"


def _find_packages(spec):
    """Return the version and the file of each package that gets an update. The image has a mirror of its own."""
    found = {}
    for wanted in (IMAGES["cloud"], spec.mirror_of(spec.suite)):
        mirror = build_mirror(spec.suite, wanted, print)
        for text in (mirror / "Packages").read_text().strip().split("\n\n"):
            entry = message_from_string(text)
            if _SOURCES.fullmatch(entry.get("Source", entry["Package"]).split()[0]):
                found[entry["Package"]] = entry["Version"], mirror / entry["Filename"]
    return found


def _repack(packages, folder):
    versions = "|".join(re.escape(version) for version, _ in packages.values())
    # The packages of one source depend on each other's exact version.
    exact = re.compile(rf"(^Version: |\(= )({versions})(?=$|\))", re.MULTILINE)
    for name, (_, file) in packages.items():
        with tempfile.TemporaryDirectory() as parts:
            run("dpkg-deb", "--control", str(file), f"{parts}/control")
            control = Path(parts, "control/control")
            control.write_text(exact.sub(rf"\1\2{SUFFIX}", control.read_text()))
            run("sh", "-c", _PACK, "sh", parts, str(file), f"{folder}/{name}.deb")
    run("sh", "-c", 'cd "$1" && chmod 755 . && apt-ftparchive packages . >Packages', "sh", folder)


def offer_updates(lab, *hosts):
    """Give the hosts a repository with the updates. Return the names of its packages."""
    packages = _find_packages(lab.spec)
    with tempfile.TemporaryDirectory() as folder:
        _repack(packages, folder)
        for host in hosts:
            enter(lab, host, _REMOVE, f"{_UNUSED} {_OF_NODES if host.startswith('control') else _OF_CONTROLLERS}")
            shutil.copytree(folder, lab.container(host).root / "srv/updates")
            enter(lab, host, _USE)
    return set(packages)


def list_old_packages(lab, host, packages):
    """Return those of the packages that the host has in their old version."""
    lines = enter(lab, host, "dpkg-query -W -f '${Package} ${db:Status-Status} ${Version}\\n'").splitlines()
    installed = dict(line.split(" installed ") for line in lines if " installed " in line)
    return sorted(name for name, version in installed.items() if name in packages and not version.endswith(SUFFIX))
