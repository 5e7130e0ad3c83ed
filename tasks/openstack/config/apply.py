"""Edit configuration files of services, and restart the services that read them."""

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass

from nornir.core.inventory import Host
from nornir.core.task import Task

from nornir_stack import (
    Chain,
    Node,
    RefusedError,
    Result,
    Selector,
    Stage,
    bind,
    find_text,
    parses_arguments,
    read_script,
    read_text,
    refuse,
    settings_of,
    sh,
    write_own_file,
)
from nornir_stack.remote_files.ini import get_values, syntax_problems
from nornir_stack.settings import raw_settings
from nornir_stack.tasks.openstack.config.operator_options import (
    declared_options,
    require_as_declared,
    with_declared,
    with_options,
)
from nornir_stack.tasks.openstack.config.settings import ConfigSettings, Sections
from nornir_stack.tasks.openstack.config.values import format_values
from nornir_stack.tasks.openstack.services.registry import RunningUnit, all_units, dialect_of, units_reading, units_to_restart
from nornir_stack.tasks.openstack.settings import Plain
from nornir_stack.tasks.system.door import get_family, restart_unit
from nornir_stack.text import parse_pairs

READ_TIMES = read_script("read_file_and_unit_times.sh")


@dataclass(frozen=True)
class AppliedConfig:
    """The changed files and the restarted units. In a dry run: those that a real run would change and restart."""

    changed: tuple[str, ...]
    restarted: tuple[str, ...]


@parses_arguments
def edit_file(
    task: Task, *, path: str, values: Mapping[str, Mapping[str, Plain]], restart: bool = True
) -> Result[AppliedConfig]:
    """Set options in a configuration file, and restart the services that started before the file changed.

    Args:
        task: Nornir's task.
        path: The file.
        values: Section to option to value. A list sets an option several times. null removes an option.
        restart: Restart the running services that read the file, each once.

    Raises:
        RefusedError: The file does not exist, its service could not read it, or another file overrides a value. Or the
            inventory declares another value.
        UsageError: The service could not read a value.
    """
    return apply_files(task, files={path: values}, restart=restart)


def host_files(task: Task, *, restart: bool = True) -> Result[AppliedConfig]:
    """Edit all configuration files that the inventory declares for the host in `config: files:`."""
    return apply_files(task, files=settings_of(task.host, ConfigSettings).files, restart=restart)


def apply_files(task: Task, *, files: Mapping[str, Sections], restart: bool = True) -> Result[AppliedConfig]:
    """Edit several files. If one of them is refused, none is written. Each service restarts once."""
    node = Node(task)
    for path, sections in files.items():
        require_as_declared(task.host, path, sections)
    family = get_family(node).name
    units = dict.fromkeys((*all_units(family), *units_reading(files, family)))
    times, running = read_times(node, list(files), list(units))
    edits = {path: _read_and_edit(node, path, sections) for path, sections in files.items()}
    _require_effective(node, files, running.values(), {path: new for path, (_, new) in edits.items()})
    # _write_edited reads the file again, because two paths may lead to one file.
    changed = tuple(path for path, (old, new) in edits.items() if old != new and _write_edited(node, path, files[path]))
    written = {path: None if path in changed else times[path] for path in files}
    outdated = units_to_restart(written, running, family) if restart else ()
    for unit in outdated:
        node.run_task(restart_unit, unit=unit)
    return node.result(AppliedConfig(changed, outdated))


def edit_config(
    node: Node, path: str, sections: Sections, *, owner: str = "", mode: str = "", own_files: Collection[str] = ()
) -> bool:
    """Set options in one file, without a restart. For other tasks.

    The file also gets the options of `config: files:`, which win.
    A link stays a link. Owner and mode stay too, unless they are given. The diff shows no secrets, neither old nor new ones.

    Args:
        own_files: Files that the caller writes itself. They may override these options.

    Returns:
        Whether the file changed.

    Raises:
        RefusedError: The file does not exist, its service could not read it, or another file overrides a value.
    """
    merged = with_declared(node.host, path, sections)
    _, new = _read_and_edit(node, path, merged)
    if units := units_reading([path], get_family(node).name):
        _, running = read_times(node, [path], units, ignore_pending=True)
        effective = {section: {option: merged[section][option] for option in options} for section, options in sections.items()}
        _require_effective(node, {path: effective}, running.values(), {path: new, **dict.fromkeys(own_files, "")})
    return _write_edited(node, path, merged, owner=owner, mode=mode)


def _write_edited(node: Node, path: str, sections: Sections, *, owner: str = "", mode: str = "") -> bool:
    _, new = _read_and_edit(node, path, sections)
    return write_own_file(node, path, new, owner=owner, mode=mode)


def _require_effective(
    node: Node, files: Mapping[str, Sections], running: Collection[RunningUnit], new: Mapping[str, str]
) -> None:
    """Raise RefusedError if a running unit would take a declared value from a later file. `new` are the edited files."""
    later = {file: read_text(node, file) for file in list_later_files(files, running)}
    declared = {file: declared_options(node.host, file) for file in later}
    problems = ineffective_values(files, running, {**later, **new}, declared)
    refuse([f"{node.name}: {problem}" for problem in problems])


