"""The parser of the probe script: each line alone, at its limits, and missing."""

import pytest

from nornir_stack.tasks.galera.member.probe import (
    ProbedFile,
    ProbeOutput,
    build_member,
    build_wsrep,
    find_bootstrap_leftovers,
    find_files,
    parse_grastate,
    parse_gvwstate,
    parse_options,
    parse_probe,
)
from nornir_stack.tasks.galera.planning.member import UNDEFINED, BootstrapLeftover, Member, Position, ServerFiles, Wsrep

UUID = "d3124bc8-1605-11e4-aa3d-ab44303c044a"
END = b"\nend of probe\n"


def look(head: str, tail: bytes = b"") -> ProbeOutput:
    return parse_probe(head.encode() + b"\nfiles\n" + tail + END)


def file(text: str) -> ProbedFile:
    return ProbedFile(text.encode(), 5)


def sentences(*lines: str) -> tuple[str, ...]:
    return tuple(map(str, find_bootstrap_leftovers(ProbeOutput(), parse_options(lines))))


def test_empty_output() -> None:
    """An empty output means no server and no data. The disk counts as mounted if none is declared."""
    assert look("\nfree 1") == ProbeOutput() == look("\nfree 1 2 3")
    assert ProbeOutput() == ProbeOutput(installed=False, mounted=True, free_bytes=None, has_data=False, sst_marker=False)


@pytest.mark.parametrize(
    ("line", "fact"),
    [
        ("mounted yes", ProbeOutput(mounted=True)),
        ("mounted no", ProbeOutput(mounted=False)),
        ("free 3 4096", ProbeOutput(free_bytes=12288)),
        ("data ibdata1", ProbeOutput(has_data=True)),
        ("marker sst_in_progress", ProbeOutput(sst_marker=True)),
        ("binary /usr/sbin/mariadbd", ProbeOutput(installed=True)),
        ("leftover /d/wsrep-new-cluster", ProbeOutput(leftovers=("/d/wsrep-new-cluster",))),
        ("database app", ProbeOutput(databases=("app",))),
        ("program 11.8.2-MariaDB for x", ProbeOutput(program="11.8.2-MariaDB for x")),
        ("database mysql", ProbeOutput()),
        ("database #tmp", ProbeOutput()),
        ('holder LISTEN 0 5 *:4444 *:* users:(("socat",pid=7,fd=5))', ProbeOutput(sst_listeners=((7, "socat"),))),
        ('holder users:(("a b",pid=7,fd=5),("nc",pid=81,fd=6))', ProbeOutput(sst_listeners=((7, "a b"), (81, "nc")))),
        ("holder LISTEN 0 5 0.0.0.0:4444 0.0.0.0:*", ProbeOutput(sst_listeners=((0, ""),))),
        (
            'occupant LISTEN 0 80 [::1]:3306 [::]:* users:(("mariadbd",pid=7,fd=5))',
            ProbeOutput(occupants=(("[::1]", 3306, "mariadbd (PID 7)"),)),
        ),
        ("occupant LISTEN 0 80 *:4567 *:*", ProbeOutput(occupants=(("*", 4567, "an unknown process"),))),
        ("answer 10.0.0.2/4567", ProbeOutput(answers=(("10.0.0.2", 4567),))),
        ("port 4567\nport 3306\nport 4567", ProbeOutput(ports=(3306, 4567))),
        ("process 7 mariadbd", ProbeOutput(processes=((7, "mariadbd"),))),
        ("environment A=b c", ProbeOutput(environment=("A=b c",))),
        ("argv /usr/sbin/mariadbd\t--x\t", ProbeOutput(argv=(("/usr/sbin/mariadbd", "--x"),))),
    ],
)
def test_each_line_is_a_fact(line: str, fact: ProbeOutput) -> None:
    """Each line of the output sets one field."""
    found = look(f"\n{line}")
    assert found == fact


def test_systemd_blocks() -> None:
    """Each block of systemctl ends with an empty line. Later lines that look like a block are ignored."""
    two = look("Id=a.service\nActiveState=active\n\nId=b.service\nActiveState=failed\n\ndatabase ActiveState=x\nActiveState=x")
    assert two.units == {
        "a.service": {"Id": "a.service", "ActiveState": "active"},
        "b.service": {"Id": "b.service", "ActiveState": "failed"},
    }
    assert two.databases == ("ActiveState=x",)
    assert look("Other=1\n\ndatabase a").units == {}
    assert look("ActiveState\n\ndatabase a").units == {}
    assert look("Id=a.service\n\ndatabase a\nId=b.service\n").units == {"a.service": {"Id": "a.service"}}


