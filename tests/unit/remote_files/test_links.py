"""Links that another user controls, with a real `sh`. Programs in the PATH change the path at the worst moment."""

import os
import shutil
import subprocess
from dataclasses import replace

import pytest

from nornir_stack.remote_files.shell import file_commands
from nornir_stack.remote_files.shell.creation import NewEntry, create_entries
from nornir_stack.remote_files.states import LINK, FileState
from nornir_stack.secret import reveal

OPERATIONS = {
    "read": file_commands.read_command,
    "write": lambda path: file_commands.write_command(path, b"new", mode="0666"),
    "attributes": lambda path: file_commands.attributes_command(path, mode="0666", owner=""),
    "remove": lambda path: file_commands.remove_command(path, FileState(path, "regular file", "600", "", "", 0, None)),
    "directory": lambda path: file_commands.directory_command(f"{path}.d/sub", mode="0777", owner=""),
}
# Only root can give a file away. So this `stat` says that each path with "tenant" in its name belongs to the user 4242.
STAT = """for last; do :; done
case $2:${last%/} in
%u:*tenant | %u:*tenant.*) echo 4242 ;;
"%u %a":*tenant) echo 4242 755 ;;
*) exec REAL "$@" ;;
esac"""


class Place:
    def __init__(self, top):
        self.top, self.home, self.kept = top, top / "tenant", top / "kept"
        for folder in (self.home, self.kept, top / "bin"):
            folder.mkdir(mode=0o755)
        (self.kept / "file").write_text("private")
        (self.kept / "file").chmod(0o600)
        self.replace("stat", STAT)

    def replace(self, program, script):
        path = self.top / "bin" / program
        path.write_text(f"#!/bin/sh\n{script.replace('REAL', shutil.which(program))}\n")
        path.chmod(0o755)

    def run(self, command):
        argv = [str(self.top / "store") if word == file_commands.HOST_FOLDER else word for word in command.argv]
        environment = {"PATH": f"{self.top}/bin:{os.environ['PATH']}", "HOME": str(self.top)}
        return subprocess.run(argv, input=reveal(command.stdin), env=environment, capture_output=True, check=False)

    def assert_refused(self, done):
        assert done.returncode == 77, done.stderr
        assert b"private" not in done.stdout
        self.assert_untouched()

    def assert_untouched(self):
        assert [(path.name, path.read_text(), path.stat().st_mode & 0o777) for path in self.kept.iterdir()] == [
            ("file", "private", 0o600)
        ]


@pytest.fixture
def place(tmp_path):
    return Place(tmp_path)


@pytest.mark.parametrize("operation", OPERATIONS)
def test_a_link_in_the_middle_of_a_path_is_refused(place, operation):
    """Also if a link of root leads to it."""
    (place.home / "tenant.link").symlink_to("../kept")
    (place.top / "ours").symlink_to("tenant/tenant.link")
    for folder in (place.home / "tenant.link", place.top / "ours"):
        place.assert_refused(place.run(OPERATIONS[operation](f"{folder}/file")))


@pytest.mark.parametrize("operation", ["read", "write", "attributes"])
def test_a_link_at_the_end_of_a_path_is_refused(place, operation):
    """The error names the link and its target."""
    link = place.home / "tenant.link"
    link.symlink_to(place.kept / "file")
    done = place.run(OPERATIONS[operation](str(link)))
    place.assert_refused(done)
    assert f"{link} is a link that the user" in done.stderr.decode()


def test_the_commands_for_many_files_refuse_a_link(place):
    """Also if the file behind it has the desired content."""
    (place.home / "tenant.link").symlink_to(place.kept)
    (place.home / "tenant.file").symlink_to(place.kept / "file")
    for path in ("tenant.link/file", "tenant.file"):
        place.assert_refused(place.run(file_commands.compare_command({f"{place.home}/{path}": b"private"}, 100, "mark")))
    [create] = create_entries(f"{place.home}/tenant.link", [NewEntry("file", "new", "644")], owner="", label="create")
    place.assert_refused(place.run(create))


def test_a_link_to_nothing_creates_no_file(place):
    """The user could choose any name, such as /etc/nologin."""
    (place.home / "tenant.link").symlink_to(place.kept / "new")
    place.assert_refused(place.run(OPERATIONS["write"](f"{place.home}/tenant.link")))


@pytest.mark.parametrize("mode", [0o775, 0o1757])
def test_a_link_in_a_shared_folder_is_refused(place, mode):
    """The folder is ours, as /tmp is, but others can write to it."""
    shared = place.top / "shared"
    shared.mkdir()
    shared.chmod(mode)
    (shared / "tenant.link").symlink_to(place.kept / "file")
    place.assert_refused(place.run(OPERATIONS["write"](f"{shared}/tenant.link")))


