"""Overwrite the disk of a removed OSD, so that the data of the users do not leave the host with it."""

from nornir.core.task import Task

from nornir_stack import Node, Result, Run, bind, hosts, read_script, sh
from nornir_stack.tasks.ceph.osds.choose_disks import Osd
from nornir_stack.tasks.ceph.settings import COPY_SECONDS

_ERASE = read_script("erase_disk.sh")
_FOLDER = "/var/lib/ceph/osd/ceph-{}"


def erase_old_disk(run: Run, host: str, osd: Osd) -> None:
    """Overwrite the disk, or warn. A disk that begins to fail must not prevent its own replacement."""
    run.stage("erase", [bind(erase_disk, osd=osd.number)], hosts(host))
    if run.dry_run:
        return
    if not run.read(bind(is_erased, osd=osd.number), hosts(host), name="old disk").require_all()[host]:
        run.warn([f"{host}: the disk of osd.{osd.number} ({osd.place}) could not be overwritten. It has data, so destroy it."])


def erase_disk(task: Task, *, osd: int) -> None:
    """Try to overwrite the disk of a removed OSD with zeros."""
    Node(task).change(
        sh(_ERASE, _FOLDER.format(osd)),
        description=f"overwrite the disk of osd.{osd} with zeros",
        exit_codes=None,
        timeout=COPY_SECONDS,
        idempotent=True,
    )


def is_erased(task: Task, *, osd: int) -> Result[bool]:
    """Tell whether the block that is overwritten last has only zeros."""
    node = Node(task)
    return node.result(node.read("cmp", "--bytes=4096", f"{_FOLDER.format(osd)}/block", "/dev/zero", exit_codes=None).ok)
