"""`system.tree` and `Node.write_files`."""

import itertools
import os
import re
import shutil
from collections import Counter
from pathlib import Path

import pytest

from nornir_stack import Node, RefusedError, Secret
from nornir_stack.connections import get_open_shell
from nornir_stack.connections.shell import session
from nornir_stack.file_tasks import local_files
from nornir_stack.file_tasks.tree.comparison import plan_tree
from nornir_stack.file_tasks.tree.local import Exclusions, Folder, LocalTree
from nornir_stack.file_tasks.tree.on_host import HostEntry, HostTree
from nornir_stack.remote_files.shell import creation, pieces_and_batches
from nornir_stack.remote_files.states import new_directory
from nornir_stack.tasks import system
from tests.unit.file_tasks.conftest import make_tree, mode_of, read_tree
from tests.unit.scripted import reasons

KINDS = {"file": {"x": "text"}, "link": {"x": "-> ../../outside"}, "folder": {"x": None, "x/y": None, "x/y/z": "deep"}}
ODD_NAMES = [
    "-rf",
    "a b",
    "it's",
    'q"',
    "$(id)",
    "*",
    "[a]",
    "back\\slash",
    "a|b",
    "é",
    "Ł",
    "..x",
    ".h",
    "group",
    "\udcff",
    "  ./x",
]


def of(host, **more):
    return {"source": str(host.source), "path": f"{host.root}/app", **more}


def test_a_tree_arrives_with_modes_links_and_empty_folders(host):
    make_tree(host.source, {"bin/run": "#!/bin/sh", "empty": None, "lib/a/b.txt": "b", "nothing": "", "now": "-> lib/a"})
    (host.source / "bin/run").chmod(0o4775)
    (host.source / "lib").chmod(0o750)
    changes = host.change(system.tree, **of(host))
    assert read_tree(host.root / "app") == read_tree(host.source)
    assert (mode_of(host.root / "app/bin/run"), mode_of(host.root / "app/lib")) == (0o755, 0o750)
    assert changes.created == (".", "bin", "bin/run", "empty", "lib", "lib/a", "lib/a/b.txt", "nothing", "now")


def test_names_are_not_interpreted(host):
    """Neither when they are created, nor when they are updated or deleted."""
    for content in ("first", "second"):
        make_tree(host.source, {f"{name}/{name}": content for name in ODD_NAMES[:-1]} | {ODD_NAMES[-1]: content})
        host.change(system.tree, **of(host))
        assert read_tree(host.root / "app") == read_tree(host.source)
    make_tree(host.source.parent / "other", {"only": "this"})
    host.change(system.tree, **of(host, source=f"{host.source.parent}/other", delete=True))
    assert read_tree(host.root / "app") == {"only": "this"}


def test_the_number_of_commands_does_not_grow_with_the_files(host):
    (host.root / "app").mkdir()
    for content, commands in (("first", 2), ("first", 1), ("other", 3)):
        make_tree(host.source, {f"d{number % 4}/f{number}": content for number in range(30)})
        assert host.run(system.tree, **of(host)).ok
        assert len(host.sent) == commands


@pytest.fixture
def log(tmp_path, monkeypatch):
    """A file with a line for each start of the usual programs, with their arguments."""
    log = tmp_path / "programs"
    (tmp_path / "bin").mkdir()
    for program in ("mkdir", "chmod", "head", "mv", "readlink", "rmdir", "stat", "sync"):
        (tmp_path / "bin" / program).write_text(f'#!/bin/sh\necho {program} "$@" >>{log}\nexec {shutil.which(program)} "$@"\n')
        (tmp_path / "bin" / program).chmod(0o755)
    (tmp_path / "bin/sh").symlink_to(shutil.which("dash"))
    monkeypatch.setattr(session, "PRELUDE", f"{session.PRELUDE}PATH={tmp_path}/bin:$PATH\n")
    return log


def programs_in(log):
    return Counter(line.split()[0] for line in log.read_text().splitlines())


def test_the_number_of_programs_does_not_grow_with_new_folders(host, log):
    started = []
    for folders in (1, 10):
        make_tree(host.source, {f"d{number}/e/file": "x" for number in range(folders)})
        log.write_text("")
        assert host.run(system.tree, **of(host, path=f"{host.root}/{folders}")).ok
        assert read_tree(host.root / str(folders)) == read_tree(host.source)
        started.append(programs_in(log))
    assert "mv" in started[0]
    assert started[0] == started[1]


