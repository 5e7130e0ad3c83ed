"""Read everything about a member except SQL in one round trip, and turn it into a `Member`."""

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from nornir_stack import read_script
from nornir_stack.tasks.galera.member.client_access import client_blockers
from nornir_stack.tasks.galera.planning.member import (
    ZERO_UUID,
    BootstrapLeftover,
    Grastate,
    Gvwstate,
    Member,
    Position,
    ServerFiles,
    Wsrep,
)

# Shell functions that other scripts need too.
PROCESSES = read_script("processes.sh")
SERVER_OPTIONS = read_script("server_options.sh")
LONE_BOOTSTRAP = "/etc/nornir-stack/galera/wsrep-new-cluster"  # also in probe.sh. See setup/lone_member.py
SCRIPT = PROCESSES + SERVER_OPTIONS + read_script("server_files.sh", "data_mount.sh", "probe.sh")

_SYSTEM_DATABASES = frozenset({"mysql", "sys", "performance_schema", "information_schema", "lost+found"})
_NO = frozenset({"", "0", "no", "off", "false"})
_SERVERS = frozenset({"mariadbd", "mysqld", "mysqld_safe", "mariadbd-safe"})
_PROPERTIES = frozenset({"Id", "LoadState", "ActiveState", "SubState", "MainPID", "ExecMainStartTimestampMonotonic"})
_UPGRADES = frozenset({"debian-start", "mariadb-upgrade", "mysql_upgrade"})
_LISTENER = re.compile(r'\("([^"]+)",pid=(\d+)')
_GROUP_PORT = 4567  # of Galera's group communication
_ALL_ADDRESSES = frozenset({"*", "0.0.0.0", "[::]"})  # noqa: S104  as ss prints them
_MINUS_ONE = 2**64 - 1  # wsrep prints -1 as an unsigned number


@dataclass(frozen=True)
class ProbedFile:
    """A file with the time of its last write, in seconds since 1970."""

    content: bytes
    written: int

    @property
    def text(self) -> str:
        return self.content.decode("utf-8", "replace").replace("\0", "")


@dataclass(frozen=True)
class ProbeOutput:
    """The parsed output of `SCRIPT`."""

    units: Mapping[str, Mapping[str, str]] = field(default_factory=dict)
    environment: tuple[str, ...] = ()
    processes: tuple[tuple[int, str], ...] = ()
    argv: tuple[tuple[str, ...], ...] = ()
    ports: tuple[int, ...] = ()
    sst_listeners: tuple[tuple[int, str], ...] = ()
    occupants: tuple[tuple[str, int, str], ...] = ()
    """Address, port and program of each listener on 3306 and 4567, if no server of this host runs."""
    answers: tuple[tuple[str, int], ...] = ()
    """The peers that accepted a connection."""
    installed: bool = False
    program: str = ""
    data_mount: str = ""
    mounted: bool = True
    free_bytes: int | None = None
    has_data: bool = False
    sst_marker: bool = False
    ran_without_galera: bool = False
    is_restoring: bool = False
    has_unfinished_restore: bool = False
    is_drained: bool = False
    leftovers: tuple[str, ...] = ()
    databases: tuple[str, ...] = ()
    other_datadir: str = ""
    options: tuple[str, ...] = ()
    paths: Mapping[str, str] = field(default_factory=dict)
    """Fields of `ServerFiles`, if the options set them."""
    outside: tuple[str, ...] = ()
    other_folders: Mapping[str, int] = field(default_factory=dict)
    """The free bytes in the server's folders other than the data directory."""
    files: Mapping[str, ProbedFile] = field(default_factory=dict)

    def file_named(self, name: str) -> ProbedFile | None:
        """Return the file with this name, in whichever folder."""
        return next((file for path, file in self.files.items() if path.rpartition("/")[2] == name), None)


