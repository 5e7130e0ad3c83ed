"""A swap file on a real host. A container's swap belongs to the whole machine, so each test disables it afterwards."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

from nornir_stack.changes.run_state import RunState
from nornir_stack.errors import RefusedError
from nornir_stack.tasks.system.disks.data_disk import data_disk
from nornir_stack.tasks.system.disks.swap import swap_file
from tests.integration.conftest import nornir

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from nornir_stack.lab import Lab
    from nornir_stack.results.task_result import Result

MOUNT, PATH = "/srv/swap", "/srv/swap/swapfile"


@pytest.fixture(scope="module")
def lab(boot: Callable[..., Lab]) -> Lab:
    lab = boot("n1", disk_mib=512)
    device = lab.enter("n1", "sh", "-c", "ls /dev/loop[0-9]*").stdout.split()[0]
    one(lab, data_disk, device=device, mount=MOUNT, label="swap")
    return lab


@pytest.fixture(autouse=True)
def off(lab: Lab) -> Iterator[None]:
    yield
    inside(lab, f"swapoff {PATH}; rm -f {PATH}; sed -i '\\,{PATH},d' /etc/fstab")


def inside(lab: Lab, script: str) -> str:
    return lab.enter("n1", "sh", "-c", script).stdout.strip()


def one(lab: Lab, task: Callable[..., Result[Any]], *, dry_run: bool = False, **words: Any) -> Any:
    nr = nornir(lab, {"db": ["n1"]})
    nr.data = RunState(dry_run=dry_run)
    with nr:
        result = nr.run(task=task, raise_on_error=False, **words)["n1"][0]
    if result.exception:
        raise result.exception
    return result


def in_use(lab: Lab) -> str:
    """Count the entries of PATH. /proc/swaps also lists the swap files of other tests and of this machine."""
    return inside(lab, f"grep -c '^{PATH} ' /proc/swaps")


def test_swap_file_is_made_once(lab: Lab) -> None:
    """The file has the declared size and mode 0600, is in use, and has one line in fstab.

    A dry run and a second run change nothing.
    """
    plan = one(lab, swap_file, dry_run=True, size="64M", path=PATH)
    assert plan.changed
    assert f"+{PATH} none swap" in plan.diff
    assert (inside(lab, f"ls {PATH}; grep -c {PATH} /etc/fstab"), in_use(lab)) == ("0", "0")
    assert one(lab, swap_file, size="64M", path=PATH).changed
    assert inside(lab, f"stat -c '%a %s %U' {PATH}") == f"600 {64 << 20} root"
    assert in_use(lab) == "1"
    assert inside(lab, f"grep {PATH} /etc/fstab") == f"{PATH} none swap defaults 0 0"
    again = one(lab, swap_file, size="64M", path=PATH)
    assert (again.changed, again.diff) == (False, "")


def test_another_size_replaces_it(lab: Lab) -> None:
    """A file with the new size replaces the old one and is in use. fstab still has one line."""
    one(lab, swap_file, size="64M", path=PATH)
    one(lab, swap_file, size="32M", path=PATH)
    assert inside(lab, f"stat -c %s {PATH}") == str(32 << 20)
    assert in_use(lab) == "1"
    assert inside(lab, f"grep -c {PATH} /etc/fstab") == "1"


def test_mode_and_activation_are_mended(lab: Lab) -> None:
    """The task corrects the mode of a file that others can read, and enables the swap, without a new file."""
    one(lab, swap_file, size="32M", path=PATH)
    inode = inside(lab, f"stat -c %i {PATH}")
    inside(lab, f"swapoff {PATH}; chmod 644 {PATH}")
    one(lab, swap_file, size="32M", path=PATH)
    assert inside(lab, f"stat -c '%i %a' {PATH}") == f"{inode} 600"
    assert in_use(lab) == "1"


def test_a_file_with_holes_is_made_anew(lab: Lab) -> None:
    """The task replaces a sparse file, which swapon would refuse."""
    inside(lab, f"truncate -s 32M {PATH}; chmod 600 {PATH}; mkswap {PATH}")
    one(lab, swap_file, size="32M", path=PATH)
    assert in_use(lab) == "1"


@pytest.mark.parametrize(
    ("path", "said"),
    [
        ("/swapfile", "overlay on / cannot hold a swap file"),
        ("/run/swapfile", "tmpfs on /run cannot hold a swap file"),
        ("/nowhere/swapfile", "/nowhere/swapfile: the directory does not exist"),
    ],
)
def test_where_it_cannot_be(lab: Lab, path: str, said: str) -> None:
    """The task refuses a file system that cannot hold swap files, and a missing directory. Nothing changes."""
    with pytest.raises(RefusedError, match=said):
        one(lab, swap_file, size="32M", path=path)
    assert inside(lab, f"ls {path}; grep -c swapfile /etc/fstab") == "0"


def test_too_little_room_and_somebodys_file(lab: Lab) -> None:
    """The task refuses a size above the free disk space, and does not overwrite a file with other data."""
    with pytest.raises(RefusedError, match="has only"):
        one(lab, swap_file, size="4G", path=PATH)
    inside(lab, f"echo theirs > {PATH}")
    with pytest.raises(RefusedError, match="has other data"):
        one(lab, swap_file, size="32M", path=PATH)
    assert inside(lab, f"cat {PATH}") == "theirs"