def test_an_old_folder_costs_three_programs(host, log):
    started = []
    for folders in (1, 2):
        make_tree(host.source, {f"d{number}/file": "x" for number in range(folders)})
        make_tree(host.root / str(folders), {f"d{number}": None for number in range(folders)})
        log.write_text("")
        assert host.run(system.tree, **of(host, path=f"{host.root}/{folders}")).ok
        started.append(programs_in(log))
    assert started[1] - started[0] == {"mkdir": 1, "stat": 1, "mv": 1}


def test_each_new_file_is_on_the_disk_before_it_gets_its_name(host, log):
    make_tree(host.source, {f"file{number}": "x" for number in range(40)})
    assert host.run(system.tree, **of(host)).ok
    before, _, after = log.read_text().partition("\nmv ")
    synchronized = " ".join(re.findall(r"(?m)^sync -- .*", before))
    assert set(re.findall(r"file\d+", synchronized)) == set(read_tree(host.source))
    assert "\nsync -- " in after


@pytest.mark.usefixtures("any_shell")
def test_more_old_folders_than_one_command_holds(host, monkeypatch):
    """The next change keeps no copies, so each folder has the right records."""
    monkeypatch.setattr(creation, "_MAX_FOLDERS", 2)
    make_tree(host.root / "app", dict.fromkeys(ODD_NAMES[:5]))
    for content in ("\0first", "\0second"):
        make_tree(host.source, {f"{name}/new/{name}": content + name for name in ODD_NAMES[:5]})
        assert host.run(system.tree, **of(host)).ok
        assert read_tree(host.root / "app") == read_tree(host.source)
        assert not [change for change in host.changes if "keep the old file" in change.description]


def test_many_names_do_not_reach_the_shell(host):
    """They travel while the listing runs. If the folder is missing, nothing needs them."""
    make_tree(host.source, {f"{number:0200}": "x" for number in range(100)})
    shells = set()
    host.before_command = lambda _: shells.add(get_open_shell(host.nr.inventory.hosts["one"])._session.pid)
    host.change(system.tree, **of(host))
    assert len(shells) == 1


def test_a_source_that_is_no_regular_file_or_changes_is_refused(host):
    """The files of /proc have more than their size says."""
    os.mkfifo(host.source / "pipe")
    assert "not a regular file" in host.refusal(system.tree, **of(host))
    assert "changed while" in host.refusal(system.upload, source="/proc/version", path=f"{host.root}/version")


@pytest.mark.usefixtures("any_shell")
def test_new_entries_are_prepared_in_their_own_folder(host):
    """It may be another mount, to which no move is atomic. Here it has the set-group-ID bit, which only its own entries inherit."""
    make_tree(host.root / "app", {"shared": None, "plain": None})
    (host.root / "app/shared").chmod(0o2755)
    make_tree(host.source, {"a": "\0a", "plain/new/b": "\0b", "shared/new/c": "\0c", "shared/new/link": "-> c", "z": "\0z"})
    host.change(system.tree, **of(host))
    assert read_tree(host.root / "app") == read_tree(host.source)
    assert (mode_of(host.root / "app/shared/new"), mode_of(host.root / "app/plain/new")) == (0o2755, 0o755)


def test_a_tree_larger_than_a_batch(host, monkeypatch):
    monkeypatch.setattr(pieces_and_batches, "PIECE_BYTES", 1 << 20)
    monkeypatch.setattr(pieces_and_batches, "_MAX_ITEMS", 3)
    for letter in "ab":
        make_tree(host.source, {f"d/e/{number}": letter for number in range(5)} | {"d/large": letter * ((1 << 20) + 1)})
        host.change(system.tree, **of(host))
        assert read_tree(host.root / "app") == read_tree(host.source)


def test_only_what_differs_is_updated(host):
    """The content counts, and not the size or the time."""
    make_tree(host.source, {"same": "1", "text": "old\n", "mode": "1", "link": "-> a", "folder": None})
    host.change(system.tree, **of(host))
    status = (host.source / "text").stat()
    (host.source / "text").write_text("new\n")
    os.utime(host.source / "text", ns=(status.st_atime_ns, status.st_mtime_ns))
    (host.source / "link").unlink()
    (host.source / "link").symlink_to("b")
    for name in ("mode", "folder"):
        (host.source / name).chmod(0o700)
    make_tree(host.root / "app", {"theirs": "stays"})
    assert host.change(system.tree, **of(host)) == system.TreeChanges((), ("folder", "link", "mode", "text"), ())
    assert "-old\n+new\n" in host.diff
    assert read_tree(host.root / "app") == read_tree(host.source) | {"theirs": "stays"}