@pytest.mark.parametrize(
    ("link", "target"),
    [("tenant/ours", "kept/file"), ("kept/tenant.link", "kept/file"), ("tenant/tenant.link", "kept/tenant.file")],
    ids=["our link in the folder of a service", "a link that its owner cannot change", "a link to the user's own file"],
)
def test_harmless_links_are_followed(place, link, target):
    """Real hosts have all of these."""
    (place.top / target).write_text("old")
    (place.top / link).symlink_to(place.top / target)
    assert place.run(OPERATIONS["write"](f"{place.top}/{link}")).returncode == 0
    assert (place.top / target).read_text() == "new"


def test_any_link_can_be_removed(place):
    """Its state is read without its target."""
    link = place.home / "tenant.link"
    link.symlink_to(place.kept / "file")
    now = file_commands.parse_state(place.run(file_commands.read_command(str(link), any_link=True)).stdout)
    assert (now.kind, now.content) == (LINK, None)
    assert place.run(file_commands.remove_command(str(link), now)).returncode == 0
    assert (link.is_symlink(), (place.kept / "file").exists()) == (False, True)


@pytest.mark.parametrize("operation", OPERATIONS)
def test_a_folder_that_becomes_a_link_after_the_check_is_refused(place, operation):
    """The last link of the path is resolved, and then a folder above it is exchanged."""
    folder = place.home / "folder"
    folder.mkdir()
    (folder / "file").write_text("old")
    (folder / "tenant.link").symlink_to(".")
    exchange = f"[ -L {folder} ] || {{ mv {folder} {folder}.old; ln -s {place.kept} {folder}; }}"
    place.replace("stat", f'if [ "$2" = "%u %a" ]; then {exchange}; echo 0 755; exit; fi\n{STAT}')
    place.assert_refused(place.run(OPERATIONS[operation](f"{folder}/tenant.link/file")))


def test_a_temporary_file_that_becomes_a_link_is_refused(place):
    """The owner of the folder can replace it."""
    place.replace("mktemp", f'name=$(REAL "$@"); ln -sf {place.kept}/file "$name"; echo "$name"')
    place.assert_refused(place.run(OPERATIONS["write"](f"{place.home}/file")))


def test_a_new_folder_that_becomes_a_link_is_refused(place):
    """Otherwise its target would get the mode and the owner."""
    place.replace("mkdir", f'ln -s {place.kept} "$2"')
    place.assert_refused(place.run(file_commands.directory_command(f"{place.home}/tenant.d", mode="0777", owner="")))
    assert place.kept.stat().st_mode & 0o777 == 0o755


@pytest.mark.parametrize("program", ["chmod", "sync", "mv"])
@pytest.mark.parametrize("name", ["a", "b", "b/.nornir-stack.*"])
def test_an_open_folder_or_stage_cannot_be_exchanged(place, program, name):
    """The programs for all folders of a command reach what was opened, whatever is at its path by then."""
    for folder in ("a", "b"):
        (place.home / folder).mkdir()
    exchange = f'for at in {place.home}/{name}; do /bin/mv "$at" "$at.old"; ln -s {place.kept} "$at"; done'
    place.replace(program, f'[ -e {place.top}/done ] || {{ : >{place.top}/done; {exchange}; }}\nexec REAL "$@"')
    entries = [NewEntry("file", f"{folder}/file", "666", b"new") for folder in ("a", "b")]
    [create] = create_entries(str(place.home), entries, owner="", label="create")
    place.run(create)
    place.assert_untouched()
    assert [path.read_text() for path in place.home.rglob("file")] == ["new", "new"]


def test_a_new_stage_that_becomes_a_link_is_refused(place):
    """That happens after the test for a link, which gives only the better message."""
    place.replace("mkdir", f'ln -s {place.kept} "$4"')
    [create] = create_entries(str(place.home), [NewEntry("file", "new", "644")], owner="", label="create")
    script = create.argv[2].replace('|| refuse "$stage_path is a link. Remove it."', "|| :")
    assert script != create.argv[2]
    place.assert_refused(place.run(replace(create, argv=("sh", "-c", script, *create.argv[3:]))))


def test_files_of_the_own_process_can_be_read(place):
    """/proc/mounts leads to /proc/self, which is another folder for each process."""
    assert b" /proc proc " in file_commands.parse_state(place.run(file_commands.read_command("/proc/mounts")).stdout).content
