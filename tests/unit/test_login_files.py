"""A change of keys, sudoers or the settings of sshd is tried by a new login, whichever file operation makes it."""

import hashlib

import pytest

from nornir_stack import Node, bind, checked_by_login
from nornir_stack.connections.shell.session import Account
from nornir_stack.execution.consent import Answer, Consent
from nornir_stack.execution.executor import execute
from nornir_stack.file_tasks.unpack import _name_of_mark
from nornir_stack.tasks import system
from tests.unit.execution.test_consent import chain_of
from tests.unit.fleets import fleet
from tests.unit.scripted import Reply, reasons
from tests.unit.system.test_files_guards import answer_logins, list_verdicts

SSHD = "/etc/ssh/sshd_config"
SUDOERS = "/etc/sudoers.d/ops"
KEYS = "/root/.ssh/authorized_keys"


@pytest.fixture
def site(scripted):
    site = scripted(fleet({"web": ["db1"]}))
    site["db1"].files.update(dict.fromkeys((SSHD, SUDOERS, KEYS), "old\n"))
    site["db1"].answer("reload sshd")
    return site


def use_node(task, *, call):
    call(Node(task))


def write(path, text="new\n"):
    return bind(use_node, call=lambda node: node.write_file(path, text))


@pytest.mark.parametrize(
    "step",
    [
        write(SSHD),
        write("/etc/ssh//sshd_config.d/new.conf"),
        write("/etc/sudoers"),
        bind(use_node, call=lambda node: node.write_files({SUDOERS: "new"})),
        bind(use_node, call=lambda node: node.remove_file(KEYS)),
        bind(system.line, path=SSHD, text="PermitRootLogin no"),
        bind(system.block, path=SUDOERS, purpose="ops", text="ops ALL=!ALL"),
        bind(system.template, path=KEYS, text="none"),
    ],
)
def test_a_change_that_locks_the_run_out_is_undone(site, step):
    """The timer starts before the change."""
    answer_logins(site, login=1)
    assert "so it was restored" in reasons(site.run(step))
    assert list_verdicts(site) == ["start", "undo"]
    labels = [command.line.split()[0] for command in site["db1"].sent]
    assert set(labels[: labels.index("start")]) == {"read"}


@pytest.mark.parametrize("step", [write(SSHD, "old\n"), write("/etc/ssh/ssh_config"), write("/home/kim/.ssh/authorized_keys")])
def test_other_writes_need_no_login(site, step):
    """They change nothing, another file, or give a user the first keys."""
    assert site.run(step).ok
    assert list_verdicts(site) == []


def test_sshd_reads_its_settings_before_the_login(site):
    """Otherwise the login would try the old ones. The timer reloads too."""
    answer_logins(site)
    assert site.run(write(SSHD)).ok
    labels = [command.line.split()[0] for command in site["db1"].sent]
    assert labels[labels.index("start") :] == ["start", "write", "note", "reload", "true", "confirm"]
    assert "reload-or-restart" in site["db1"].commands("start the timer")[0].stdin


def test_settings_that_sshd_rejects_are_undone(site):
    """They would end sshd at the next boot."""
    answer_logins(site)
    site["db1"].answer("reload sshd", Reply(exit_code=255, err="Bad configuration option: new"))
    assert "Bad configuration option" in reasons(site.run(write(SSHD)))
    assert list_verdicts(site) == ["start", "undo"]


def test_the_timer_does_not_run_while_the_operator_is_asked(site):
    """After a slow answer, nothing would undo the change."""
    answer_logins(site)
    timers = []

    def ask(*_):
        timers.append(list_verdicts(site))
        return Answer.YES

    def change_pam(node):
        with checked_by_login(node, "/etc/pam.d/sshd"):
            node.write_file("/etc/pam.d/sshd", "new\n")

    assert execute(chain_of(bind(use_node, call=change_pam)), site.nr, consent=Consent(ask)).ok
    assert (timers, list_verdicts(site)) == ([[]], ["start", "confirm"])


def test_the_summary_does_not_list_what_was_undone(site):
    """The file is there again."""
    answer_logins(site, login=1)
    text = str(site.run(bind(use_node, call=lambda node: node.remove_file(SUDOERS))))
    assert "Undid 1 change on db1." in text
    assert "Removed or replaced" not in text
    assert "Made" not in text


@pytest.mark.parametrize(("path", "verdicts"), [("/root", ["start", "undo"]), ("/root/.ssh", ["start", "undo"]), ("/etc", [])])
def test_the_mode_of_the_folders_of_the_keys_is_tried(site, path, verdicts):
    """sshd ignores keys that others could replace."""
    answer_logins(site, login=1)
    site.run(bind(use_node, call=lambda node: node.make_directory(path, mode="0777")))
    assert list_verdicts(site) == verdicts


@pytest.mark.parametrize(
    ("path", "change", "verdicts"),
    [
        ("/srv/app", {"mode": "0777"}, ["start", "undo"]),
        ("/srv/app/.ssh", {"owner": "app"}, ["start", "undo"]),
        ("/srv/app/.ssh", {"owner": "deploy"}, []),
        ("/root", {"mode": "0777"}, []),
    ],
)
def test_a_home_need_not_have_the_name_of_its_user(site, path, change, verdicts):
    site["db1"].account = Account("deploy", "/srv/app/")
    site["db1"].files["/srv/app/.ssh/authorized_keys"] = "old\n"
    answer_logins(site, login=1)
    site.run(bind(use_node, call=lambda node: node.make_directory(path, **change)))
    assert list_verdicts(site) == verdicts


def test_a_checkout_over_the_keys_is_tried(site):
    """The commit may have other keys."""
    answer_logins(site, login=1)
    site["db1"].answer("compare /root with", "origin /repository\nhead 1\n")
    site["db1"].answer("list the untracked", "\0")
    assert "restored" in reasons(site.run(bind(system.checkout, repository="/repository", path="/root", revision="2" * 40)))


def test_a_new_owner_of_an_unpacked_home_is_tried(site, monkeypatch):
    """The keys get that owner too."""
    monkeypatch.setattr("nornir_stack.node.file_access.run_together", lambda commands, run: map(run, commands))
    answer_logins(site, login=1)
    mark = _name_of_mark(hashlib.sha256(b"archive").hexdigest(), strip=False)
    site["db1"].files.update({"/home.tar": "archive", f"/root/{mark}": ""})
    assert "restored" in reasons(site.run(bind(system.unpack, archive="/home.tar", path="/root", owner="kim")))