def test_the_host_keeps_copies_only_of_what_others_wrote(host):
    make_tree(host.source, {"ours": "1", "edited": "1", "gone": "1"})
    host.change(system.tree, **of(host))
    (host.source / "gone").unlink()
    make_tree(host.source, {"ours": "2"})
    make_tree(host.root / "app", {"edited": "by hand", "d/added": "by others"})
    assert host.run(system.tree, **of(host, delete=True)).ok
    copies = re.findall(r"keep the old file as (\S+)", "\n".join(change.description for change in host.changes))
    assert [Path(copy).read_text() for copy in copies] == ["by hand", "by others"]
    assert host.value.deleted == ("d", "d/added", "gone")


@pytest.mark.parametrize("pattern", ["*.log", "*.l[o]g"])
def test_excluded_entries_are_neither_sent_nor_deleted(host, pattern):
    """The folders above them stay, too."""
    make_tree(host.source, {"a.log": "ours", "data/ours": "", "sub/data": "sent"})
    theirs = {"old": None, "old/b.log": None, "old/b.log/in": "1", "data": None, "data/db": "2"}
    make_tree(host.root / "app", theirs | {"old/surplus": ""})
    host.change(system.tree, **of(host, delete=True, exclude=[pattern, "/data/"]))
    assert read_tree(host.root / "app") == theirs | {"sub": None, "sub/data": "sent"}


@pytest.mark.parametrize(("old", "new"), [(old, new) for old in KINDS for new in KINDS if old != new])
def test_another_kind_of_entry_goes_only_with_delete(host, old, new):
    """A link on the host is never followed."""
    make_tree(host.root.parent / "outside", {"y/z": "outside"})
    make_tree(host.root / "app", KINDS[old])
    make_tree(host.source, KINDS[new])
    assert "pass delete=yes" in host.refusal(system.tree, **of(host))
    host.change(system.tree, **of(host, delete=True))
    assert read_tree(host.root / "app") == KINDS[new]
    assert read_tree(host.root.parent / "outside") == {"y": None, "y/z": "outside"}


@pytest.mark.usefixtures("any_shell")
def test_a_folder_that_becomes_a_link_after_the_listing_is_refused(host):
    """The stage of the folder before it is removed."""
    make_tree(host.source, {"first": "x", "sub/new": "x"})
    make_tree(host.root, {"app/sub": None, "outside": None})

    def swap(command):
        if command.line.startswith("create"):
            (host.root / "app/sub").rmdir()
            (host.root / "app/sub").symlink_to("../outside")

    host.before_command = swap
    assert "while it was opened" in reasons(host.run(system.tree, **of(host)))
    assert read_tree(host.root) == {"app": None, "app/sub": "-> ../outside", "outside": None}


def test_a_source_that_cannot_be_read_changes_nothing(host, monkeypatch):
    def fail(path, *_):
        raise PermissionError(13, "Permission denied", path)

    make_tree(host.source, {"a": "1"})
    monkeypatch.setattr(local_files, "_summarize", fail)
    monkeypatch.setattr(local_files, "_summarize_once", fail)
    assert "Permission denied" in host.refusal(system.tree, **of(host))


@pytest.mark.heavy
def test_each_entry_gets_the_owner(host):
    """The listing has no names for the entries that belong to the owner of the folder."""
    make_tree(host.source, {"a": "1", "sub/b": "2"})
    host.change(system.tree, **of(host, owner="daemon:daemon"))
    os.chown(host.root / "app/a", 0, -1)
    assert host.change(system.tree, **of(host, owner="daemon:daemon")).updated == ("a",)
    assert host.change(system.tree, **of(host, owner="bin:bin")).updated == ("a", "sub", "sub/b")


