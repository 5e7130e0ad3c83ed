"""The command `init`: write a first inventory, with a script, a notebook and a schedule for it."""

import json
import re
import shlex
import sys
from argparse import Namespace
from collections.abc import Mapping
from copy import deepcopy
from dataclasses import replace
from pathlib import Path

from nornir_stack.cli.init.cloud_files import IMAGE_URL, create_secrets, create_secrets_folder, print_next_steps, render
from nornir_stack.cli.init.questions import QUESTIONS, ask
from nornir_stack.cli.output import print_line
from nornir_stack.cli.schedule import schedule_of
from nornir_stack.errors import UsageError
from nornir_stack.inventory import LoadedInventory, load
from nornir_stack.inventory.json_schema import SCHEMA_FILE, schema_text
from nornir_stack.inventory.schedule_settings import schedule_settings
from nornir_stack.inventory.yaml_source import INVENTORY_FORMAT
from nornir_stack.lab.keys import create_password
from nornir_stack.scheduler.jobs_and_times import fitting_jobs
from nornir_stack.scheduler.systemd_and_cron import crontab_files
from nornir_stack.secret import Secret
lazy from nornir_stack.importers.addresses import read_addresses
lazy from nornir_stack.importers.ansible import read_ansible
lazy from nornir_stack.importers.galera import read_cluster
lazy from nornir_stack.importers.libvirt import read_hypervisor
lazy from nornir_stack.importers.openstack import read_cloud
lazy from nornir_stack.inventory.writer import InventoryData

_TEMPLATES = Path(__file__).with_name("templates")
_INVENTORY = ("hosts.yaml", "groups.yaml", "defaults.yaml")
_EDITOR_FILE = ".vscode/settings.json"
_EDITOR = '{"yaml.customTags": ["!secret scalar"]}\n'  # VS Code takes no tags from a schema
_PASSWORD_EXAMPLE = re.compile(r"#backup_password: [^#]*")
_KEEP_A_COPY = "{file} encrypts the backups of the database. Keep a copy away from the cluster: without it, they are lost."
_NEXT = """\
{folder} has:
  inventory/     your hosts and their settings. Begin with hosts.yaml
  status.py      a script that reads all hosts
  explore.ipynb  the same in a notebook, and the health of all hosts
  cron.d/        a schedule of checks and backups. Copy it to /etc/cron.d, or use `schedule install`

Next steps:
  cd {directory}
  nornir-stack inventory check                 # after each change of the inventory
  ./status.py                                  # do all hosts answer?
  nornir-stack check {chain:<25} # what would change, or is wrong?
  sudo $(command -v nornir-stack) schedule install   # checks and backups. Set `schedule` in defaults.yaml first
  nornir-stack list                            # what else can you run?"""


def command(args: Namespace) -> int:
    """Write the files, and print the next steps.

    Raises:
        UsageError: A file exists, or the source of the inventory cannot be read.
        InventoryError: The new inventory has errors that the operator has to correct.
    """
    folder = Path(args.folder).expanduser().absolute()
    if given := [option for option in (*QUESTIONS, "uplink") if getattr(args, option) is not None and not args.cloud]:
        raise UsageError(f"--{given[0].replace('_', '-')} is only valid with --cloud")
    if not str(folder).isprintable():
        raise UsageError(f"The path {str(folder)!r} has an invisible character, or is not UTF-8. Choose another folder.")
    if args.cloud:
        return _write_cloud(args, folder)
    found = _read_source(args)
    password_file = folder / "secrets" / "backup-password"
    inventory = _declare_password(found, password_file)
    loaded = _write_folder(folder, inventory)
    notes = list(found.notes) if found else []
    if "backup_password" in inventory["groups.yaml"]:
        create_secrets_folder(password_file.parent)
        create_password(password_file)
        notes.insert(0, _KEEP_A_COPY.format(file=password_file))
    chain = found.first_check if found else "galera.deploy"
    print_line(_NEXT.format(folder=folder, directory=shlex.quote(str(folder)), chain=chain))
    for note in notes:
        print_line(f"\n{note}")
    loaded.require()
    return 0


