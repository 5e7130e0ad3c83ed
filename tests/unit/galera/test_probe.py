"""The probe script runs in real shells on prepared data directories. The parser accepts any content."""

from __future__ import annotations

import os
import subprocess
import sys
from dataclasses import replace
from typing import TYPE_CHECKING, Any

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from nornir_stack.tasks.galera.member.probe import (
    SCRIPT,
    ProbedFile,
    ProbeOutput,
    build_member,
    build_wsrep,
    find_bootstrap_leftovers,
    parse_grastate,
    parse_gvwstate,
    parse_options,
    parse_probe,
)
from nornir_stack.tasks.galera.planning.member import (
    UNDEFINED,
    BootstrapLeftover,
    Grastate,
    Gvwstate,
    Member,
    Position,
    Wsrep,
    with_recovered_position,
)

if TYPE_CHECKING:
    from pathlib import Path


UUID = "d3124bc8-1605-11e4-aa3d-ab44303c044a"
OTHER = "47bbe2e2-1606-11e4-8593-2a6d8335bc79"
SAVED = f"# GALERA saved state\nversion: 2.1\nuuid:    {UUID}\nseqno:   118\nsafe_to_bootstrap: 0\n"
VIEW = f"my_uuid: {UUID}\n#vwbeg\nview_id: 3 {OTHER} 12\nbootstrap: 0\nmember: {UUID} 0\nmember: {OTHER} 1\n#vwend\n"


def look(datadir: Path, shell: str = "sh", *, mount: str = "", unit: str = "", pid: int = 0) -> ProbeOutput:
    """Run the probe script. Of the processes of this machine keep only `pid`.

    Args:
        unit: What `systemctl show` prints about the server's unit. Without it the server starts without options.
    """
    (tools := datadir.parent / "tools").mkdir(parents=True, exist_ok=True)
    (tools / "unit").write_text(unit or "ExecStart={ argv[]=/usr/sbin/mariadbd --no-defaults ; }\n")
    (tools / "systemctl").write_text(f'#!/bin/sh\ncase "$*" in *ExecStart*) cat "{tools}/unit" ;; esac\n')
    (tools / "systemctl").chmod(0o755)
    words = (str(datadir), "mariadb", "mysql@bootstrap", mount, "", "--mysqld")
    path = {**os.environ, "PATH": f"{tools}:{os.environ['PATH']}"}
    done = subprocess.run([shell, "-c", SCRIPT, "sh", *words], capture_output=True, check=True, env=path)
    assert done.stderr == b""
    facts = parse_probe(done.stdout)
    return replace(facts, units={}, argv=(), processes=tuple(one for one in facts.processes if one[0] == pid))


def reads(path: Path) -> str:
    """Return a unit whose server reads this configuration file."""
    return f"ExecStart={{ argv[]=/usr/sbin/mariadbd --defaults-file={path} $MYSQLD_OPTS $_WSREP_NEW_CLUSTER ; }}\n"


@pytest.mark.parametrize("shell", ["dash", "bash"])
def test_a_member_that_was_stopped_cleanly(tmp_path: Path, shell: str) -> None:
    """The probe reads state files, data, user databases, free space and configuration, in dash and in bash."""
    datadir, etc = tmp_path / "data dir", tmp_path / "etc"
    for folder in ("mysql", "sys", "performance_schema", "shop", "@0020odd", "#innodb_redo", "lost+found", "test"):
        (datadir / folder).mkdir(parents=True)
    (datadir / "test" / "db.opt").touch()
    (datadir / "ibdata1").touch()
    (datadir / "grastate.dat").write_text(SAVED)
    (datadir / "gvwstate.dat").write_text(VIEW)
    (etc / "conf.d").mkdir(parents=True)
    (etc / "my.cnf").write_text(
        f"[mysqld]\nwsrep_cluster_address=gcomm://\nwsrep-node-name = 'db1' # mine\n!includedir {etc}/conf.d\n"
    )
    (etc / "conf.d" / "z.cnf").write_text(
        "[galera]\nwsrep_cluster_address = gcomm://db1,db2\ninnodb_flush_log_at_trx_commit=0\n"
    )
    seen = build_member(look(datadir, shell, unit=reads(etc / "my.cnf")), None, unit="mariadb")
    assert (seen.has_data, seen.databases, seen.running, seen.mounted) == (True, ("@0020odd", "shop"), False, True)
    assert seen.grastate is not None
    assert (seen.grastate.position, seen.grastate.safe_to_bootstrap) == (Position(UUID, 118), False)
    assert seen.gvwstate == Gvwstate(len(VIEW), UUID, f"3 {OTHER} 12", (UUID, OTHER))
    assert (seen.node_name, seen.cluster_address, seen.flush_log_at_commit) == ("db1", "gcomm://db1,db2", 0)
    assert seen.bootstrap_leftovers == ()
    assert seen.free_bytes is not None
    assert seen.free_bytes > 0


