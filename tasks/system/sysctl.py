"""Kernel settings, now and after a reboot."""

import re
from collections.abc import Mapping

from nornir.core.task import Task

from nornir_stack import Node, RefusedError, Result, UsageError, continues_dry_run, read_script, settings_of, sh, write_own_file
from nornir_stack.tasks.system.firewalls.rules import format_ports, merge_ranges
from nornir_stack.tasks.system.settings import SYSCTL_KEY, System
from nornir_stack.text import format_diff

_PROBE = read_script("sysctl_probe.sh")
_WRITE = read_script("write_sysctl.sh")
_LATE_FILES = {"/etc/sysctl.conf": "99-sysctl.conf", "/etc/ufw/sysctl.conf": "~ufw"}  # by the name that gives their order
_KEY = re.compile(SYSCTL_KEY)


@continues_dry_run
def sysctl(task: Task, *, values: Mapping[str, str | int] | None = None, label: str = "settings") -> Result[Mapping[str, str]]:
    """Change kernel settings, now and after a reboot. Return their values.

    Raises RefusedError if the kernel does not have a setting, or if another file overrides it at boot.

    Args:
        values: Such as `net.ipv4.ip_forward=1`. By default `system: sysctl` of the inventory.
        label: The name of this set. The file `/etc/sysctl.d/90-nornir-stack-LABEL.conf` has exactly its values.
    """
    declared = settings_of(task.host, System).sysctl if values is None else values
    desired = {sysctl_path(key): join_blanks(str(value)) for key, value in declared.items()}
    if not desired:
        raise UsageError("sysctl: no values. Set values=, or declare `system: sysctl` in the inventory.")
    if not re.fullmatch(r"[\w.-]+", label):
        raise UsageError(f"label: {label!r} is not a part of a file's name. Use only letters, digits and _ . -.")
    node = Node(task)
    path = f"/etc/sysctl.d/90-nornir-stack-{label}.conf"
    read_values = sh(_PROBE, *desired, label="read kernel settings")
    current, overrides = parse_sysctl(node.read(read_values).stdout, path)
    check_settings(desired, current, overrides, node.name)
    changed = {key: value for key, value in desired.items() if current[key] != as_printed(key, value)}
    if not changed:
        node.write_file(path, render_sysctl(desired))
        return node.result(current)
    new = [f"{key} = {value}" for key, value in changed.items()]
    diff = format_diff("/proc/sys", [f"{key} = {current[key]}" for key in changed], new)
    words = [word for item in changed.items() for word in item]
    node.change(
        sh(_WRITE, *words, label="set kernel settings"), description=f"set {', '.join(new)}", diff=diff, idempotent=True
    )
    # Only now, because a value that the kernel rejects would fail at each boot.
    write_own_file(node, path, render_sysctl(desired))

    def verify() -> Mapping[str, str]:
        result, _ = parse_sysctl(node.read(read_values).stdout, "")
        for key, value in desired.items():
            if result.get(key) != as_printed(key, value):
                raise RefusedError(f"{node.name}: the kernel did not accept {key} = {value}. The value is {result.get(key)}.")
        return result

    return node.result(verify)


def render_sysctl(desired: Mapping[str, str]) -> str:
    """Render a file of sysctl.d(5)."""
    return "".join(f"{key} = {value}\n" for key, value in sorted(desired.items()))


def join_blanks(value: str) -> str:
    """Replace blanks and tabs by one blank. The kernel prints several numbers with tabs."""
    return re.sub("[ \t\n]+", " ", value).strip(" ")


def as_printed(path: str, value: str) -> str:
    """Return a value as the kernel prints it. It prints numbers in decimal, and it sorts and merges lists of ports and CPUs."""
    if re.fullmatch("0x[0-9a-fA-F]+", value):
        return str(int(value, 16))
    if not (path.endswith(("_ports", "_cpumask")) and re.fullmatch(r"\d+(-\d+)?(,\d+(-\d+)?)*", value)):
        return value
    ranges = merge_ranges([(int(part.partition("-")[0]), int(part.rpartition("-")[2])) for part in value.split(",")])
    return ",".join(format_ports(ranges))


def sysctl_path(key: str) -> str:
    """Return the path below /proc/sys. As in sysctl(8), the first separator decides the meaning of dots and slashes."""
    if not _KEY.fullmatch(key):
        raise UsageError(f"{key!r} is not a kernel setting, such as net.ipv4.ip_forward")
    first = re.search(r"[./]", key)
    return key if first and first[0] == "/" else key.translate(str.maketrans("./", "/."))


def parse_sysctl(text: str, own: str) -> tuple[dict[str, str], dict[str, tuple[str, str]]]:
    """Parse the output of sysctl_probe.sh.

    At boot the files are read in the order of their names, whatever their directory. /etc/sysctl.conf counts as 99-sysctl.conf.
    The file of ufw is the last.

    Args:
        text: The output.
        own: Our file.

    Returns:
        The values by path, and by path the file and value that override our file at boot.
    """
    values: dict[str, str] = {}
    lines: list[tuple[str, str, str, str]] = []
    files: dict[str, str] = {}
    for line in text.splitlines():
        kind, _, rest = line.partition(" ")
        if kind == "value":
            path, _, value = rest.partition(" ")
            values[path] = join_blanks(value)
        else:
            file, _, setting = rest.partition(":")
            key, _, value = setting.partition("=")
            name = _LATE_FILES.get(file) or file.rpartition("/")[2]
            if files.setdefault(name, file) != file:
                continue  # hidden by a file of the same name
            key = key.strip().removeprefix("-")
            if _KEY.fullmatch(key):
                lines.append((name, file, sysctl_path(key), join_blanks(value)))
    last = own.rpartition("/")[2]
    return values, {path: (file, value) for name, file, path, value in sorted(lines) if name > last}


def check_settings(
    desired: Mapping[str, str], current: Mapping[str, str], overrides: Mapping[str, tuple[str, str]], host: str
) -> None:
    """Raise RefusedError for a setting that the kernel does not have, and for one that another file overrides at boot."""
    if unknown := [path for path in desired if path not in current]:
        raise RefusedError(
            f"{host}: the kernel has no setting {', '.join(unknown)}. Check the name, or load the kernel module first."
        )
    for path, value in desired.items():
        file, other = overrides.get(path, ("", value))
        if as_printed(path, other) != as_printed(path, value):
            raise RefusedError(f"{host}: {file} sets {path} to {other} at boot, after our file. Remove that line.")
