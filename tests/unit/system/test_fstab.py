import json
import subprocess

import pytest
from hypothesis import given
from hypothesis import strategies as st

from nornir_stack.tasks.system.disks.fstab import Entry, parse_fstab, parse_line, with_mount, with_swap

DATA = Entry("UUID=F", "/srv/db", "ext4", "defaults,nofail", check="2")
LINE = "UUID=F /srv/db ext4 defaults,nofail 0 2"


@pytest.mark.parametrize(
    ("before", "after"),
    [
        ([], [LINE]),
        (["# a comment", "", "/dev/vda1 / ext4 defaults 0 1"], ["# a comment", "", "/dev/vda1 / ext4 defaults 0 1", LINE]),
        (["/dev/vdb5 /srv/db ext4 defaults 0 2", "proc /proc proc"], [LINE, "proc /proc proc"]),
        (["UUID=F  /srv/db  ext4  noatime 0 2"], ["UUID=F  /srv/db  ext4  noatime 0 2"]),
        (["UUID=F /srv/db ext4 noauto 0 2"], [LINE]),
        (["/dev/vdb5 /srv/db ext4 nosuid,commit=9,defaults 0 2"], [LINE.replace("nofail", "nofail,nosuid,commit=9")]),
        (["/dev/vdb5 /srv/db xfs noexec,inode64 0 0"], [LINE.replace("nofail", "nofail,noexec")]),
        (["UUID=F /srv/db/ ext4 noatime 0 2"], ["UUID=F /srv/db/ ext4 noatime 0 2"]),
        (["/dev/vdb5 /srv/db/ ext4 defaults 0 2", "UUID=R / ext4"], [LINE, "UUID=R / ext4"]),
        (["UUID=F /srv/db ext4", LINE], ["UUID=F /srv/db ext4"]),
        (["#/dev/vdb5 /srv/db ext4 defaults 0 2"], ["#/dev/vdb5 /srv/db ext4 defaults 0 2", LINE]),
    ],
)
def test_with_mount(before: list[str], after: list[str]) -> None:
    """A mount point has one entry, with or without a slash. Options for the same source stay, and all other lines."""
    assert after == with_mount(before, DATA)
    assert after == with_mount(after, DATA)


def test_the_network_option() -> None:
    """`_netdev` is added to the options of an entry."""
    wanted = Entry("UUID=F", "/srv/db", "ext4", "defaults,nofail,_netdev", check="2")
    said = [wanted.line, "UUID=F /srv/db ext4 noatime,_netdev 0 2"]
    assert [with_mount([line], wanted) for line in (LINE, "UUID=F /srv/db ext4 noatime 0 2")] == [[line] for line in said]
    assert [with_mount([line], wanted) for line in said] == [[line] for line in said]


@pytest.mark.parametrize(
    ("before", "after"),
    [
        ([], ["/swapfile none swap defaults 0 0"]),
        (["/swapfile swap swap pri=5 0 0"], ["/swapfile swap swap pri=5 0 0"]),
        (["/swapfile none swap defaults 0 0"] * 2, ["/swapfile none swap defaults 0 0"]),
        (["/swapfile none swap noauto 0 0"], ["/swapfile none swap defaults 0 0"]),
        (["/dev/vdc none swap sw 0 0"], ["/dev/vdc none swap sw 0 0", "/swapfile none swap defaults 0 0"]),
    ],
)
def test_with_swap(before: list[str], after: list[str]) -> None:
    """A swap file has one entry. Other swap stays."""
    assert after == with_swap(before, "/swapfile")
    assert after == with_swap(after, "/swapfile")


def test_swap_of_others_stays() -> None:
    """An fstab of Ubuntu's installer, with several entries whose mount point is `none`."""
    lines = [
        "# swap was on /dev/sda2 during installation",
        "UUID=11111111-2222-3333-4444-555555555555 none            swap    sw              0       0",
        "/swap.img\tnone\tswap\tsw\t0\t0",
        "#/swapfile none swap sw 0 0",
        "/dev/zram0 none swap defaults,pri=100 0 0",
        "//nas/share /mnt/my\\040share cifs credentials=/root/c,_netdev 0 0",
        "tmpfs /tmp tmpfs size=2G",
    ]
    assert with_swap(lines, "/swapfile") == [*lines, "/swapfile none swap defaults 0 0"]
    assert with_swap(lines, "/swap.img") == lines


def test_white_space() -> None:
    """White space is escaped, fstab(5)."""
    entry = Entry("LABEL=a b", "/srv/a b", "ext4")
    assert entry.line == r"LABEL=a\040b /srv/a\040b ext4 defaults 0 0"
    assert entry == parse_line(entry.line)
    assert parse_fstab(["# none", entry.line, "x y"]) == [entry]


def test_the_root_directory() -> None:
    """Only this mount point ends with a slash."""
    assert [entry.mount for entry in parse_fstab(["UUID=R / ext4", "UUID=F /srv/db/ ext4"])] == ["/", "/srv/db"]


words = st.text(st.characters(exclude_categories=("Cs", "Cc")) | st.sampled_from("\t\n"), min_size=1)


@given(st.lists(st.tuples(words, words), min_size=1))
def test_findmnt_reads_what_was_written(tmp_path_factory: pytest.TempPathFactory, pairs: list[tuple[str, str]]) -> None:
    """Any characters of a source or a mount point come back as util-linux reads them."""
    entries = [Entry(f"/srv/{source}", f"/mnt/{mount}", "ext4") for source, mount in pairs]
    path = tmp_path_factory.getbasetemp() / "fstab"
    path.write_text("".join(f"{entry.line}\n" for entry in entries))
    argv = ["findmnt", "--tab-file", str(path), "--list", "--json", "--output", "SOURCE,TARGET"]
    found = json.loads(subprocess.run(argv, check=True, capture_output=True, text=True).stdout)["filesystems"]
    assert [(one["source"], one["target"]) for one in found] == [(entry.source, entry.mount) for entry in entries]
