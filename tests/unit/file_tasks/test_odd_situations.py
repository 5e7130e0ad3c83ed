"""The file tasks with odd names, special bits, and entries of another kind than expected."""

import subprocess

import pytest

from nornir_stack import Node
from nornir_stack.tasks import system
from tests.unit.file_tasks.conftest import make_tree, mode_of, read_tree
from tests.unit.file_tasks.test_releases import commit, git

ODD = "-a b'c\"$(d)`e`\\*;é"


def directory(task, *, path, mode=""):
    node = Node(task)
    return node.result(node.make_directory(path, mode=mode))


def remove(task, *, path):
    node = Node(task)
    return node.result(node.remove_file(path))


def test_names_and_texts_are_not_interpreted(host):
    """No task hands them to a shell, to sed or to a pattern."""
    make_tree(host.source, {ODD: "uploaded\n"})
    folder = f"{host.root}/{ODD}"
    host.change(directory, path=folder)
    host.change(system.upload, source=f"{host.source}/{ODD}", path=f"{folder}/{ODD}")
    host.change(system.line, path=f"{folder}/{ODD}", text=f"^{ODD}$ &/\\1")
    host.change(system.block, path=f"{folder}/{ODD}", purpose=ODD, text="END\nEOF")
    host.change(system.link, path=f"{folder}/link{ODD}", target=ODD)
    assert host.run(system.fetch, path=f"{folder}/link{ODD}", to=f"{host.source}/to {ODD}").ok
    (copy,) = (path for path in host.source.rglob("link*") if path.is_file())
    marks = f"# BEGIN nornir-stack: {ODD}\nEND\nEOF\n# END nornir-stack: {ODD}\n"
    assert copy.read_text() == f"uploaded\n^{ODD}$ &/\\1\n{marks}"
    host.change(remove, path=f"{folder}/link{ODD}")
    host.change(remove, path=f"{folder}/{ODD}")
    assert read_tree(host.root) == {ODD: None}


@pytest.mark.parametrize(("before", "mode"), [(0o2755, "0755"), (0o6755, "750"), (0o1777, "0755"), (0o755, "2775")])
def test_a_folder_gets_exactly_its_mode(host, before, mode):
    """With up to four digits, chmod keeps the set-ID bits of a folder."""
    host.root.chmod(before)
    host.change(directory, path=str(host.root), mode=mode)
    assert mode_of(host.root) == int(mode, 8)


@pytest.mark.parametrize(("mode", "then"), [("0750", 0o750), ("", 0o2755)])
def test_a_new_folder_inherits_the_group_bit_only_without_a_mode(host, mode, then):
    """The kernel copies the bit from the folder above."""
    host.root.chmod(0o2775)
    host.change(directory, path=f"{host.root}/new", mode=mode)
    assert mode_of(host.root / "new") == then


def test_a_tree_converges_in_a_shared_folder(host):
    """Its new folders inherit the group bit."""
    host.root.chmod(0o2775)
    make_tree(host.source, {"a/b/file": "text"})
    host.change(system.tree, source=str(host.source), path=f"{host.root}/app")


def test_a_link_to_a_folder_counts_as_that_folder(host):
    """The link stays, also with deletion."""
    make_tree(host.root, {"real/old": "", "app": "-> real"})
    make_tree(host.source, {"new": "text"})
    assert host.run(directory, path=f"{host.root}/app").changed == ()
    host.change(system.tree, source=f"{host.source}/", path=f"{host.root}/app/", delete=True)
    assert read_tree(host.root) == {"app": "-> real", "real": None, "real/new": "text"}


def test_a_slash_at_the_end_makes_another_target(host):
    """The link gets the text that was given."""
    make_tree(host.root, {"real": None})
    for target in ("real/", "real"):
        host.change(system.link, path=f"{host.root}/link", target=target)


@pytest.mark.parametrize(
    ("task", "arguments"),
    [
        (system.upload, {"source": __file__}),
        (system.download, {"url": "http://localhost/file", "sha256": "0" * 64}),
        (system.template, {"text": "text"}),
        (system.line, {"text": "text"}),
        (system.block, {"purpose": "test", "text": "text"}),
        (remove, {}),
    ],
)
def test_a_folder_is_not_taken_for_a_file(host, task, arguments):
    """Nothing goes into it, and it is not moved away."""
    assert "directory" in host.refusal(task, path=str(host.root), **arguments)


def test_a_symbolic_mode_is_refused(host):
    """It does not name one state."""
    assert "u+x" in host.refusal(directory, path=f"{host.root}/new", mode="u+x")


def test_the_name_of_an_archive_does_not_choose_its_format(host):
    """A compressed single file is not an archive."""
    make_tree(host.source, {"file": "text"})
    subprocess.run(["tar", "-cJf", host.root / "APP.TGZ", "-C", host.source, "file"], check=True)
    subprocess.run(["gzip", host.source / "file"], check=True)
    host.change(system.unpack, archive=f"{host.root}/APP.TGZ", path=f"{host.root}/app/")
    assert (host.root / "app/file").read_text() == "text"
    assert "tar" in host.refusal(system.unpack, archive=f"{host.source}/file.gz", path=f"{host.root}/other")


def test_a_commit_may_have_capitals_but_must_be_complete(host):
    """A short one could be the name of a branch."""
    git(host.source, "init", "-b", "main")
    first = commit(host.source, "1")
    arguments = {"repository": str(host.source), "path": f"{host.root}/{ODD}"}
    assert "all its 40 digits" in host.refusal(system.checkout, **arguments, revision=first[:7])
    assert host.change(system.checkout, **arguments, revision=first.upper()).commit == first
