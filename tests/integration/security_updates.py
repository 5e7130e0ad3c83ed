"""A package repository on a host, with one newer package. It has the labels of a security archive, which apt reports."""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from nornir_stack.lab import Lab

# $1 is a command for the package's postinst script.
MAKE = r"""
set -e
mkdir -p /srv/security/p/DEBIAN && cd /srv/security
version=$(dpkg-query -W -f '${Version}' iputils-ping)
if [ -n "$1" ]; then printf '#!/bin/sh\n%s\n' "$1" >p/DEBIAN/postinst; chmod 755 p/DEBIAN/postinst; fi
printf 'Package: iputils-ping\nVersion: %s.1\nArchitecture: all\nMaintainer: x\nDescription: x\n' "$version" >p/DEBIAN/control
dpkg-deb -b p iputils-ping.deb >/dev/null
{ cat p/DEBIAN/control; printf 'Filename: ./iputils-ping.deb\nSize: %s\nSHA256: %s\n' "$(stat -c %s iputils-ping.deb)" \
    "$(sha256sum iputils-ping.deb | cut -d ' ' -f 1)"; } >Packages
{ printf 'Label: Debian-Security\nSuite: stable-security\nVersion: 12\nSHA256:\n'; printf ' %s %s Packages\n' \
    "$(sha256sum Packages | cut -d ' ' -f 1)" "$(stat -c %s Packages)"; } >Release
echo 'deb [trusted=yes] file:/srv/security ./' >/etc/apt/sources.list.d/security.list
apt-get -qq update
"""
# The packages of kernels and of the C library do this if unattended-upgrades or update-notifier is installed.
ASKS_FOR_A_BOOT = "touch /run/reboot-required; echo iputils-ping >>/run/reboot-required.pkgs"
_TAKE = "rm -f /run/reboot-required*; rm -rf /srv/security /etc/apt/sources.list.d/security.list /var/lib/apt/lists/*security*"


def make(lab: Lab, name: str, installing: str = "") -> None:
    """Create a repository with a newer iputils-ping. The package runs `installing` when it is installed."""
    done = lab.enter(name, "sh", "-c", MAKE, "sh", installing)
    assert done.returncode == 0, done.stderr


def take(lab: Lab, name: str) -> None:
    """Delete the repository."""
    lab.enter(name, "sh", "-c", _TAKE)
