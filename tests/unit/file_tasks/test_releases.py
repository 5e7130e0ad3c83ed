"""Archives, links and checkouts, and the dry run of a task that uses several file tasks."""

import io
import subprocess
import tarfile
import zipfile

import pytest

from nornir_stack import DryRunUnknownError, Node
from nornir_stack.tasks import system
from tests.unit.file_tasks.conftest import make_tree, mode_of, read_tree
from tests.unit.scripted import reasons


def pack(path, entries, **attributes):
    if path.suffix == ".zip":
        with zipfile.ZipFile(path, "w") as archive:
            for name, text in entries.items():
                member = zipfile.ZipInfo(name)
                member.external_attr = 0o104777 << 16
                archive.writestr(member, text)
        return str(path)
    with tarfile.open(path, "w:gz") as archive:
        for name, text in entries.items():
            member = tarfile.TarInfo(name)
            member.size, member.mode, member.uid = len(text), 0o4777, 4242
            for attribute, value in attributes.items():
                setattr(member, attribute, value)
            archive.addfile(member, io.BytesIO(text.encode()))
    return str(path)


def content_of(folder):
    return {name: text for name, text in read_tree(folder).items() if not name.startswith((".nornir-stack.unpacked", ".git"))}


@pytest.mark.parametrize("name", ["app.tgz", "app.zip"])
def test_an_archive_becomes_a_folder(host, name):
    """Its files are neither setuid nor open to all, and later edits stay."""
    arguments = {"archive": pack(host.root / name, {"app-1/run": "1"}), "path": f"{host.root}/opt/1", "strip": True}
    host.change(system.unpack, **arguments)
    assert content_of(host.root / "opt/1") == {"run": "1"}
    assert mode_of(host.root / "opt/1/run") == 0o755
    assert (host.root / "opt/1/run").stat().st_uid != 4242
    (host.root / "opt/1/run").write_text("edited")
    assert not host.run(system.unpack, **arguments).changed


def test_an_archive_replaces_no_files(host):
    """An empty folder keeps its mode."""
    arguments = {"archive": pack(host.root / "app.tgz", {"run": "1"}), "path": f"{host.root}/app"}
    (host.root / "app").mkdir(mode=0o750)
    host.change(system.unpack, **arguments)
    assert mode_of(host.root / "app") == 0o750
    pack(host.root / "app.tgz", {"run": "2"})
    assert "not from this archive" in host.refusal(system.unpack, **arguments)


def test_a_wrong_archive_leaves_nothing(host):
    archive, path = host.root / "app.tgz", f"{host.root}/app"
    assert "system.upload" in host.refusal(system.unpack, archive=str(archive), path=path)
    assert "exactly one folder" in host.refusal(
        system.unpack, archive=pack(archive, {"a/x": "", "b/x": ""}), path=path, strip=True
    )
    link = pack(archive, {"a": ""}, type=tarfile.SYMTYPE, linkname=str(host.source))
    assert "exactly one folder" in host.refusal(system.unpack, archive=link, path=path, strip=True)
    assert "tar" in host.refusal(system.unpack, archive=pack(archive, {"../../out": "x"}), path=path)
    archive.write_bytes(archive.read_bytes()[:40])
    assert "tar" in host.refusal(system.unpack, archive=str(archive), path=path)


def test_a_link_is_switched_and_not_followed(host):
    make_tree(host.root, {"1": None, "2": None})
    for target in ("1", "2", "/no/such/file"):
        host.change(system.link, path=f"{host.root}/current", target=target)
        assert read_tree(host.root) == {"1": None, "2": None, "current": f"-> {target}"}
    assert "-a link to 2\n+a link to /no/such/file" in host.diff


@pytest.mark.parametrize("content", ["text", None])
def test_a_link_replaces_no_file(host, content):
    make_tree(host.root, {"current": content})
    assert "is not a link" in host.refusal(system.link, path=f"{host.root}/current", target="1")


def test_a_link_replaces_no_file_that_appears_meanwhile(host):
    host.before_command = lambda command: command.line.startswith("link") and make_tree(host.root, {"current": "text"})
    assert not host.run(system.link, path=f"{host.root}/current", target="1").ok
    assert read_tree(host.root) == {"current": "text"}


def git(folder, *words):
    command = ["git", "-C", str(folder), "-c", "user.name=N", "-c", "user.email=n@example.invalid", *words]
    return subprocess.run(command, check=True, capture_output=True, text=True).stdout.strip()


def commit(folder, text):
    (folder / "file").write_text(text)
    git(folder, "add", "file")
    git(folder, "commit", "-m", text)
    return git(folder, "rev-parse", "HEAD")


@pytest.fixture
def repository(host):
    git(host.source, "init", "-b", "main")
    return {"repository": str(host.source), "path": f"{host.root}/app"}


def test_a_checkout_follows_a_branch_a_tag_or_a_commit(host, repository):
    first = commit(host.source, "1")
    git(host.source, "tag", "-a", "v1", "-m", "v1")
    assert host.change(system.checkout, **repository) == system.Checkout(first, "", changed=True)
    second = commit(host.source, "2")
    for revision, wanted, text in (("main", second, "2"), ("v1", first, "1"), (second, second, "2")):
        assert host.change(system.checkout, **repository, revision=revision).commit == wanted
        assert content_of(host.root / "app") == {"file": text}