def _read_and_edit(node: Node, path: str, sections: Sections) -> tuple[str, str]:
    old = find_text(node, path)
    if old is None:
        raise RefusedError(f"{node.name}: {path} does not exist. Install its service, or remove the file from the inventory.")
    if problems := syntax_problems(old, dialect=dialect_of(path)):
        raise RefusedError(f"{node.name}: the service cannot read {path}: {'; '.join(problems)}. Correct the file by hand.")
    return old, with_options(path, old, sections)


def list_later_files(files: Collection[str], running: Iterable[RunningUnit]) -> tuple[str, ...]:
    """Return the other files that a running unit reads after one of these files."""
    later = (file for unit in running for path in files for file in _files_after(unit, path) if file not in files)
    return tuple(dict.fromkeys(later))


def _files_after(unit: RunningUnit, path: str) -> tuple[str, ...]:
    return unit.files[unit.files.index(path) + 1 :] if path in unit.files else ()


def ineffective_values(
    files: Mapping[str, Sections],
    running: Iterable[RunningUnit],
    texts: Mapping[str, str],
    declared: Mapping[str, Sections] | None = None,
) -> tuple[str, ...]:
    """Return a problem for each declared option that a running unit would read differently from a later file.

    If the later file is declared with this option too, the operator wants another value there.

    Args:
        files: The options to write.
        running: The units that may read these files.
        texts: The content of all files that the units read after one of these.
        declared: The options that the inventory declares for those other files.
    """
    intended = {**(declared or {}), **files}
    problems = [
        f"{unit.unit} reads {file} after {path}, and takes [{section}] {option} from there. Declare this option for {file} too,"
        " or remove it there."
        for unit in running
        for path, sections in files.items()
        for section, options in sections.items()
        for option, value in options.items()
        # Lists are options with several values (MultiOpt). oslo.config adds up the values of all files.
        if not isinstance(value, tuple | list)
        for file in _deciding_file(unit, path, section, option, texts)
        if option not in intended.get(file, {}).get(section, {})
        and format_values(texts[file], {section: {option: value}}, dialect="oslo")[section][option][-1:]
        != get_values(texts[file], section, option)[-1:]
    ]
    return tuple(dict.fromkeys(problems))


def _deciding_file(unit: RunningUnit, path: str, section: str, option: str, texts: Mapping[str, str]) -> tuple[str, ...]:
    """Return the last file after `path` that sets the option, if there is one."""
    return tuple(file for file in _files_after(unit, path) if get_values(texts.get(file, ""), section, option))[-1:]


def read_times(
    node: Node, paths: Sequence[str], units: Sequence[str], *, ignore_pending: bool = False
) -> tuple[dict[str, int], dict[str, RunningUnit]]:
    """Return when the files were written (0: no such file), and the running units with their start, in seconds since 1970."""
    script = sh(READ_TIMES, str(len(paths)), *paths, *units, label="read the times of files and services")
    return parse_times(node.read(script, ignore_pending=ignore_pending).stdout)


def parse_times(text: str) -> tuple[dict[str, int], dict[str, RunningUnit]]:
    """Parse the output of read_file_and_unit_times.sh. Files of units have the names under which they were requested."""
    head, _, rest = text.partition("boot ")
    times: dict[str, int] = {}
    names: dict[str, str] = {}
    reads: dict[str, list[str]] = {}
    for kind, _, line in (line.partition(" ") for line in head.splitlines()):
        if kind == "file":
            time, _, path = line.partition(" ")
            times[path] = int(time)
        elif kind == "real":
            names.setdefault(line, path)
        else:
            unit, _, file = line.partition(" ")
            reads.setdefault(unit, []).append(names.get(file, file))
    boot, _, blocks = rest.partition("\n")
    running = {}
    for block in (parse_pairs(block, "=") for block in blocks.split("\n\n")):
        if block.get("ActiveState") == "active":
            since_boot = int(block.get("ExecMainStartTimestampMonotonic") or 0) // 1_000_000
            name = block["Id"]
            running[name] = RunningUnit(name, int(boot) + since_boot, tuple(reads.get(name, ())))
    return times, running


def _has_files(host: Host) -> bool:
    return bool(raw_settings(host, ConfigSettings).get("files"))


CONFIGURED = Selector("hosts with declared configuration files", _has_files)


@parses_arguments
def apply(*, serial: int = 1, restart: bool = True) -> Chain:
    """Edit all declared configuration files, and restart the services that read them.

    `nornir-stack check config.apply` shows the drift: a diff without secrets, and exit code 3.

    Args:
        serial: Hosts at a time. So controllers restart one after the other. A failure ends the chain.
        restart: Restart running services that read a changed file.
    """
    return Chain("config.apply", Stage("configuration", [bind(host_files, restart=restart)], CONFIGURED, serial=serial))