def contents(*files: tuple[str, str]) -> bytes:
    listing = "".join(f"{len(text.encode())} 5 {path}\n" for path, text in files)
    shown = "\n".join(f"==> {path} <==\n{text}" for path, text in files)
    return f"{listing}contents\n{shown}".encode()


def test_files_are_split_by_size() -> None:
    """Up to four files are read, also empty ones, and content that looks like the header of another file."""
    pairs = (("/a", "one\n"), ("/b c", ""), ("/d", "==> /e <==\ntrap"), ("/e", "last"))
    for count in range(len(pairs) + 1):
        found = look("\nfree 1 1", contents(*pairs[:count]))
        assert {path: (one.text, one.written) for path, one in found.files.items()} == {p: (t, 5) for p, t in pairs[:count]}


def test_files_that_changed_while_they_were_read() -> None:
    """A file can be shorter or longer than listed, missing or incomplete. The other files stay correct."""
    head = b"4 5 /a\n2 6 /b\n2 7 /c\ncontents\n"
    for first in (b"x", b"longer than four", b""):
        found = look("\nfree 1 1", head + b"==> /a <==\n" + first + b"\n==> /b <==\nbb\n==> /c <==\ncc")
        assert {path: one.content for path, one in found.files.items()} == {"/a": first, "/b": b"bb", "/c": b"cc"}
    found = look("\nfree 1 1", head + b"==> /b <==\nbb\n==> /c <==\nccc")
    assert {path: one.content for path, one in found.files.items()} == {"/b": b"bb", "/c": b"ccc"}
    found = look("\nfree 1 1", head + b"==> /a <==\nand no more")
    assert {path: one.content for path, one in found.files.items()} == {"/a": b"and no more"}


def test_a_file_by_its_name() -> None:
    """The last part of the path counts. The text has no NULs."""
    facts = ProbeOutput(files={"/d/grastate.dat": ProbedFile(b"a\0b", 5), "/e/grastate.dat.old": ProbedFile(b"", 5)})
    found = facts.file_named("grastate.dat")
    assert found
    assert found.text == "ab"
    assert facts.file_named("gvwstate.dat") is None


@pytest.mark.parametrize(("line", "safe"), [("safe_to_bootstrap: 0", False), ("safe_to_bootstrap: 1", True), ("", True)])
def test_the_safe_to_bootstrap_flag(line: str, *, safe: bool) -> None:
    """0 means no. A missing flag counts as 1, as in Galera."""
    saved = parse_grastate(file(f"uuid: {UUID.upper()}\nseqno: 7\n{line}\n"))
    assert (saved.safe_to_bootstrap, saved.position, saved.empty, saved.written) == (safe, Position(UUID, 7), False, 5)
    assert parse_grastate(file(f"uuid: {UUID}\n")).position.seqno == -1


def test_gvwstate() -> None:
    """The view has members of all segments, and the size of the file."""
    text = f"my_uuid: {UUID.upper()}\nview_id: 3 {UUID} 12\nmember: {UUID} 0\nmember: {UUID} 1\n"
    view = parse_gvwstate(file(text))
    assert (view.size, view.my_uuid, view.view, view.members) == (len(text), UUID, f"3 {UUID} 12", (UUID, UUID))
    assert not view.is_broken