@pytest.mark.parametrize("shell", ["dash", "bash"])
@pytest.mark.parametrize(
    "text",
    [
        "[mysqld]\ndatadir = {data}/\n",
        '[mysqld]\ndatadir="{data}"\n',
        "[mysqld]\ndatadir='{data}'\n",
        "[server]\n  datadir = {data} # ssd\n",
        "[mariadb]\r\ndatadir = {data}\r\n",
        "!include {etc}/site.conf\n",
        "!includedir {etc}/site\n",
        "[mysqld]\ndatadir = {data}\n[galera]\ndatadir = {etc}/ours\n",
    ],
)
def test_data_of_a_cluster_in_another_folder(tmp_path: Path, shell: str, text: str) -> None:
    """A member is not empty if its configuration names a folder with a cluster's data, in any notation that the server accepts."""
    mine, theirs, config = tmp_path / "mine", tmp_path / "srv/mysql", tmp_path / "my.cnf"
    theirs.mkdir(parents=True)
    (tmp_path / "site").mkdir()
    for path in (tmp_path / "site.conf", tmp_path / "site/a.cnf"):
        path.write_text(f"[mysqld]\ndatadir = {theirs}\n")
    config.write_bytes(text.format(data=theirs, etc=tmp_path).encode())
    (theirs / "ibdata1").touch()
    (theirs / "grastate.dat").write_text(SAVED.replace(UUID, "00000000-0000-0000-0000-000000000000"))
    assert look(mine, shell, unit=reads(config)).other_datadir == ""
    (theirs / "grastate.dat").write_text(SAVED)
    assert look(mine, shell, unit=reads(config)).other_datadir == str(theirs)
    assert look(theirs, shell, unit=reads(config)).other_datadir == ""
    mine.mkdir()
    (mine / "ibdata1").touch()
    assert look(mine, shell, unit=reads(config)).other_datadir == ""


@pytest.mark.parametrize(
    "option",
    [
        "--datadir={data}",
        "--datadir {data}",
        "-h {data}",
        "-h{data}",
        "--loose-datadir={data}",
    ],
)
def test_data_named_by_the_arguments_of_the_unit(tmp_path: Path, option: str) -> None:
    """Data are found if only the arguments of the unit name their folder."""
    theirs = tmp_path / "srv"
    theirs.mkdir()
    (theirs / "ibdata1").touch()
    (theirs / "grastate.dat").write_text(SAVED)
    argv = f"/usr/sbin/mariadbd --no-defaults {option.format(data=theirs)} $MYSQLD_OPTS"
    unit = f"ExecStart={{ path=/usr/sbin/mariadbd ; argv[]={argv} ; ignore_errors=no ; start_time=[n/a] ; pid=0 }}\n"
    assert look(tmp_path / "mine", unit=unit).other_datadir == str(theirs)


