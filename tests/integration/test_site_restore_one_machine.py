"""The whole life of the cloud of `init --cloud`: use, backups, a new secret, the loss of all hosts, and the restore.

Each test continues where the last one ended. A container takes the place of the control VM, as one_host.py explains.
"""

from __future__ import annotations

import re
import shutil
import time
from typing import TYPE_CHECKING

import pytest

from nornir_stack.lab.host_system import wait_for
from tests import ROOT
from tests.integration.cloud_lab import address, enter, well
from tests.integration.cluster_lab import measured
from tests.integration.one_host import (
    FOLDER,
    NICS,
    User,
    in_instance,
    install_client,
    new_user,
    openstack,
    prepare_machine,
    replace_control_vm,
    write_known_data,
)

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from pathlib import Path

    from nornir_stack.lab import Lab

pytestmark = [pytest.mark.cloud, pytest.mark.filterwarnings("ignore::PendingDeprecationWarning")]
PASSWORD = "the-old-password-7"
AS_ERIKA = f"--os-username erika --os-password {PASSWORD}"
AS_ADMIN = "--os-project-name admin"  # in the project main, the user admin is only a member
LISTS = (f"{AS_ADMIN} user", f"{AS_ADMIN} project", "image", "network", "volume", "server", "floating ip")


@pytest.fixture(scope="module")
def user(boot: Callable[..., Lab]) -> Iterator[User]:
    lab = boot(*NICS, "vault", image={"control1": "cloud"}, nics=NICS)
    with new_user(lab, f"--backups {address(lab, 'vault')}:/srv/backups") as user:
        user.edit("defaults", {"    workers:": "    compute_driver: qemu\n    workers:"})
        allow_login_to_vault(lab)
        declare_tiny_guest(user)
        yield user


@pytest.fixture(scope="module")
def ids() -> list[str]:
    """Return the list that gets the IDs of all resources before the first backup."""
    return []


def allow_login_to_vault(lab: Lab) -> None:
    for name in ("id_ed25519", "known_hosts"):
        shutil.copy(lab.spec.state / name, lab.container("host1").root / "root/.ssh")


def declare_tiny_guest(user: User) -> None:
    """Give Tempest an image that boots in seconds, and room for its instances."""
    enter(user.lab, "host1", f"{(ROOT / 'scripts/demo_image.sh').read_text()}cp disk vmlinuz initrd /{FOLDER}")
    files = f"file: /{FOLDER}/disk, format: raw, kernel: /{FOLDER}/vmlinuz, initrd: /{FOLDER}/initrd"
    image = f"tiny: {{{files}, kernel_cmdline: console=ttyS0 mitigations=off no_timer_check}}"
    flavor = "tiny: {vcpus: 1, ram: 192, disk: 1}"
    user.edit("hosts", {"      flavors:": f"        {image}\n      flavors:\n        {flavor}", "disk: 10}": "disk: 4}"})


def list_ids(user: User) -> list[str]:
    return sorted(line for words in LISTS for line in openstack(user, f"{words} list -f value -c ID").split())


def list_labels(user: User) -> list[str]:
    return sorted(set(re.findall(r"\d{8}T\d{6}Z", well(user.run("site.list_backups")).to_json())))


def test_the_cloud_is_deployed(user: User) -> None:
    well(user.run("vm.deploy timeout=1200"))
    replace_control_vm(user)
    well(user.run("site.deploy_cloud"))


def test_people_use_it(user: User, ids: list[str]) -> None:
    write_known_data(user)
    openstack(user, f"{AS_ADMIN} user create --password {PASSWORD} erika")
    openstack(user, f"{AS_ADMIN} role add --user erika --project main member")
    enter(user.lab, "host1", "echo dear diary >/root/letter")
    for line in ("network create own", "image create --file /root/letter own", "container create letters"):
        openstack(user, f"{AS_ERIKA} {line}")
    openstack(user, f"{AS_ERIKA} object create --name one letters /root/letter")
    ids += list_ids(user)


def test_backups_before_and_after_a_new_secret(user: User) -> None:
    for words in ("site.backup", "site.change_secret", "site.backup"):
        report = well(user.run(words))
        measured(f"{words}: {report.duration:.0f} s. {report.answer}")
    measured(f"the store: {enter(user.lab, 'vault', 'du -sh /srv/backups')}")


def test_all_hosts_are_lost_and_restored(user: User, ids: list[str], tmp_path: Path) -> None:
    """Only the operator's folder and the store survive. Erika logs in with her old password, and finds her data."""
    lab = user.lab
    shutil.copytree(user.folder, tmp_path / "copy")
    lab.reset(*NICS)
    prepare_machine(lab)
    allow_login_to_vault(lab)
    shutil.copytree(tmp_path / "copy", user.folder)
    began = time.monotonic()
    well(user.run("vm.deploy timeout=1200"))
    replace_control_vm(user)
    report = well(user.run("site.restore"))
    assert "Not restored" not in report.to_json()
    read = "cat kept; sudo head -n 1 /dev/vdb"
    wait_for(lambda: in_instance(user, read) == "on the disk\non the volume\n", 900, "the data of the instance")
    measured(
        f"site.restore: {report.duration:.0f} s. With the VM and the boot of the instance: {time.monotonic() - began:.0f} s"
    )
    install_client(user)
    assert list_ids(user) == ids
    assert openstack(user, f"{AS_ERIKA} object save --file - letters one") == "dear diary\n"
    openstack(user, f"{AS_ERIKA} image save --file /root/image own")
    assert enter(lab, "host1", "cat /root/image") == "dear diary\n"
    assert well(user.run("site.deploy_cloud")).changed == ()


def test_the_first_backup_can_still_be_read(user: User) -> None:
    assert len(list_labels(user)) == 2
    well(user.run("site.verify_backups"))


def test_tempests_smoke_tests_pass(user: User) -> None:
    answer = well(user.run("openstack.verify image=tiny flavor=tiny")).answer
    measured(answer)
    assert ", 0 failed" in answer