def test_options() -> None:
    """The last line of an option counts. Dashes, capitals and the prefix `loose` do not matter."""
    lines = ["--Wsrep-On=ON", "--skip_name_resolve", "--c=d", "--loose-c=e = f"]
    assert parse_options(lines) == {"wsrep_on": "ON", "skip_name_resolve": "on", "c": "e = f"}


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ("wsrep_cluster_address=", "has no addresses"),
        ("wsrep_cluster_address=gcomm://", "has no addresses"),
        ("wsrep_cluster_address=gcomm://?pc.wait_prim=no", "has no addresses"),
        ("wsrep_cluster_address=gcomm://db1", ""),
        ("wsrep_provider_options=pc.bootstrap = true", "pc.bootstrap"),
        ("wsrep_provider_options=pc.bootstrap=no", ""),
        ("wsrep_provider_options=gcache.size=1G", ""),
        ("wsrep_provider_pc_bootstrap=ON", "wsrep_provider_pc_bootstrap is set"),
        ("wsrep_provider_pc_bootstrap=OFF", ""),
        ("wsrep_new_cluster", "wsrep_new_cluster is set"),
        ("wsrep_new_cluster=0", ""),
        ("wsrep_new_cluster=False", ""),
        ("", ""),
    ],
)
def test_each_option_that_would_bootstrap(text: str, said: str) -> None:
    """An option that would bootstrap a cluster is one problem. Other options are not a problem."""
    found = sentences(f"--{text}")
    assert len(found) == bool(said)
    assert said in "".join(found)


@pytest.mark.parametrize(("value", "left"), [('"ON"', 1), ('"1"', 1), ('"OFF"', 0)])
def test_a_persisted_option(value: str, left: int) -> None:
    """An option that SET PERSIST wrote counts if it is on."""
    text = f'{{"mysql_server": {{"wsrep_new_cluster": {{"Value": {value}}}}}}}'
    facts = ProbeOutput(files={"/d/mysqld-auto.cnf": file(text)})
    assert len(find_bootstrap_leftovers(facts, {})) == left


def test_leftover_files_and_variables() -> None:
    """A leftover file always counts, but a variable only if it has a value."""
    facts = ProbeOutput(leftovers=("/d/wsrep-new-cluster",), environment=("_WSREP_NEW_CLUSTER=''", "_WSREP_NEW_CLUSTER=--x"))
    assert find_bootstrap_leftovers(facts, {}) == (
        BootstrapLeftover("systemd's environment has _WSREP_NEW_CLUSTER=--x", variable="_WSREP_NEW_CLUSTER"),
        BootstrapLeftover("the file /d/wsrep-new-cluster exists", file="/d/wsrep-new-cluster"),
    )


def unit(state: str, name: str = "mariadb.service", pid: str = "7", load: str = "loaded") -> dict[str, str]:
    return {"Id": name, "ActiveState": state, "SubState": "running", "MainPID": pid, "LoadState": load}


def test_a_member_without_output() -> None:
    """Without systemd, a server and files, unknown values are None or empty."""
    seen = build_member(ProbeOutput(), None, unit="mariadb")
    assert seen == Member(unit="", sub_state="", installed=False)


@pytest.mark.parametrize("state", ["inactive", "failed", ""])
def test_an_inactive_bootstrap_unit(state: str) -> None:
    """An inactive bootstrap unit is ignored. The other unit has the state of the member."""
    facts = ProbeOutput(
        units={"mariadb.service": unit("active"), "mysql@bootstrap.service": unit(state, "mysql@bootstrap.service", "8")}
    )
    seen = build_member(facts, None, unit="mariadb", bootstrap_unit="mysql@bootstrap")
    assert (seen.unit, seen.main_pid, seen.in_bootstrap_mode, seen.sub_state) == ("active", 7, False, "running")


def test_an_active_bootstrap_unit() -> None:
    """An active bootstrap unit has the state of the member, and the server is in bootstrap mode."""
    facts = ProbeOutput(
        units={"mysql.service": unit("inactive"), "mysql@bootstrap.service": unit("active", "mysql@bootstrap.service", "8")}
    )
    seen = build_member(facts, None, unit="mysql.service", bootstrap_unit="mysql@bootstrap")
    assert (seen.unit, seen.main_pid, seen.in_bootstrap_mode) == ("active", 8, True)
    assert not build_member(facts, None, unit="mysql.service").in_bootstrap_mode
    assert build_member(facts, None, unit="mysql.service", bootstrap_unit="mysql@bootstrap.service").in_bootstrap_mode
    assert not build_member(ProbeOutput(units={"mariadb.service": unit("active")}), None, unit="mariadb").in_bootstrap_mode


def test_start_times_of_units() -> None:
    """Each unit has its start time since the boot. If two surveys have equal times, the server did not restart in between."""
    units = {name: {"Id": name, "ExecMainStartTimestampMonotonic": at} for name, at in (("a.service", "5"), ("b.service", "9"))}
    assert build_member(ProbeOutput(units={**units, "c.service": {"Id": "c.service"}}), None, unit="a").starts == ("5", "9", "")


