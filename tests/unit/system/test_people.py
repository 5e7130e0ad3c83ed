"""Users, groups, keys and rules of sudo: what the tasks refuse, and what a dry run knows."""

import pytest

from nornir_stack import Chain, Node, Secret, Stage, all_hosts, bind
from nornir_stack.tasks import system
from nornir_stack.tasks.system.people.read_accounts import FORMER_USERS
from tests.unit.fleets import fleet
from tests.unit.scripted import reasons
from tests.unit.system.test_files_guards import KEYS_FILE, NEW_KEY, OLD_KEY, USER, answer_logins, list_verdicts

ACCOUNTS = """\
local-user root:0:0:root:/root:/bin/bash
local-user ops:1000:1000::/home/ops:/bin/sh
local-user kim:1001:1001::/home/kim:/bin/sh
local-user guest:1002:1001::/home/kim/guest:/bin/sh
local-user +:::::
local-group root:0:
local-group sudo:27:ops
local-group adm:4:kim
local-group ops:1000:
local-group kim:1001:
known-user far:*:5000:5000::/home/far:/bin/sh
known-group far:*:5000:
login ops
homes /home
"""
HASH = Secret(literal="$6$salt$hash-of-the-test")


@pytest.fixture
def site(scripted):
    site = scripted(fleet({"app": ["db1"]}))
    answer_logins(site)
    site["db1"].answer("read the users and groups", ACCOUNTS)
    site["db1"].answer("check the rules of sudo")
    return site


@pytest.mark.parametrize(
    ("task", "arguments", "facts", "reason"),
    [
        (system.user, {"user": "-r"}, "", "is not a name"),
        (system.user, {"user": "lee", "groups": ["a,b"]}, "", "is not a name"),
        (system.user, {"user": "lee", "uid": -1}, "", "is not a number"),
        (system.user, {"user": "lee", "home": "lee"}, "", "absolute path"),
        (system.user, {"user": "lee", "comment": "a:b"}, "", "without a colon"),
        (system.user, {"user": "lee", "keys": ["ssh-rsa"]}, "", "not a public key"),
        (system.user, {"user": "lee", "keys": ["# no key\n"]}, "", "not a public key"),
        (system.user, {"user": "lee", "keys": [f"{NEW_KEY}\nssh-rsa"]}, "", "not a public key"),
        (system.user, {"user": "lee", "keys": [NEW_KEY], "system": True}, "", "has no home"),
        (system.user, {"user": "lee", "password_hash": Secret(literal="plain-password")}, "", "not the password itself"),
        (system.user, {"user": "lee", "remove_home": True}, "", "only valid with present=no"),
        (system.user, {"user": "lee", "groups": ["sudp"]}, "", "Did you mean 'sudo'"),
        (system.user, {"user": "lee", "shell": "/bin/zsh"}, "no-shell", "shell /bin/zsh does not exist"),
        (system.user, {"user": "lee", "uid": 5000}, "", "far has the number"),
        (system.user, {"user": "lee"}, "home 0 regular file", "is not a directory"),
        (system.user, {"user": "lee"}, "home 1005 directory", "set uid=1005"),
        (system.user, {"user": "lee"}, "home 0 directory\nformer lee:1005:1005", "set uid=1005"),
        (system.user, {"user": "kim", "uid": 7}, "", "its files would keep"),
        (system.user, {"user": "kim", "home": "/srv/kim"}, "", "are in /home/kim"),
        (system.user, {"user": "far", "locked": True}, "", "Change it there"),
        (system.user, {"user": "ops", "locked": True}, "", "logs in as ops"),
        (system.user, {"user": "ops", "exclusive": True}, "", "logs in as ops"),
        (system.user, {"user": "ops", "present": False}, "", "logs in as ops"),
        (system.user, {"user": "root", "present": False}, "", "the system needs it"),
        (system.user, {"user": "far", "present": False}, "", "Remove it there"),
        (system.user, {"user": "kim", "present": False}, "has-processes", "still has processes"),
        (system.user, {"user": "kim", "present": False, "remove_home": True}, "home 0 directory", "does not belong"),
        (system.user, {"user": "kim", "present": False, "remove_home": True}, "home 1001 directory", "home of guest"),
        (system.group, {"group": "a b"}, "", "is not a name"),
        (system.group, {"group": "dev", "gid": -1}, "", "is not a number"),
        (system.group, {"group": "dev", "gid": 27}, "", "sudo has the number"),
        (system.group, {"group": "adm", "gid": 5}, "", "its files would keep"),
        (system.group, {"group": "far", "present": False}, "", "Remove it there"),
        (system.group, {"group": "kim", "present": False}, "", "primary group of kim and guest"),
        (system.group, {"group": "sudo", "present": False}, "", "logs in as ops"),
        (system.sudoers, {"label": "kim.lee", "rules": "x"}, "", "would not read"),
        (system.sudoers, {"label": "kim"}, "", "Set rules"),
        (system.sudoers, {"label": "kim", "rules": "x"}, "no-sudo", "not installed"),
        (system.sudoers, {"label": "kim", "rules": "x"}, "not-included", "@includedir"),
        (system.sudoers, {"label": "kim", "rules": "x"}, "invalid\nsays syntax error", "syntax error"),
        (system.sudoers, {"label": "kim", "rules": "x"}, "says /etc/sudoers.d/kim:1: A referenced but not defined", "rejects"),
        (system.authorized_keys, {"user": "ops", "keys": [NEW_KEY], "revoked": [NEW_KEY]}, "", "cannot be both"),
    ],
)
def test_refusals(site, task, arguments, facts, reason):
    """Each comes before the first change."""
    site["db1"].answer("read the users and groups", ACCOUNTS + facts)
    site["db1"].answer("check the rules of sudo", facts)
    assert reason in site.refusal(bind(task, **arguments))