def test_deletion_needs_a_source_with_content(host):
    make_tree(host.root / "app", {"data": "1"})
    assert "would empty" in host.refusal(system.tree, **of(host, delete=True))
    assert "Cannot read" in host.refusal(system.tree, **of(host, delete=True, source="/no/such/folder"))
    assert "source is empty" in host.refusal(system.tree, **of(host, delete=True, source=""))


WANTED = LocalTree("/source", {"new": Folder(0o755)}, Exclusions([]))


@pytest.mark.parametrize("top", ["/", "/etc", "/usr/local", "/var/lib"])
def test_deletion_in_a_shared_folder_is_refused(top):
    with pytest.raises(RefusedError, match="files of others"):
        plan_tree("one", WANTED, HostTree(top, exists=True), delete=True, owner="")


def test_deletion_stays_on_one_file_system():
    entries = {name: HostEntry.of(new_directory(name, mode="", owner="")) for name in ("a", "a/disk", "a/disk/data", "b")}
    now = HostTree("/srv/app", exists=True, entries=entries, mounted={"a/disk", "a/disk/data"})
    assert plan_tree("one", WANTED, now, delete=True, owner="").surplus == ["b"]


def test_templates_include_others_and_protect_their_secrets(host):
    make_tree(host.source, {"etc/a.conf.j2": '{% include "parts/head" %}{{ word }}\n', "parts/head": "# {{ host.name }}\n"})
    values = {"word": Secret(literal="correct-horse-battery")}
    host.change(system.tree, **of(host, templates=True, values=values, exclude=["parts"]))
    assert read_tree(host.root / "app") == {"etc": None, "etc/a.conf": "# one\ncorrect-horse-battery\n"}
    assert mode_of(host.root / "app/etc/a.conf") == 0o600
    assert "horse" not in host.diff


def test_an_escaped_secret_stays_secret(host):
    """No search finds this spelling, in a new file or in a changed one."""
    values = {"word": Secret(literal="a b/c")}
    for line in ("url {{ word | urlencode }}\n", "link {{ word | urlencode }}\n"):
        make_tree(host.source, {"a.conf.j2": line})
        host.change(system.tree, **of(host, templates=True, values=values))
        assert "a%20b" in (host.root / "app/a.conf").read_text()
        assert (mode_of(host.root / "app/a.conf"), "a%20b" in host.diff) == (0o600, False)


def test_wrong_templates_change_nothing(host):
    make_tree(host.source, {"a": "1", "z.j2": "{{ port }}"})
    assert "z.j2:1: 'port' is undefined" in host.refusal(system.tree, **of(host, templates=True))
    assert "Add templates=yes" in host.refusal(system.tree, **of(host, values={"port": 1}))
    make_tree(host.source, {"z": ""})
    assert "both z and z.j2" in host.refusal(system.tree, **of(host, templates=True))
    host.change(system.tree, **of(host))
    assert read_tree(host.root / "app") == read_tree(host.source)


def write_files(task, *, contents, **options):
    node = Node(task)
    return node.result(node.write_files(contents, **options))


def test_a_set_of_files_needs_two_commands(host):
    make_tree(host.root, {"same": "x", "old": "theirs"})
    contents = {
        f"{host.root}/{name}": text for name, text in {"same": "x", "old": "y" * 20000, "empty": "", "it's": "\0"}.items()
    }
    assert host.change(write_files, contents=contents) == list(contents)[1:]
    assert {str(path): path.read_text() for path in host.root.iterdir()} == contents
    assert len(host.sent) == 1
    assert host.run(write_files, contents=dict.fromkeys(contents, "new")).ok
    assert len(host.sent) == 2


def test_a_set_of_files_stops_at_the_one_that_fails_and_names_it(host):
    make_tree(host.root, {"folder": None})
    assert "not a regular file" in host.refusal(write_files, contents={f"{host.root}/a": "1", f"{host.root}/folder": "2"})
    report = host.run(write_files, contents={f"{host.root}/{name}": "1" for name in ("a", "missing/b", "c")})
    assert f"`write {host.root}/missing/b` ended" in reasons(report)
    assert read_tree(host.root) == {"folder": None, "a": "1"}


@pytest.fixture(params=["dash", "bash"])
def any_shell(request, tmp_path, monkeypatch):
    """Let this program be the `sh` of the commands."""
    (tmp_path / "bin").mkdir()
    (tmp_path / "bin/sh").symlink_to(shutil.which(request.param))
    monkeypatch.setattr(session, "PRELUDE", f"{session.PRELUDE}PATH={tmp_path}/bin:$PATH\n")