def parse_probe(output: bytes) -> ProbeOutput:
    """Parse the output of `SCRIPT`.

    Raises:
        ValueError: The end of the output is missing.
    """
    ending = b"\nend of probe\n"
    if not output.endswith(ending):
        raise ValueError("the output of the member's probe is incomplete")
    head, _, tail = output[: -len(ending)].partition(b"\nfiles\n")
    units, lines = _parse_units(head.decode("utf-8", "surrogateescape"))
    found: dict[str, list[str]] = {}
    for line in lines:
        word, _, value = line.partition(" ")
        found.setdefault(word, []).append(value)
    free = found.get("free", [""])[0].split()
    return ProbeOutput(
        units=units,
        environment=tuple(found.get("environment", ())),
        processes=tuple((int(pid), name) for pid, _, name in (entry.partition(" ") for entry in found.get("process", ()))),
        argv=tuple(tuple(entry.rstrip("\t").split("\t")) for entry in found.get("argv", ())),
        ports=tuple(sorted({int(port) for port in found.get("port", ())})),
        sst_listeners=tuple(
            (int(pid), name) for line in found.get("holder", ()) for name, pid in _LISTENER.findall(line) or [("", 0)]
        ),
        occupants=tuple(map(_parse_occupant, found.get("occupant", ()))),
        answers=tuple(
            (address, int(port)) for address, _, port in (one.rpartition("/") for one in sorted(found.get("answer", ())))
        ),
        installed="binary" in found,
        program=found.get("program", [""])[0],
        data_mount=found.get("data_mount", [""])[0],
        mounted=found.get("mounted", ["yes"])[0] == "yes",
        free_bytes=int(free[0]) * int(free[1]) if len(free) == 2 else None,  # noqa: PLR2004  blocks and their size
        has_data="data" in found,
        sst_marker="marker" in found,
        ran_without_galera="ran_without_galera" in found,
        is_restoring="restoring" in found,
        has_unfinished_restore="unfinished_restore" in found,
        is_drained="drained" in found,
        leftovers=tuple(found.get("leftover", ())),
        databases=tuple(
            name for name in found.get("database", ()) if name not in _SYSTEM_DATABASES and not name.startswith("#")
        ),
        other_datadir=found.get("elsewhere", [""])[0],
        options=tuple(found.get("option", ())),
        paths=dict(line.split(" ", 1) for line in found.get("file", ())),
        outside=tuple(found.get("outside", ())),
        other_folders=dict(map(_parse_folder, found.get("folder", ()))),
        files=_parse_files(tail),
    )


def _parse_folder(line: str) -> tuple[str, int]:
    blocks, block_size, path = line.split(" ", 2)
    return path, int(blocks) * int(block_size)


def find_files(probe: ProbeOutput, datadir: str) -> ServerFiles:
    """Return the paths of the server's files. Those that no option names are in the data directory."""
    defaults = {
        "tablespace": f"{datadir}/ibdata1",
        "state_folder": datadir,
        "binlog_prefix": f"{datadir}/mysql-bin",
        "binlog_index": f"{datadir}/mysql-bin.index",
    }
    return ServerFiles(**(defaults | dict(probe.paths)), outside=probe.outside)


def _parse_occupant(line: str) -> tuple[str, int, str]:
    """Parse a line of `ss -p`: `LISTEN 0 80 0.0.0.0:3306 0.0.0.0:* users:(("mariadbd",pid=7,fd=5))`."""
    address, _, port = line.split()[3].rpartition(":")
    program = _LISTENER.search(line)
    return address, int(port), f"{program[1]} (PID {program[2]})" if program else "an unknown process"


def _parse_units(text: str) -> tuple[dict[str, dict[str, str]], list[str]]:
    """Split off systemd's blocks, which come first and end with empty lines. All other lines have a word and a space."""
    units: dict[str, dict[str, str]] = {}
    block: dict[str, str] = {}
    lines: list[str] = []
    for line in text.split("\n"):
        key, equals, value = line.partition("=")
        if equals and key in _PROPERTIES and not lines:
            block[key] = value
        elif line:
            lines.append(line)
        if not line and block:
            units[block.get("Id", "")] = block
            block = {}
    return units, lines


def _parse_files(text: bytes) -> dict[str, ProbedFile]:
    """Parse a list of sizes, followed by the output of `tail -v`.

    The size says where the next header is, so a file may contain lines that look like headers. If a file changed in between,
    search for the next header.
    """
    listing, _, contents = text.partition(b"contents\n")
    entries = [line.decode("utf-8", "surrogateescape").split(" ", 2) for line in listing.splitlines()]
    files: dict[str, ProbedFile] = {}
    headers = [f"==> {path} <==\n".encode("utf-8", "surrogateescape") for _, _, path in entries]
    at = 0
    for number, (size, written, path) in enumerate(entries):
        if not contents.startswith(headers[number], at):
            continue
        start = at + len(headers[number])
        end = start + int(size)
        following = b"\n" + headers[number + 1] if number + 1 < len(headers) else b""
        if following and not contents.startswith(following, end):
            end = contents.find(following, start)
            end = len(contents) if end < 0 else end
        elif not following:
            end = len(contents)
        files[path] = ProbedFile(contents[start:end], int(written))
        at = end + 1
    return files