def test_the_folder_that_perconas_package_initializes(tmp_path: Path) -> None:
    """It has a cluster UUID, but counts only if it has tables."""
    theirs, config = tmp_path / "mysql", tmp_path / "my.cnf"
    (theirs / "shop").mkdir(parents=True)
    config.write_text(f"[mysqld]\ndatadir = {theirs}\n")
    for name in ("ibdata1", "mysql.ibd", "grastate.dat"):
        (theirs / name).write_text(SAVED)
    assert look(tmp_path / "mine", "dash", unit=reads(config)).other_datadir == ""
    (theirs / "shop/orders.ibd").touch()
    assert look(tmp_path / "mine", "dash", unit=reads(config)).other_datadir == str(theirs)


def test_tables_of_a_server_that_was_never_in_a_cluster(tmp_path: Path) -> None:
    """Such tables count as data. System tables, an empty database and a data directory inside the folder do not."""
    theirs, config = tmp_path / "mysql", tmp_path / "my.cnf"
    config.write_text(f"[mysqld]\ndatadir = {theirs}\n")
    for folder in ("mysql", "sys", "performance_schema", "shop", "mysql_data/shop"):
        (theirs / folder).mkdir(parents=True)
    for name in (
        "ibdata1",
        "mysql/user.frm",
        "sys/version.frm",
        "shop/db.opt",
        "mysql_data/mysql.ibd",
        "mysql_data/shop/a.ibd",
    ):
        (theirs / name).touch()
    assert look(theirs / "mine", unit=reads(config)).other_datadir == ""
    (theirs / "shop/orders.ibd").touch()
    assert look(theirs / "mine", unit=reads(config)).other_datadir == str(theirs)


def test_options_of_the_systemd_unit(tmp_path: Path) -> None:
    """Arguments in ExecStart, also in variables of the unit and of its environment files, override configuration files."""
    (tmp_path / "my.cnf").write_text("[mysqld]\ndatadir = /a\nmax_connections = 9\nwsrep_sst_auth = me:secret\n")
    (tmp_path / "default").write_text("MYSQLD_OPTS='--datadir=/b --wsrep-on'\n")
    unit = f"Environment=X=1 MYSQLD_OPTS=--port=1\nEnvironmentFiles={tmp_path}/default (ignore_errors=yes)\n"
    unit += reads(tmp_path / "my.cnf")
    seen = build_member(look(tmp_path / "d", unit=unit), None, unit="mariadb")
    assert seen.options == {"datadir": "/b", "max_connections": "9", "wsrep_on": "on"}


def test_an_address_after_the_included_folders(tmp_path: Path) -> None:
    """A last line `gcomm://` in my.cnf overrides every included file, so the next start would bootstrap a second cluster."""
    (tmp_path / "conf.d").mkdir()
    (tmp_path / "conf.d/ours.cnf").write_text("[mysqld]\nwsrep_cluster_address = gcomm://10.0.0.1,10.0.0.2\n")
    (tmp_path / "my.cnf").write_text(f"!includedir {tmp_path}/conf.d\n[mysqld]\nwsrep_cluster_address = gcomm://\n")
    seen = build_member(look(tmp_path / "d", unit=reads(tmp_path / "my.cnf")), None, unit="mariadb")
    assert [str(left) for left in seen.bootstrap_leftovers] == ["the option wsrep_cluster_address has no addresses"]


def test_a_data_directory_that_is_a_link(tmp_path: Path) -> None:
    """Data, databases and free space are those of the link's target."""
    (tmp_path / "disk/shop").mkdir(parents=True)
    (tmp_path / "disk/ibdata1").touch()
    (tmp_path / "disk/grastate.dat").write_text(SAVED)
    (tmp_path / "mysql").symlink_to(tmp_path / "disk")
    seen = build_member(look(tmp_path / "mysql"), None, unit="mariadb")
    assert (seen.has_data, seen.databases, seen.position) == (True, ("shop",), Position(UUID, 118))


@pytest.mark.parametrize("shell", ["dash", "bash"])
def test_no_data_directory(tmp_path: Path, shell: str) -> None:
    """Without a data directory the free space is that of the nearest folder. A missing mount is reported."""
    facts = look(tmp_path / "no" / "such", shell, mount=str(tmp_path))
    assert (facts.has_data, facts.databases, dict(facts.files), facts.mounted) == (False, (), {}, False)
    assert facts.free_bytes


