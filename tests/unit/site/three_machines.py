"""The cloud of the demo on three machines, as an inventory."""

from __future__ import annotations

from typing import TYPE_CHECKING

import nornir_stack
from nornir_stack import Node
from nornir_stack.tasks.openstack.status.broken_services import host_services
from nornir_stack.tasks.openstack.status.broken_units import BrokenUnits
from tests import ROOT
from tests.unit.maintenance.models import stand_in

if TYPE_CHECKING:
    from pathlib import Path

    from nornir.core import Nornir

_MACHINE = """\
host{0}: {{hostname: 10.77.32.3{0}, groups: [compute, ceph, network], data: {{ceph: {{file_size: 20G}}}}}}
control{0}: {{hostname: 10.77.32.4{0}, groups: [controller, storage, db, loadbalancer]}}
"""
_BALANCER = """\
loadbalancer:
  data:
    loadbalancer:
      virtual_address: 10.77.32.10
      name: services.demo.internal
      public: {name: demo.internal, address: 10.77.32.20}
      keepalived: {virtual_router_id: 51, secret: !secret 'file:STATE/vrrp'}
      listeners: {writes: {port: 3306, mode: single-writer}}
"""


def open_cloud(folder: Path, machines: int = 3, changes: dict[str, str] | None = None) -> Nornir:
    """Write the inventory and open it. `changes` replaces texts in its files."""
    texts = {file.name: file.read_text() for file in (ROOT / "inventory/demo-cloud").glob("*.yaml")}
    own = "".join(_MACHINE.format(number) for number in range(1, machines + 1))
    texts["hosts.yaml"] = own + "demo:" + texts["hosts.yaml"].partition("\ndemo:")[2]
    texts["groups.yaml"] = texts["groups.yaml"].replace("loadbalancer: {}\n", _BALANCER)
    state = {"~/.local/state/nornir-stack/lab/stack/secrets": str(folder), "STATE": str(folder)}
    for name, text in texts.items():
        for old, new in {**(changes or {}), **state}.items():
            text = text.replace(old, new)  # noqa: PLW2901
        (folder / name).write_text(text)
    for name, secret in {"master": "master-word-q8Zr1mVx4Tn7Lb0W", "admin": "admin-word", "vrrp": "kq3Zp8Lw"}.items():
        (folder / name).touch(0o600)
        (folder / name).write_text(secret)
    return nornir_stack.open(folder)


def services_work(monkeypatch):
    """Let `site.status` find no stopped or frozen service."""
    stand_in(monkeypatch, host_services, lambda task: Node(task).result(BrokenUnits((), {}, is_booting=False)))
