"""Migration of a running VM on shared storage."""

from nornir.core.inventory import Host

from nornir_stack.tasks.vm.migration.live import SharedFiles, file_problems, migration_uri


def test_both_hypervisors_must_have_the_same_files() -> None:
    """A written disk has the same inode and is locked. Files that are only read also have the same mtime."""
    files = SharedFiles("", {"/pool/vm1-root.qcow2": "11 1.5"}, {"/i/d.qcow2": "12 1.0", "/i/my k": "13 1.0"})
    same = ["held 11 9.9 /pool/vm1-root.qcow2", "free 12 1.0 /i/d.qcow2", "free 13 1.0 /i/my k"]
    assert file_problems(files, same) == []
    other = ["free 11 1.5 /pool/vm1-root.qcow2", "free 12 1.1 /i/d.qcow2", "free absent absent /i/my k"]
    assert file_problems(files, other) == [
        "/pool/vm1-root.qcow2 is not locked by the running VM there",
        "/i/d.qcow2 is a different file there",
        "/i/my k does not exist there",
    ]
    assert file_problems(files, ["held 14 1.5 /pool/vm1-root.qcow2"]) == ["/pool/vm1-root.qcow2 is a different file there"]


def test_memory_goes_to_the_declared_address() -> None:
    """Without an address, libvirt uses the hostname."""
    assert [migration_uri(Host("hv2", hostname=name)) for name in ("10.0.0.2", "fd00::2", "hv2.lab", None)] == [
        "tcp:10.0.0.2",
        "tcp:[fd00::2]",
        "tcp:hv2.lab",
        "",
    ]