@pytest.mark.parametrize(
    ("datadir", "in_container", "data_mount", "mounted"),
    [
        ("/srv/db/mysql", True, "/srv/db", False),
        ("/srv/db", True, "/srv/db", False),
        ("/srv/db2/mysql", True, "/srv", False),
        ("/spare/mysql", True, "", True),
        ("/proc/mysql", True, "", True),
        ("/proc/mysql", False, "/proc", True),
    ],
)
def test_the_data_disk_is_found(tmp_path, monkeypatch, *, datadir, in_container, data_mount, mounted):
    """A disk in /etc/fstab counts even while it is missing. Other mounts count only outside of containers."""
    (tmp_path / "fstab").write_text(
        "/dev/a / ext4 defaults\n/dev/b /srv/db/ ext4 nofail\n/dev/c /srv ext4 defaults\n/dev/d /spare ext4 noauto\n"
    )
    (tmp_path / "systemd-detect-virt").symlink_to("/bin/true" if in_container else "/bin/false")
    monkeypatch.setenv("LIBMOUNT_FSTAB", str(tmp_path / "fstab"))
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    (tmp_path / "data").symlink_to(datadir)
    member = build_member(look(tmp_path / "data"), None, unit="mariadb")
    assert (member.data_mount, member.mounted) == (data_mount, mounted)


@pytest.mark.parametrize(("started", "ran_without_galera"), [(1000, False), (3000, True)])
def test_a_start_after_galera_saved_its_state(tmp_path, started, ran_without_galera):
    for name, time in (("mysql-bin.index", started), ("grastate.dat", 2000)):
        (tmp_path / name).write_text(SAVED)
        os.utime(tmp_path / name, (time, time))
    assert build_member(look(tmp_path), None, unit="mariadb").ran_without_galera is ran_without_galera


def test_a_start_without_galera_with_binary_logs_on_another_disk(tmp_path):
    """The server has its index next to the logs. Without this sign, a member would join with its prepared XA transactions."""
    for name, time in (("logs/bin.index", 3000), ("data/grastate.dat", 2000)):
        (tmp_path / name).parent.mkdir()
        (tmp_path / name).write_text(SAVED)
        os.utime(tmp_path / name, (time, time))
    (tmp_path / "my.cnf").write_text(f"[mysqld]\nlog_bin={tmp_path}/logs/bin\n")
    assert look(tmp_path / "data", unit=reads(tmp_path / "my.cnf")).ran_without_galera


def test_leftovers_in_the_data_directory(tmp_path: Path) -> None:
    """The database test counts if it has tables. The marker of an SST and the file wsrep-new-cluster are found."""
    (tmp_path / "test").mkdir()
    for name in ("test/t.frm", "sst_in_progress", "wsrep-new-cluster", "gvwstate.dat"):
        (tmp_path / name).touch()
    seen = build_member(look(tmp_path), None, unit="mariadb")
    path = f"{tmp_path}/wsrep-new-cluster"
    assert (seen.databases, seen.sst_marker, seen.bootstrap_leftovers) == (
        ("test",),
        True,
        (BootstrapLeftover(f"the file {path} exists", file=path),),
    )
    assert seen.gvwstate is not None
    assert seen.gvwstate.is_broken


@settings(max_examples=25, deadline=None, suppress_health_check=[HealthCheck.function_scoped_fixture])
@given(first=st.binary(max_size=300), second=st.binary(max_size=300))
def test_any_content_arrives_as_it_is(tmp_path: Path, first: bytes, second: bytes) -> None:
    """Files arrive unchanged, whatever bytes they have. They may contain the headers and the end of the script's own output."""
    trap = f"\n\n==> {tmp_path}/gvwstate.dat <==\n\nend of probe\nfiles\ncontents\n".encode()
    (tmp_path / "grastate.dat").write_bytes(first + trap)
    (tmp_path / "gvwstate.dat").write_bytes(trap + second)
    facts = look(tmp_path)
    assert [file.content for file in facts.files.values()] == [first + trap, trap + second]