def test_an_alias_of_the_unit() -> None:
    """systemctl prints the name of an alias's target. The first block that is not a bootstrap unit counts."""
    facts = ProbeOutput(
        units={"mysql@bootstrap.service": unit("failed", "mysql@bootstrap.service"), "mariadb.service": unit("active")}
    )
    assert build_member(facts, None, unit="mysql").unit == "active"
    assert build_member(ProbeOutput(units={"mariadb.service": unit("x", load="masked")}), None, unit="mysql").masked
    assert not build_member(facts, None, unit="mysql").masked


@pytest.mark.parametrize(("argv", "new"), [("--wsrep-new-cluster", True), ("--wsrep_new_cluster", True), ("--wsrep-on", False)])
def test_how_the_server_was_started(argv: str, *, new: bool) -> None:
    """The arguments of the server show whether it bootstraps."""
    assert build_member(ProbeOutput(argv=(("/usr/sbin/mariadbd", argv),)), None, unit="mariadb").in_bootstrap_mode == new


def test_processes() -> None:
    """Servers are listed by PID, and SST scripts by name. Other processes are ignored."""
    processes = ((7, "mariadbd"), (8, "wsrep_sst_rsync"), (9, "garbd"), (10, "mysqld_safe"))
    facts = ProbeOutput(processes=processes, ports=(4444,), sst_listeners=((3, "socat"),))
    seen = build_member(facts, None, unit="mariadb")
    assert (seen.pids, seen.sst_processes) == ((7, 10), ("wsrep_sst_rsync",))
    assert (seen.ports, seen.sst_listeners) == ((4444,), ((3, "socat"),))


def test_a_running_server_overrides_files() -> None:
    """Values of the running server come first. For the cluster address the file comes first, because the next start uses it."""
    names = ("wsrep_node_name", "wsrep_node_address", "wsrep_cluster_name", "wsrep_cluster_address")
    facts = ProbeOutput(options=(*(f"--{name}=file" for name in names), "--innodb_flush_log_at_trx_commit=2"))
    live = {**dict.fromkeys(names, "live"), "innodb_flush_log_at_trx_commit": "0", "version": "10.11"}
    for seen, word, flush in (
        (build_member(facts, {}, live, unit="u"), "live", 0),
        (build_member(facts, None, unit="u"), "file", 2),
    ):
        assert (seen.node_name, seen.node_address, seen.cluster_name, seen.cluster_address) == (word, word, word, "file")
        assert seen.flush_log_at_commit == flush
    assert build_member(ProbeOutput(), {}, live, unit="u").cluster_address == "live"
    assert build_member(ProbeOutput(), None, {"innodb_flush_log_at_trx_commit": "?"}, unit="u").flush_log_at_commit is None
    assert build_member(facts, {}, live, unit="u").version == "10.11"
    assert build_member(ProbeOutput(program="11.8.2-MariaDB for x"), None, unit="u").version == "11.8.2-MariaDB"
    assert build_member(ProbeOutput(program="11.8.2-MariaDB for x"), {}, live, unit="u").version == "10.11"
    assert build_member(ProbeOutput(), {}, {"wsrep_provider_pc_bootstrap": "OFF"}, unit="u").provider_plugin
    assert not build_member(ProbeOutput(), {}, {}, unit="u").provider_plugin


def test_other_programs_on_the_members_ports() -> None:
    """Another program on port 3306 matters only on the member's address or on all addresses. On port 4567 it always matters."""
    found = ProbeOutput(
        occupants=(("10.0.0.9", 3306, "a"), ("10.0.0.1", 3306, "b"), ("[::]", 3306, "c"), ("127.0.0.1", 4567, "d"))
    )
    seen = build_member(found, None, address="10.0.0.1", unit="u")
    assert seen.occupants == ("b on port 3306", "c on port 3306", "d on port 4567")


def test_a_server_that_refuses_writes() -> None:
    """The reason comes from the running server."""
    assert build_member(ProbeOutput(), {}, {"read_only": "ON"}, unit="u").client_blockers == ("read_only = ON",)


