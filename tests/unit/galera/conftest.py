from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

import pytest

from tests.unit.galera.model_cluster import build_cluster

if TYPE_CHECKING:
    from tests.unit.galera.model_cluster import NewCluster
    from tests.unit.scripted import Script


@pytest.fixture
def galera(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> NewCluster:
    """Return a function that builds a cluster of scripted hosts. See model_cluster.py."""
    return partial(build_cluster, scripted, monkeypatch)
