"""The rules and the container of Docker, from its profile. No Docker engine runs in a lab."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING

from tests.integration.cloud_lab import enter

if TYPE_CHECKING:
    from nornir_stack.lab import Lab

_PROFILE = Path(__file__).with_name("profiles") / "docker-fail2ban.sh"
_INSTALL = "apt-get -q update && DEBIAN_FRONTEND=noninteractive apt-get install -qy --no-install-recommends iptables"
_START = "systemctl enable --now docker && timeout 20 sh -c 'until iptables -t nat -S DOCKER; do sleep 0.2; done'"


def start_docker(lab: Lab, host: str) -> None:
    """Start a container that answers at port 8080 of the host, now and after each boot."""
    profile = _PROFILE.read_text()
    docker_only = profile[profile.index("cat >/usr/local/sbin/dockerd") : profile.index("systemctl enable")]
    for script in (_INSTALL, docker_only, _START):
        enter(lab, host, script)