def _declare_password(found: InventoryData | None, file: Path) -> dict[str, str]:
    """Return the files of the template, or of the hosts that exist. A Galera cluster gets a password for its backups."""
    if found is None:
        files = {name: _read(name) for name in _INVENTORY}
        setting = f"backup_password: !secret {json.dumps(f'file:{file}', ensure_ascii=False)} "
        files["groups.yaml"] = _PASSWORD_EXAMPLE.sub(lambda _: setting, files["groups.yaml"])
        return files
    groups = deepcopy(dict(found.groups))
    galera = groups.get("db", {}).get("data", {}).get("galera")
    if galera:
        galera.setdefault("backup_password", Secret(f"file:{file}"))
    return replace(found, groups=groups).files()


def _write_cloud(args: Namespace, folder: Path) -> int:
    """Write the inventory of a cloud, with new keys and passwords."""
    machine = ask(args, folder)
    image, secrets = folder / IMAGE_URL.rpartition("/")[2], folder / "secrets"
    paths = {"folder": str(folder / "inventory"), "secrets": str(secrets), "image": str(image)}
    files = render(machine, **paths, public_key=create_secrets(secrets))
    loaded = _write_folder(folder, files)
    print_next_steps(folder, machine)
    loaded.require()
    return 0


def _write_folder(folder: Path, inventory: Mapping[str, str]) -> LoadedInventory:
    """Write the files of an inventory, its tools and its schedule. Return the loaded inventory."""
    schedule = schedule_of(folder / "inventory")
    crontab = f"cron.d/{schedule.crontab}"  # its jobs depend on the roles, so it gets its content last
    files = {f"inventory/{name}": text for name, text in inventory.items()} | tools() | {crontab: ""}
    files["inventory/groups.yaml"] = INVENTORY_FORMAT.format_text(inventory.get("groups.yaml", ""), as_comment=True)
    if (folder / _EDITOR_FILE).exists():  # of another project in the same folder
        del files[_EDITOR_FILE]
    write_new_files(folder, files)
    (folder / "status.py").chmod(0o755)
    loaded = load(folder / "inventory")
    jobs = fitting_jobs(loaded.inventory, schedule_settings(loaded.inventory))
    (folder / crontab).write_text(crontab_files(schedule, jobs)[schedule.crontab], encoding="utf-8")
    (folder / crontab).chmod(0o644)  # cron ignores a file that a group can write
    return loaded


def _read_source(args: Namespace) -> InventoryData | None:
    """Read the hosts that exist. None: the template is wanted."""
    if args.hosts is not None:
        return read_addresses(args.hosts)
    if args.from_ansible:
        return read_ansible(args.from_ansible)
    if args.from_libvirt:
        return read_hypervisor(args.from_libvirt)
    if args.from_galera:
        return read_cluster(args.from_galera)
    if args.from_openstack:
        return read_cloud(args.from_openstack)
    return None


def tools() -> dict[str, str]:
    """Return the script, the notebook and the files for editors, by their path. They use this installation."""
    return {
        "status.py": _read("status.py").replace("/usr/bin/env python3", sys.executable, 1),
        "explore.ipynb": _read("explore.ipynb"),
        f"inventory/{SCHEMA_FILE}": schema_text(),
        _EDITOR_FILE: _EDITOR,
    }


def write_new_files(folder: Path, files: Mapping[str, str]) -> None:
    """Write files by their path in the folder.

    Raises:
        UsageError: One of the files exists, so none is written. Or a file cannot be written.
    """
    if existing := [name for name in files if (folder / name).exists()]:
        raise UsageError(f"{folder} already has {', '.join(existing)}. Name another folder, or remove these files.")
    for name, text in files.items():
        try:
            (folder / name).parent.mkdir(parents=True, exist_ok=True)
            with (folder / name).open("x", encoding="utf-8") as file:
                file.write(text)
        except OSError as error:
            raise UsageError(f"Cannot write {folder / name}: {error.strerror}") from None


def _read(name: str) -> str:
    return (_TEMPLATES / name).read_text(encoding="utf-8")