@pytest.mark.parametrize(
    ("arguments", "changes"),
    [
        ({"user": "kim", "groups": ["adm"], "home": "/home/kim/", "uid": 1001}, []),
        ({"user": "kim", "groups": ["sudo"]}, ["usermod --groups=adm,sudo -- kim"]),
        ({"user": "kim", "exclusive": True}, ["usermod --groups= -- kim"]),
        ({"user": "kim", "locked": True}, ["usermod --expiredate=1970-01-02 -- kim"]),
        ({"user": "kim", "password_hash": HASH}, ["set the password of kim"]),
        ({"user": "kim", "present": False}, [f"write {FORMER_USERS}", "userdel -- kim"]),
        ({"user": "lee", "present": False}, []),
    ],
)
def test_only_what_differs_changes(site, arguments, changes):
    """The hash of a password is in no command line."""
    assert site.run(bind(system.user, **arguments)).ok
    assert site.changes == [f"db1: {change}" for change in changes]
    assert site["db1"].commands(HASH.reveal()) == []


@pytest.mark.parametrize(
    "step",
    [
        bind(system.user, user="ops", comment="Operators"),
        bind(system.user, user="ops", password_hash=HASH),
        bind(system.sudoers, label="ops", rules="ops ALL=ALL"),
        bind(system.sudoers, label="old", present=False),
        bind(system.authorized_keys, user="ops", revoked=[OLD_KEY]),
    ],
)
def test_changes_of_the_login_are_tried(site, step):
    """The host has a timer that undoes them."""
    site["db1"].files.update({"/etc/sudoers.d/old": "ops ALL=ALL\n", KEYS_FILE: f"{OLD_KEY}\n"})
    assert site.run(step).ok
    assert list_verdicts(site) == ["start", "confirm"]


def test_a_key_is_revoked_in_all_its_forms(site):
    """Other keys and comments stay. A copy in another file of sshd is an error, and a missing user is none."""
    revoke = bind(system.authorized_keys, user="ops", revoked=[OLD_KEY])
    site["db1"].files.update({KEYS_FILE: f"restrict {OLD_KEY} a\n# {OLD_KEY}\n{NEW_KEY}\n{OLD_KEY}\n", "/etc/keys": OLD_KEY})
    site["db1"].answer("read the SSH directory", f"{USER} /etc/keys")
    assert "also in /etc/keys" in site.refusal(revoke)
    site["db1"].answer("read the SSH directory", "")
    assert site.run(revoke).exit_code == 0
    site["db1"].answer("read the SSH directory", f"{USER}\nunsafe")
    assert site.run(revoke).ok
    assert site["db1"].files[KEYS_FILE] == f"# {OLD_KEY}\n{NEW_KEY}\n"


