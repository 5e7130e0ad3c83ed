"""Labs that tests start from. They are a cache: the first test that needs one deploys and saves it.

After a load, run the deployment again. That brings the hosts to the present code.
"""

import shutil

from nornir_stack import LaterFormatError, UsageError
from nornir_stack.lab import LabError
from nornir_stack.lab.saves import Save, list_saves
from tests.integration.cluster_lab import measured

_PREFIX = "tests-"
SAVE = f"{_PREFIX}1"  # raise it when the hosts of a saved lab are prepared differently
# The third number of each lab's network
NUMBERS = {
    "released": 192,
    "notebook": 193,
    "old-galera": 194,
    "old": 195,
    "growth": 196,
    "tenant": 197,
    "tempest": 198,
    "three": 199,
}


def is_saved(lab):
    return Save(lab.spec, SAVE).folder.exists()


def start(lab):
    """Load the lab's save, or else boot empty hosts. Afterwards `is_saved` says which."""
    try:
        lab.load(SAVE)
    except (LabError, LaterFormatError, UsageError) as error:
        measured(f"starting from nothing. {error}")
        delete_saves(lab)
        lab.down()
        lab.up()


def save(lab):
    """Save a lab that was deployed from nothing, if the disk has room."""
    if not is_saved(lab):
        try:
            lab.save(SAVE)
        except LabError as error:
            measured(f"going on without a save. {error}")


def delete_saves(lab):
    """Delete the saves that tests have made."""
    for each in list_saves(lab.spec):
        if each.name.startswith(_PREFIX):
            shutil.rmtree(each.folder)


def wait_for_boot(lab):
    """Wait until each unit has started or failed."""
    for name in lab.hosts:
        lab.enter(name, "systemctl", "is-system-running", "--wait")
