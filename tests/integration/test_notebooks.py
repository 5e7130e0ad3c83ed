"""The notebooks of docs/notebooks, as a reader runs them."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from tests.integration.cluster_lab import DB, Cluster
from tests.integration.life import well
from tests.integration.next_release import OLD, repository
from tests.integration.notebooks import execute

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from nornir_stack.lab import Lab


@pytest.fixture(scope="module")
def cluster(boot: Callable[..., Lab], tmp_path_factory: pytest.TempPathFactory) -> Cluster:
    """Return three hosts with the packages of the database, and their inventory."""
    return Cluster(boot(*DB, image="db"), tmp_path_factory.mktemp("notebooks") / "inventory")


def test_a_first_look(cluster: Cluster) -> None:
    """The notebook reads new hosts."""
    execute("first-look.ipynb", cluster.folder.parent)


def test_the_life_of_a_cluster(cluster: Cluster) -> None:
    """One cluster is created and repaired. After each notebook, all members are one cluster."""
    execute("create-cluster.ipynb", cluster.folder.parent)
    uuid = cluster.uuid()
    execute("repair-cluster.ipynb", cluster.folder.parent)
    assert cluster.uuid() == uuid


def test_an_upgrade(boot: Callable[..., Lab], tmp_path: Path) -> None:
    """The cluster of Debian 12 gets the release of Debian 13, and stays the same cluster."""
    cluster = Cluster(boot(*DB, image="db", suite=OLD), tmp_path / "inventory")
    well(cluster.form())
    uuid = cluster.uuid()
    with repository(cluster.lab) as newer:
        cluster.write(galera=newer.yaml("11.8"))
        execute("upgrade-cluster.ipynb", cluster.folder.parent)
    assert cluster.uuid() == uuid
    assert all(version.startswith("11.8.") for version in cluster.rows("SELECT VERSION()").values())