def test_a_file_that_grew_while_it_was_read() -> None:
    """A wrong size does not change the content of the other files."""
    head = b"\nfree 1 1\nfiles\n3 7 /d/grastate.dat\n2 8 /d/gvwstate.dat\ncontents\n"
    facts = parse_probe(head + b"==> /d/grastate.dat <==\nlonger\n==> /d/gvwstate.dat <==\nok\nend of probe\n")
    assert [file.content for file in facts.files.values()] == [b"longer", b"ok"]


@pytest.mark.parametrize("name", ["debian-start", "mariadb-upgrade", "mysql_upgrade"])
def test_an_upgrade_of_system_tables_is_seen(tmp_path: Path, name: str) -> None:
    """The processes of Debian's start script and of mariadb-upgrade show an upgrade. They do not count as a server."""
    (program := tmp_path / name).write_text("#!/bin/sh\nread -r line\n")
    program.chmod(0o755)
    with subprocess.Popen([program], stdin=subprocess.PIPE) as running:
        seen = build_member(look(tmp_path, pid=running.pid), None, unit="mariadb")
        running.communicate(b"\n")
    assert seen.upgrading_tables
    assert not seen.running


def test_incomplete_output() -> None:
    """Output without its end is an error. It does not mean that the host is empty."""
    with pytest.raises(ValueError, match="incomplete"):
        parse_probe(b"\nfree 1 1\nfiles\n")


def test_units_and_processes() -> None:
    """The output of systemd and the processes show the unit, the PID, the SST and the bootstrap mode of the member."""
    facts = parse_probe(
        b"MainPID=0\nId=mariadb.service\nLoadState=loaded\nActiveState=activating\nSubState=start\n\n"
        b"MainPID=71\nId=mysql@bootstrap.service\nLoadState=loaded\nActiveState=active\nSubState=running\n\n"
        b"environment _WSREP_NEW_CLUSTER=--wsrep-new-cluster\nprocess 71 mariadbd\n"
        b"argv /usr/sbin/mariadbd\t--wsrep-new-cluster\t\n"
        b"process 80 wsrep_sst_rsync\nbinary /usr/sbin/mariadbd\nfree 10 4096\nfiles\n\nend of probe\n"
    )
    seen = build_member(facts, None, unit="mariadb")
    assert (seen.unit, seen.sub_state) == ("activating", "start")
    assert (seen.pids, seen.sst_processes) == ((71,), ("wsrep_sst_rsync",))
    assert (seen.installed, seen.in_bootstrap_mode, seen.starting, seen.free_bytes) == (True, True, True, 40960)
    assert [left.variable for left in seen.bootstrap_leftovers] == ["_WSREP_NEW_CLUSTER"]
    percona = build_member(facts, None, unit="mariadb", bootstrap_unit="mysql@bootstrap")
    assert (percona.unit, percona.main_pid, percona.in_bootstrap_mode) == ("active", 71, True)


def test_options_that_would_bootstrap() -> None:
    """Options that would bootstrap a cluster at the next start are found in all files."""
    options = [
        "--wsrep_cluster_address=gcomm://",
        "--wsrep-provider-options=gcache.size=1G; pc.bootstrap=YES",
        "--wsrep_new_cluster",
    ]
    persisted = '{"mysql_server": {"wsrep_new_cluster": {"Value": "ON"}}}'
    facts = ProbeOutput(files={"/d/mysqld-auto.cnf": ProbedFile(persisted.encode(), 0)})
    assert tuple(map(str, find_bootstrap_leftovers(facts, parse_options(options)))) == (
        "the option wsrep_cluster_address has no addresses",
        "the option wsrep_provider_options has pc.bootstrap",
        "the option wsrep_new_cluster is set",
        "wsrep_new_cluster is persisted in mysqld-auto.cnf",
    )
    good = parse_options(["--wsrep_cluster_address=gcomm://db1?pc.wait_prim=no", "--wsrep_provider_options=pc.bootstrap=0"])
    assert find_bootstrap_leftovers(ProbeOutput(environment=("_WSREP_NEW_CLUSTER=",)), good) == ()