def parse_grastate(file: ProbedFile) -> Grastate:
    """Parse `grastate.dat`. A file without a UUID counts as empty, as for Galera."""
    uuid = re.search(r"^uuid:\s*([0-9a-fA-F-]{36})\s*$", file.text, re.MULTILINE)
    seqno = re.search(r"^seqno:\s*(-?\d+)\s*$", file.text, re.MULTILINE)
    safe = re.search(r"^safe_to_bootstrap:\s*(\d+)\s*$", file.text, re.MULTILINE)
    return Grastate(
        position=Position(uuid[1].lower() if uuid else ZERO_UUID, int(seqno[1]) if seqno else -1),
        safe_to_bootstrap=safe[1] != "0" if safe else True,
        empty=uuid is None,
        written=file.written,
    )


def parse_gvwstate(file: ProbedFile) -> Gvwstate:
    """Parse `gvwstate.dat`. Members of other segments count too."""
    mine = re.search(r"^my_uuid:\s*([0-9a-fA-F-]{36})\s*$", file.text, re.MULTILINE)
    view = re.search(r"^view_id:\s*(\S.*?)\s*$", file.text, re.MULTILINE)
    members = re.findall(r"^member:\s*([0-9a-fA-F-]{36})\b", file.text, re.MULTILINE)
    return Gvwstate(len(file.content), mine[1].lower() if mine else "", view[1] if view else "", tuple(members))


def parse_options(lines: Sequence[str]) -> dict[str, str]:
    """Map each option of the server, with underscores, to its effective value.

    Args:
        lines: The output of `my_print_defaults`, such as `--max-connections=100`. The last line of an option counts.
    """
    options: dict[str, str] = {}
    for line in lines:
        name, equals, value = line.removeprefix("--").partition("=")
        options[name.replace("-", "_").lower().removeprefix("loose_")] = value if equals else "on"
    return options


def find_bootstrap_leftovers(probe: ProbeOutput, options: Mapping[str, str]) -> tuple[BootstrapLeftover, ...]:
    """Find everything that would make the next start of the server bootstrap a second cluster."""
    found = [
        BootstrapLeftover(f"systemd's environment has {line}", variable=line.partition("=")[0])
        for line in probe.environment
        if line.partition("=")[2].strip("\"'$")
    ]
    found += [BootstrapLeftover(f"the file {path} exists", file=path) for path in probe.leftovers]
    if options.get("wsrep_cluster_address", "-").partition("?")[0] in {"", "gcomm://"}:
        found.append(BootstrapLeftover("the option wsrep_cluster_address has no addresses"))
    bootstrap = re.search(r"pc\.bootstrap\s*=\s*(\w+)", options.get("wsrep_provider_options", ""))
    if bootstrap and bootstrap[1].lower() not in _NO:
        found.append(BootstrapLeftover("the option wsrep_provider_options has pc.bootstrap"))
    found += [
        BootstrapLeftover(f"the option {name} is set")
        for name in ("wsrep_provider_pc_bootstrap", "wsrep_new_cluster")  # the first is of the wsrep-provider plugin (11.8)
        if options.get(name, "no").lower() not in _NO
    ]
    persisted = probe.file_named("mysqld-auto.cnf")
    if persisted and re.search(r'"wsrep_new_cluster"[^}]*"Value"\s*:\s*"(ON|1)"', persisted.text):
        found.append(BootstrapLeftover("wsrep_new_cluster is persisted in mysqld-auto.cnf"))
    return tuple(found)