@pytest.mark.usefixtures("any_shell")
def test_many_new_files_keep_each_byte_and_count_as_ours(host):
    """Short texts pass the parser of the shell, and other contents do not."""
    texts = [b"", b"\n\n", b"a'b\"\\n%s $(id) `id`\r\n\t", b"-n", b"=", bytes(range(256)), "é".encode(), b"x" * 20000]
    contents = {f"{host.root}/{name}": text for name, text in zip(ODD_NAMES[:-1], itertools.cycle(texts))}
    assert host.change(write_files, contents=contents) == list(contents)
    assert {str(path): path.read_bytes() for path in host.root.iterdir()} == contents
    assert {mode_of(path) for path in host.root.iterdir()} == {0o644}
    assert host.change(write_files, contents=dict.fromkeys(contents, "new")) == list(contents)
    assert host.run(write_files, contents=contents).ok
    assert [change.description for change in host.changes] == [f"write {path}" for path in contents]


@pytest.mark.parametrize(("missing", "written"), [("a", 3), ("abc", 0)])
def test_a_failed_set_reports_only_the_written_files_as_made(host, missing, written):
    """The folders that get many new files share a command."""
    names = ["1", "2", "3", *(f"missing/{name}" for name in missing), "sub/last"]
    (host.root / "sub").mkdir()
    report = host.run(write_files, contents={f"{host.root}/{name}": "x" for name in names})
    assert report.stages[0].hosts[0].tasks[0].failed_changes == tuple(f"write {host.root}/{name}" for name in names[written:])
    assert sorted(read_tree(host.root)) == [*names[:written], "sub"]


def test_a_set_can_reach_one_folder_by_two_paths(host):
    make_tree(host.root, {"usr/lib": None, "lib": "-> usr/lib"})
    names = ["lib/a", "lib/b", "lib/c", "usr/lib/d", "usr/lib/e", "usr/lib/f"]
    assert host.run(write_files, contents={f"{host.root}/{name}": name for name in names}).ok
    assert read_tree(host.root / "usr/lib") == {name[-1]: name for name in names}


def test_two_spellings_of_a_path_are_refused(host):
    assert "the same file" in host.refusal(write_files, contents={f"{host.root}/a": "1", f"{host.root}//a": "2"})
    assert read_tree(host.root) == {}


def test_a_file_with_the_longest_name_can_be_replaced(host):
    path = host.root / ("é" * 127)
    path.write_text("of others")
    assert host.run(write_files, contents={str(path): "new"}).ok
    assert path.read_text() == "new"


def test_many_new_files_share_their_programs_and_hide_their_secrets(host):
    contents = {f"{host.root}/a": "1", f"{host.root}/b": "2", f"{host.root}/c": Secret(literal="correct-horse-battery")}
    assert host.run(write_files, contents=contents).ok
    assert host.sent[-1].line == f"write 3 files in {host.root}"
    assert "horse" not in str([command.argv for command in host.sent])
    assert [mode_of(Path(path)) for path in contents] == [0o644, 0o644, 0o600]


def test_equal_files_of_a_set_get_their_mode_and_links_stay(host):
    make_tree(host.root, {"same": "x", "target": "x", "link": "-> target", "dangling": "-> made"})
    contents = {f"{host.root}/{name}": "x" for name in ("a", "same", "b", "link", "dangling", "c")}
    host.change(write_files, contents=contents, mode="4750", owner=host.root.owner())
    assert {mode_of(Path(path)) for path in contents} == {0o4750}
    assert [read_tree(host.root)[name] for name in ("link", "dangling", "made")] == ["-> target", "-> made", "x"]


@pytest.mark.usefixtures("any_shell")
def test_many_new_files_arrive_completely_or_not_at_all(host, monkeypatch):
    """A limit for the size of files stands for a full disk."""
    monkeypatch.setattr(session, "PRELUDE", f"{session.PRELUDE}trap '' XFSZ; ulimit -f 2\n")
    contents = {f"{host.root}/a": "1", f"{host.root}/b": "2" * 5000, f"{host.root}/c": "3"}
    assert "write 3 files" in host.refusal(write_files, contents=contents)
    assert "does not exist" in host.refusal(write_files, contents={f"{host.root}/missing/{name}": "1" for name in "abc"})