def test_variables_of_a_running_server() -> None:
    """The variables show whether a backup desynced the member, and how many clients may connect."""
    seen = build_member(ProbeOutput(), {}, {"wsrep_desync": "ON", "max_connections": "151"}, unit="u")
    assert (seen.desynced, seen.max_connections) == (True, 151)


def test_files_and_disk_of_a_member() -> None:
    """Files, data, free space and markers are those of the probe."""
    facts = ProbeOutput(
        installed=True, mounted=False, free_bytes=9, has_data=True, sst_marker=True, databases=("app",),
        files={"/d/grastate.dat": file(f"uuid: {UUID}\nseqno: 3\n"), "/d/gvwstate.dat": file("")},
    )  # fmt: skip
    seen = build_member(facts, {"wsrep_provider_version": "26.4"}, unit="u")
    assert (seen.installed, seen.mounted, seen.free_bytes, seen.has_data, seen.sst_marker) == (True, False, 9, True, True)
    assert (seen.databases, seen.provider) == (("app",), "26.4")
    assert seen.grastate
    assert seen.grastate.position == Position(UUID, 3)
    assert seen.gvwstate
    assert seen.gvwstate.is_broken
    assert seen.wsrep == build_wsrep({"wsrep_provider_version": "26.4"}, {})
    assert build_member(ProbeOutput(), None, unit="u").provider is None


@pytest.mark.parametrize(
    ("variables", "on"),
    [
        ({}, True),
        ({"wsrep_on": "ON"}, True),
        ({"wsrep_on": "off"}, False),
        ({"wsrep_on": "0"}, False),
        ({"wsrep_provider": "none"}, False),
        ({"wsrep_provider": "/usr/lib/galera"}, True),
    ],
)
def test_whether_galera_is_on(variables: dict[str, str], *, on: bool) -> None:
    """Galera is off if the server reports this, or if there is no provider."""
    assert build_wsrep({"wsrep_ready": "ON"}, variables).on == on


def test_the_numbers_of_a_server() -> None:
    """Numbers are parsed. A missing or wrong value becomes the default."""
    status = {
        "wsrep_cluster_status": "Primary", "wsrep_cluster_size": "3", "wsrep_local_state": "4",
        "wsrep_local_state_comment": "Synced", "wsrep_ready": "on", "wsrep_connected": "ON", "wsrep_cluster_conf_id": "12",
        "wsrep_cluster_state_uuid": UUID, "wsrep_last_committed": "118", "wsrep_incoming_addresses": "a:1, b:1",
        "wsrep_local_index": "1", "wsrep_local_recv_queue": "7", "wsrep_local_cached_downto": "4", "wsrep_cluster_weight": "5",
    }  # fmt: skip
    assert build_wsrep(status, {}) == Wsrep(
        on=True, primary=True, size=3, state=4, comment="Synced", ready=True, connected=True, conf_id=12,
        position=Position(UUID, 118), incoming_addresses=("a:1", "b:1"), local_index=1, receive_queue=7,
        cached_from=4, weight=5,
    )  # fmt: skip
    assert build_wsrep({"wsrep_cluster_size": "many"}, {}) == Wsrep()
    assert build_wsrep({"wsrep_local_index": "18446744073709551615"}, {}).local_index == -1
    assert build_wsrep({"wsrep_last_committed": "-1"}, {}).position == UNDEFINED


def test_the_files_of_a_server() -> None:
    """Those that the probe does not name are in the data directory. A path may have blanks."""
    assert find_files(look(""), "/data") == ServerFiles(
        tablespace="/data/ibdata1", state_folder="/data", binlog_prefix="/data/mysql-bin", binlog_index="/data/mysql-bin.index"
    )
    probe = look("\nfile binlog_prefix /my logs/bin\noutside innodb_undo_directory=/undo\nfolder 3 512 /my logs")
    files = find_files(probe, "/data")
    assert (files.binlog_folder, files.outside) == ("/my logs", ("innodb_undo_directory=/undo",))
    assert probe.other_folders == {"/my logs": 1536}


@pytest.mark.parametrize("word", ["", "restoring", "drained"])
def test_the_marks_of_a_restore_and_of_a_drain(word: str) -> None:
    member = build_member(parse_probe(f"{word} yes\nfiles\n".encode() + END), None, unit="u")
    assert (member.is_restoring, member.is_drained) == (word == "restoring", word == "drained")