def install_docker(task):
    Node(task).change("install-docker")


def test_a_dry_run_knows_the_accounts_of_earlier_stages(site):
    """A missing group is an error, unless a change with an unknown outcome came before."""

    def dry_run(*steps):
        stages = [Stage(f"step {number}", [step], all_hosts) for number, step in enumerate(steps)]
        return site.run(Chain("people", *stages), dry_run=True)

    site["db1"].answer("read the SSH directory", "")
    join = bind(system.user, user="lee", groups=["docker"])
    report = dry_run(bind(system.group, group="docker"), join, join, bind(system.authorized_keys, user="lee", keys=[NEW_KEY]))
    assert [bool(stage.hosts[0].tasks[0].diff) for stage in report.stages] == [True, True, False, True]
    assert "+groups docker" in dry_run(install_docker, join).stages[1].hosts[0].tasks[0].diff
    assert "group docker does not exist" in reasons(dry_run(join))


def test_other_reads_do_not_trust_the_host_after_a_planned_change(site):
    """`id` would fail in the dry run, but not in the run."""

    def create_and_ask(task):
        system.user(task, user="lee")
        Node(task).read("id", "lee")

    assert site.run(create_and_ask, dry_run=True).exit_code == 3
    assert site["db1"].commands("id lee") == []


def test_rules_that_do_not_exist_need_no_login(site):
    """A second removal sends no timer."""
    assert site.run(bind(system.sudoers, label="old", present=False)).exit_code == 0
    assert list_verdicts(site) == []


def test_a_file_may_have_several_keys(site):
    """People have one for each of their machines."""
    text = f"# laptop\r\n{OLD_KEY} a\r\n\r\n{NEW_KEY}\r\n"
    assert site.run(bind(system.user, user="ops", keys=[text])).ok
    assert site["db1"].files[KEYS_FILE] == f"{OLD_KEY} a\n{NEW_KEY}\n"
    assert site.run(bind(system.authorized_keys, user="ops", revoked=[text])).ok
    assert site["db1"].files[KEYS_FILE] == ""


def test_a_new_user_takes_the_group_with_its_name(site):
    """useradd would fail to create it again. The comment is one word of the command."""
    with_user = ACCOUNTS + "local-user adm:1003:4::/home/adm:/bin/sh\n"
    site["db1"].answer("useradd --", lambda _: site["db1"].answer("read the users and groups", with_user))
    assert site.run(bind(system.user, user="adm", comment="O'Neil; $(id)")).ok
    (create,) = site["db1"].commands("useradd --")
    assert {"--gid=adm", "--no-user-group", "--comment=O'Neil; $(id)"} <= set(create.argv)


def test_a_leaver_is_recorded_and_its_home_is_closed(site):
    """Both come before the removal, so an interruption cannot skip them."""
    site["db1"].folders.add("/home/lee")
    site["db1"].answer("read the users and groups", f"{ACCOUNTS}local-user lee:1003:4::/home/lee:/bin/sh\nhome 1003 directory")
    assert site.run(bind(system.user, user="lee", present=False)).ok
    assert site["db1"].files[FORMER_USERS] == "lee:1003:1003\n"
    assert all(word in site.changes[1] for word in ("/home/lee", "0700", "root:root"))
    assert site.changes[2] == "db1: userdel -- lee"


@pytest.mark.parametrize(
    ("step", "option"),
    [
        (bind(system.user, user="new"), "--uid=1005"),
        (bind(system.user, user="new", system=True), "--uid=998"),
        (bind(system.group, group="new"), "--gid=1005"),
    ],
)
def test_the_numbers_of_leavers_are_not_used_again(site, step, option):
    """Their files still have them."""
    accounts = ACCOUNTS.replace("known-", "other-") + "former lee:1003:1004\nformer app:999:999\n"
    created = f"{accounts}local-user new:1:1::/:/bin/sh\nlocal-group new:1:\n"
    site["db1"].answer("read the users and groups", lambda _: created if site.changes else accounts)
    assert site.run(step).ok
    assert site["db1"].commands(option)


def test_a_deleted_home_is_in_the_summary(site):
    """Nothing brings it back."""
    report = site.run(bind(system.user, user="kim", present=False, remove_home=True))
    assert "Removed or replaced:\n  db1: remove the user kim, and delete /home/kim" in str(report)