def build_member(
    probe: ProbeOutput,
    status: Mapping[str, str] | None,
    variables: Mapping[str, str] | None = None,
    *,
    unit: str,
    bootstrap_unit: str = "",
    address: str = "",
) -> Member:
    """Combine the output of the script and of SQL.

    Args:
        status: `SHOW GLOBAL STATUS LIKE 'wsrep%'`. None: no server answered.
        variables: The server variables that `observe` reads.
        address: The declared address of the member. On other addresses of the host, port 3306 may belong to a load balancer.
    """
    live = variables or {}
    options = parse_options(probe.options)
    systemd = _find_unit(probe, unit)
    bootstrapping = _find_unit(probe, bootstrap_unit) if bootstrap_unit else {}
    bootstrap_active = bootstrapping.get("ActiveState", "inactive") not in {"", "inactive", "failed"}
    shown = bootstrapping if bootstrap_active else systemd
    saved, view = probe.file_named("grastate.dat"), probe.file_named("gvwstate.dat")

    def setting(name: str) -> str:
        return live.get(name) or options.get(name, "")

    flush = setting("innodb_flush_log_at_trx_commit")
    return Member(
        unit=shown.get("ActiveState", ""),
        sub_state=shown.get("SubState", ""),
        masked=systemd.get("LoadState") == "masked",
        main_pid=int(shown.get("MainPID") or 0),
        starts=tuple(block.get("ExecMainStartTimestampMonotonic", "") for block in probe.units.values()),
        pids=tuple(pid for pid, name in probe.processes if name in _SERVERS),
        ports=probe.ports,
        occupants=tuple(
            f"{program} on port {port}"
            for listener, port, program in probe.occupants
            if port == _GROUP_PORT or listener in _ALL_ADDRESSES or listener.strip("[]") == address
        ),
        sst_listeners=probe.sst_listeners,
        wsrep=None if status is None else build_wsrep(status, live),
        node_name=setting("wsrep_node_name"),
        node_address=setting("wsrep_node_address"),
        cluster_name=setting("wsrep_cluster_name"),
        cluster_address=options.get("wsrep_cluster_address", live.get("wsrep_cluster_address", "")),
        options=options,
        grastate=parse_grastate(saved) if saved else None,
        gvwstate=parse_gvwstate(view) if view else None,
        has_data=probe.has_data,
        databases=probe.databases,
        in_bootstrap_mode=bootstrap_active
        or any("--wsrep-new-cluster" in argv or "--wsrep_new_cluster" in argv for argv in probe.argv),
        bootstrap_leftovers=find_bootstrap_leftovers(probe, options),
        client_blockers=client_blockers(live, probe.free_bytes, probe.other_folders),
        desynced=live.get("wsrep_desync") == "ON",
        max_connections=int(live.get("max_connections", 0)),
        flush_log_at_commit=int(flush) if flush.isdigit() else None,
        version=live.get("version") or probe.program.partition(" ")[0] or None,
        provider=None if status is None else status.get("wsrep_provider_version"),
        provider_plugin="wsrep_provider_pc_bootstrap" in live,
        installed=probe.installed,
        data_mount=probe.data_mount,
        mounted=probe.mounted,
        free_bytes=probe.free_bytes,
        sst_processes=tuple(name for _, name in probe.processes if name.startswith("wsrep_sst_")),
        sst_marker=probe.sst_marker,
        ran_without_galera=probe.ran_without_galera,
        is_restoring=probe.is_restoring,
        has_unfinished_restore=probe.has_unfinished_restore,
        is_drained=probe.is_drained,
        upgrading_tables=any(name in _UPGRADES for _, name in probe.processes),
    )


def _find_unit(probe: ProbeOutput, name: str) -> Mapping[str, str]:
    """Return the properties of a unit. systemctl prints the target of an alias (`mysql` is `mariadb`), which comes first."""
    full = name if name.endswith(".service") else f"{name}.service"
    blocks = list(probe.units.values())
    return probe.units.get(full) or next((block for block in blocks if "@" not in block.get("Id", "")), {})


def build_wsrep(status: Mapping[str, str], variables: Mapping[str, str]) -> Wsrep:
    """Parse the wsrep status. A server without any wsrep status runs without Galera."""
    off = variables.get("wsrep_on", "ON").upper() in {"OFF", "0"} or variables.get("wsrep_provider", "") == "none"
    incoming = status.get("wsrep_incoming_addresses", "")
    return Wsrep(
        on=bool(status) and not off,
        primary=status.get("wsrep_cluster_status", "").lower() == "primary",
        size=_number(status, "wsrep_cluster_size", 0),
        state=_number(status, "wsrep_local_state", 0),
        comment=status.get("wsrep_local_state_comment", ""),
        ready=status.get("wsrep_ready", "").upper() == "ON",
        connected=status.get("wsrep_connected", "").upper() == "ON",
        conf_id=_number(status, "wsrep_cluster_conf_id", -1),
        position=Position(status.get("wsrep_cluster_state_uuid") or ZERO_UUID, _number(status, "wsrep_last_committed", -1)),
        incoming_addresses=tuple(entry.strip() for entry in incoming.split(",")) if incoming else (),
        local_index=_number(status, "wsrep_local_index", -1),
        receive_queue=_number(status, "wsrep_local_recv_queue", 0),
        cached_from=_number(status, "wsrep_local_cached_downto", 0),
        weight=_number(status, "wsrep_cluster_weight", 0),
    )


def _number(status: Mapping[str, str], name: str, otherwise: int) -> int:
    text = status.get(name, "")
    if not text.lstrip("-").isdigit():
        return otherwise
    return -1 if int(text) == _MINUS_ONE else int(text)