def test_a_checkout_loses_no_work(host, repository):
    commit(host.source, "1")
    host.change(system.checkout, **repository)
    commit(host.source, "2")
    (host.root / "app/file").write_text("edit")
    assert "has edited file" in host.refusal(system.checkout, **repository)
    theirs = commit(host.root / "app", "edit")
    host.change(system.checkout, **repository)
    assert "kept-" in git(host.root / "app", "branch", "--contains", theirs)


def test_wrong_checkouts(host, repository):
    commit(host.source, "1")
    for wrong, message in (
        ({"revision": "mian"}, "no branch or tag 'mian'"),
        ({"revision": "--help"}, "revision: expected"),
        ({"repository": "--upload-pack=x:y"}, "repository: expected"),
        ({"repository": "https://me:word@example.invalid/a"}, "would stay in .git/config"),
        ({"repository": f"{host.source}/missing"}, "does not appear to be a git repository"),
        ({"owner": "no-such-user"}, "lacks the user no-such-user"),
    ):
        assert message in host.refusal(system.checkout, **repository | wrong)
    make_tree(host.root, {"app/file": "theirs"})
    assert "is not a checkout" in host.refusal(system.checkout, **repository)
    assert "chown -R" in host.refusal(system.checkout, **repository, owner="4242")
    git(host.root / "app", "init")
    git(host.root / "app", "remote", "add", "origin", "/other")
    assert "is a checkout of /other" in host.refusal(system.checkout, **repository)


def test_a_dry_run_knows_the_files_of_earlier_tasks(host):
    """It announces exactly the changes of the real run, also behind a link that it has not made."""
    make_tree(host.source, {"tree/app.conf": "port 1\n"})
    archive = pack(host.source / "app.tgz", {"run": "1"})

    def deploy(task):
        node = Node(task)
        node.run_task(system.upload, source=archive, path=f"{host.root}/app.tgz")
        node.run_task(system.tree, source=f"{host.source}/tree", path=f"{host.root}/conf/1")
        node.run_task(system.link, path=f"{host.root}/current", target="conf/1")
        text = node.read_file(f"{host.root}/current/app.conf")
        node.run_task(system.line, path=f"{host.root}/current/extra.conf", text=text.strip())
        node.run_task(system.unpack, archive=f"{host.root}/app.tgz", path=f"{host.root}/1")
        node.run_task(system.link, path=f"{host.root}/run", target="1/run")
        return node.result()

    host.change(deploy)
    assert (host.root / "conf/1/extra.conf").read_text() == "port 1\n"


def test_no_file_task_ends_a_dry_run(host):
    """The command that the dry run leaves out could bring any file, user or program."""
    make_tree(host.source, {"file": "1"})
    top = host.root

    def deploy(task):
        node = Node(task)
        node.change("true")
        system.upload(task, source=f"{host.source}/file", path=f"{top}/a/file")
        system.tree(task, source=str(host.source), path=f"{top}/tree")
        system.download(task, url="http://example.invalid/a", path=f"{top}/loaded", sha256="0" * 64)
        system.unpack(task, archive=f"{top}/loaded", path=f"{top}/1")
        system.unpack(task, archive=f"{top}/unknown", path=f"{top}/2")
        system.line(task, path=f"{top}/loaded", text="a")
        system.block(task, path=f"{top}/1/conf", purpose="a", text="a")
        system.checkout(task, repository=f"{top}/later", path=f"{top}/code", owner="no-such-user")
        system.fetch(task, path=f"{top}/1/log", to=str(host.source))
        system.link(task, path=f"{top}/current", target="1")
        return node.result()

    report = host.run(deploy, dry_run=True)
    assert host.changes, reasons(report)
    assert len(host.changes) == 13
    assert read_tree(top) == {}


def test_a_dry_run_does_not_guess_what_it_has_not_written(host):
    make_tree(host.source, {"file": "1"})

    def deploy(task):
        node = Node(task)
        system.tree(task, source=str(host.source), path=f"{host.root}/app")
        system.download(task, url="http://example.invalid/a", path=f"{host.root}/loaded", sha256="0" * 64)
        node.read("echo", f"{host.root}/application")
        with pytest.raises(DryRunUnknownError):
            node.read("cat", f"{host.root}/app/file")
        with pytest.raises(DryRunUnknownError):
            node.read_file(f"{host.root}/loaded")
        return node.result("reached")

    host.run(deploy, dry_run=True)
    assert host.value == "reached"


@pytest.mark.parametrize("untracked", ["new/file", "new", "new/file/deep"])
def test_a_dry_run_finds_an_untracked_file_in_the_way(host, repository, untracked):
    """Other untracked files stay."""
    commit(host.source, "1")
    host.change(system.checkout, **repository)
    make_tree(host.source, {"new/file": "2"})
    git(host.source, "add", "new")
    commit(host.source, "2")
    make_tree(host.root / "app", {untracked: "theirs"})
    assert f"would overwrite {untracked} in" in host.refusal(system.checkout, **repository, dry_run=True)
    (host.root / "app" / untracked).rename(host.root / "app/other")
    host.change(system.checkout, **repository)