def test_state_files_that_are_damaged() -> None:
    """Empty files and files of NULs have no position. A missing flag counts as 1, as in Galera."""
    assert parse_grastate(ProbedFile(b"", 5)) == Grastate(UNDEFINED, safe_to_bootstrap=True, empty=True, written=5)
    assert parse_grastate(ProbedFile(b"\0" * 100, 5)).empty
    assert parse_grastate(ProbedFile(f"uuid: {UUID}\nseqno: -1\n".encode(), 5)) == Grastate(Position(UUID, -1), written=5)
    assert parse_gvwstate(ProbedFile(b"", 5)) == Gvwstate(0)
    assert Gvwstate(9, "00000000-0000-0000-0000-000000000000", "", (UUID,)).is_broken


def test_status_of_a_server() -> None:
    """The server prints -1 as 18446744073709551615. A server without wsrep status runs without Galera."""
    minus = "18446744073709551615"
    status = {
        "wsrep_cluster_status": "non-Primary", "wsrep_cluster_conf_id": minus, "wsrep_last_committed": minus,
        "wsrep_local_state": "0", "wsrep_cluster_size": "3",
        "wsrep_cluster_state_uuid": UUID, "wsrep_ready": "OFF", "wsrep_connected": "ON",
        "wsrep_incoming_addresses": "10.0.0.1:3306,,10.0.0.2:3306", "wsrep_local_index": "2",
    }  # fmt: skip
    seen = build_wsrep(status, {})
    assert (seen.primary, seen.conf_id, seen.position, seen.size, seen.ready, seen.connected) == (
        False,
        -1,
        Position(UUID),
        3,
        False,
        True,
    )
    assert (seen.own_address, seen.arbitrators) == ("10.0.0.2:3306", 1)
    assert seen.listed_addresses == frozenset({"10.0.0.1:3306", "10.0.0.2:3306"})
    assert build_wsrep({}, {}) == Wsrep(on=False)
    assert not build_wsrep(status, {"wsrep_on": "OFF"}).on
    assert not build_wsrep(status, {"wsrep_provider": "none"}).on


def test_output_of_wsrep_recover() -> None:
    """The last printed position counts, with or without a GTID. Output without a position is an error."""
    log = f"x WSREP: Recovered position: {OTHER}:7\ny WSREP: Recovered position: {UUID}:119,0-1-5\n"
    log += "Found 2 prepared transactions!\n"
    made = with_recovered_position(Member(), log)
    assert (made.recovered_position, made.prepared_xa) == (Position(UUID, 119), 2)
    with pytest.raises(ValueError, match="no position"):
        with_recovered_position(Member(), "WSREP: skipping position recovery")


def test_a_listener_on_the_sst_port(tmp_path: Path) -> None:
    """The real script names the process that listens on port 4444 while no server runs."""
    address = f"127.{1 + os.getpid() % 254}.{os.getpid() // 254 % 256}.1"  # parallel runs have other addresses
    program = f"import socket,sys; s=socket.create_server(('{address}',4444)); print(flush=True); sys.stdin.read()"
    with subprocess.Popen([sys.executable, "-c", program], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as running:
        assert running.stdout
        assert running.stdout.readline()
        seen = build_member(look(tmp_path), None, unit="mariadb")
        assert running.stdin
        running.stdin.close()
        running.wait()
    assert running.pid in [pid for pid, _ in seen.stale_sst_listeners]
    assert 4444 in seen.ports


@pytest.mark.parametrize(
    ("words", "stale"),
    [
        ({"sst_listeners": ((7, "socat"),)}, ((7, "socat"),)),
        ({}, ()),
        ({"sst_listeners": ((7, "socat"),), "pids": (9,)}, ()),
    ],
    ids=["socat", "no listener", "a server runs"],
)
def test_stale_sst_listeners(words: dict[str, Any], stale: tuple[tuple[int, str], ...]) -> None:
    """While a server runs, the listener can belong to its own SST."""
    assert Member(**words).stale_sst_listeners == stale
