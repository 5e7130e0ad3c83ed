"""People join and leave: nornir-stack run people:staff."""

from pathlib import Path

from nornir.core.task import Task

from nornir_stack.tasks import system


def staff(task: Task) -> None:
    """Give each person with a file keys/NAME.pub an account with sudo, and remove those with a file former/NAME.pub."""
    system.group(task, group="admins")
    system.sudoers(task, label="admins", rules="%admins ALL=(ALL) NOPASSWD: ALL")
    for file in Path("keys").glob("*.pub"):
        system.user(task, user=file.stem, groups=["admins"], keys=[file.read_text()])
    for file in Path("former").glob("*.pub"):
        system.user(task, user=file.stem, present=False)
