"""The file tasks run on this machine, with a real shell and real programs."""

import pytest

from nornir_stack import Chain, ConnectionLostError, Node, Stage, all_hosts, bind
from nornir_stack.connections.shell.connection import ShellConnection
from tests.unit.scripted import reasons


class Host:
    """`source` is a folder of this machine, and `root` one of the host. `sent` has the commands of the last run."""

    def __init__(self, nr, folder):
        self.nr, self.source, self.root = nr, folder / "source", folder / "host"
        self.source.mkdir()
        self.root.mkdir()
        self.sent, self.events = [], []
        self.before_command = lambda _: None

    def run(self, task, *, dry_run=False, **arguments):
        bind(task, **arguments)  # refuses the names that Nornir reserves
        self.sent.clear()
        self.value = self.changes = None

        def call(nornir_task):
            node = Node(nornir_task)
            self.value = task(nornir_task, **arguments).value
            self.changes = node.gate.changes
            return node.result()

        chain = Chain("test", Stage("it", [bind(call)], all_hosts))
        return chain.run(self.nr, dry_run=dry_run, listeners=[self.events.append])

    def change(self, task, **arguments):
        """Assert that a dry run only announces the changes of the real run, and that a second run has none. Return the value."""
        before = self.snapshot()
        dry = self.run(task, dry_run=True, **arguments)
        announced = self.changes
        assert announced, reasons(dry)
        assert self.snapshot() == before
        real = self.run(task, **arguments)
        assert real.ok, reasons(real)
        assert self.changes == announced
        value, self.diff = self.value, "".join(change.diff for change in announced)
        again = self.run(task, **arguments)
        assert again.ok, reasons(again)
        assert self.changes == ()
        assert not list(self.root.rglob("*.part"))
        return value

    def refusal(self, task, **arguments):
        """Assert that a task fails and leaves the host as it was. Return the reason."""
        before = self.snapshot()
        report = self.run(task, **arguments)
        assert not report.ok
        assert self.snapshot() == before
        return reasons(report)

    def lose_connection_at(self, label, number):
        """Fail instead of sending this one of the commands with a label."""

        def lose(command):
            if label in command.line and len(self.commands(label)) == number:
                self.before_command = lambda _: None
                raise ConnectionLostError("lost")

        self.before_command = lose

    def commands(self, label):
        return [command for command in self.sent if label in command.line]

    def snapshot(self):
        return {name: (content, (self.root / name).lstat().st_mode) for name, content in read_tree(self.root).items()}


def read_tree(top):
    """Return the text of each file, `-> TARGET` for a link, and None for a folder."""
    found = {}
    for path in top.rglob("*"):
        if path.is_symlink():
            content = f"-> {path.readlink()}"
        else:
            content = path.read_text("latin-1") if path.is_file() else None
        found[str(path.relative_to(top))] = content
    return found


def make_tree(top, entries):
    for name, content in entries.items():
        path = top / name
        path.parent.mkdir(parents=True, exist_ok=True)
        if content is None:
            path.mkdir(exist_ok=True)
        elif content.startswith("-> "):
            path.symlink_to(content[3:])
        else:
            path.write_text(content)


def mode_of(path):
    return path.stat().st_mode & 0o7777


@pytest.fixture
def host(nr, tmp_path, monkeypatch):
    host = Host(nr, tmp_path)
    run = ShellConnection.run

    def noted(shell, command, **options):
        host.sent.append(command)
        host.before_command(command)
        return run(shell, command, **options)

    monkeypatch.setattr(ShellConnection, "run", noted)
    return host
