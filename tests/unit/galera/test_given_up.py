"""A member that a recovery gave up stays out until its old data is set aside."""

import json

import pytest

from nornir_stack.tasks.galera.add_member import replace_member
from nornir_stack.tasks.galera.deploy import deploy
from nornir_stack.tasks.galera.member.exclusions import RECORD, UNIT
from nornir_stack.tasks.galera.recover import recover
from nornir_stack.tasks.galera.rolling_restart import rolling_restart
from nornir_stack.tasks.galera.setup import view_check
from tests.unit.galera.model_server import GIB
from tests.unit.script_shell import Shell

DB3 = {"10.0.0.3"}
FULL_COPY = ["db3: archive", "db3: start by SST"]


def give_up_db3(galera, returns_as="down A 8", lines=("down A 7", "down A 9 last"), **options):
    """Return a cluster that was recovered without db3, which now answers again."""
    cluster = galera(*lines, "gone", **options)
    cluster.succeed(recover(lost=["db3"]))
    if returns_as:
        cluster["db3"].begin(returns_as)
    cluster.actions.clear()
    return cluster


def excluded(cluster, *names):
    return [cluster.systems[name].excluded for name in names]


@pytest.mark.parametrize(
    ("lines", "step"), [(("down A 7", "down A 9 last"), "db2: bootstrap"), (("outside A 8", "outside A 9"), "db2: promote")]
)
def test_the_port_closes_before_the_first_new_commit(galera, lines, step):
    """Arbitrators close it too, because they relay messages. A unit closes it again after a reboot."""
    cluster = give_up_db3(galera, "", lines, arbitrators=1)
    for name in ("db1", "db2", "arb1"):
        cluster.assert_order(f"{name}: enable {UNIT}", f"{name}: add rule for 10.0.0.3", step)
    assert cluster.backends["db3"].state == "drain"
    changes = len(cluster.site.changes)
    cluster.succeed(recover(lost=["db3"]))
    assert cluster.site.changes[changes:] == []


def test_a_refused_bootstrap_gives_up_nothing(galera):
    """The server of db3 comes up after the plan was made."""
    cluster = galera("down A 7", "down A 9 last", "gone")
    cluster.when("db1: save state", lambda: cluster["db3"].run_as("unlisted"))
    assert "db3 is alive" in cluster.fail(recover(lost=["db3"]))
    assert excluded(cluster, "db1", "db2") == [set(), set()]


@pytest.mark.parametrize(
    ("lines", "expected"),
    [
        (("down A 7", "down A 9 last", "down A 9"), set()),
        (("down A 7", "down A 9 last", "down A 10"), DB3),
        (("down A 7", "down A 9 last", "down B 2"), DB3),
        (("down A 7", "down A 9 last", "crashed A 2"), DB3),
        (("synced A 9", "synced A 9", "gone"), set()),
        (("synced A 9", "down A 7", "gone"), set()),
    ],
)
def test_only_a_member_that_may_have_other_commits_is_given_up(galera, lines, expected):
    """While the cluster runs, a lost member only falls behind."""
    cluster = galera(*lines)
    cluster.succeed(recover(lost=["db3"]))
    assert excluded(cluster, "db1", "db3") == [expected, set()]
    assert (RECORD in cluster.site["db1"].files) is bool(expected)


def test_an_older_member_that_waits_for_its_upgrade_is_not_given_up(galera):
    """Its position shows that it has no other commits."""
    cluster = galera("down A 7", "down A 9 last", "crashed A 8")
    cluster["db1"].version = cluster["db2"].version = "11.8.3"
    cluster.succeed(recover(lost=["db3"]))
    assert (cluster.actions[0], excluded(cluster, "db1")) == ("db3: wsrep-recover", [set()])


def test_the_end_of_a_split_gives_up_lost_members(galera):
    """They may have been on the other side."""
    cluster = galera("synced A 9", "split A 12", "gone")
    cluster.succeed(recover(lost=["db3"], keep_data_of="db1"))
    cluster.assert_order("db1: add rule for 10.0.0.3", "db2: stop")


@pytest.mark.parametrize("command", [recover, deploy, lambda: replace_member(member="db3", backup_first=False)])
def test_each_command_that_starts_it_gives_it_a_full_copy(galera, command):
    """Its seqno is behind that of the cluster, so Galera would send only the later commits."""
    cluster = give_up_db3(galera, tls=False)
    cluster.succeed(command())
    assert cluster.actions == FULL_COPY
    cluster.assert_order("db3: archive", f"db1: remove {UNIT}", "db1: delete rule for 10.0.0.3", "db3: start by SST")
    assert excluded(cluster, "db1", "db2", "db3") == [set()] * 3
    assert cluster.backends["db3"].state == "ready"
    changes = len(cluster.site.changes)
    report = cluster.succeed(recover())
    assert cluster.site.changes[changes:] == []
    assert [stage.name for stage in report.stages if "load balancers" in stage.name] == []


def test_a_load_balancer_that_does_not_know_it_stays_unchanged(galera):
    cluster = galera("down A 7", "down A 9 last", "gone")
    del cluster.backends["db3"]
    cluster.succeed(recover(lost=["db3"]))


@pytest.mark.parametrize(
    ("state", "options", "expected"),
    [
        ("down A 500 last", {}, FULL_COPY),
        ("seeking A 8", {}, ["db3: kill", *FULL_COPY]),
        ("outside A 8", {}, ["db3: stop while drained", *FULL_COPY]),
        ("synced A 9", {}, ["db3: stop while drained", *FULL_COPY]),
        ("split A 20", {"keep_data_of": "db1"}, ["db3: stop while drained", *FULL_COPY]),
        ("down B 8", {"keep_data_of": "db1"}, FULL_COPY),
        ("down A 8", {"backup_first": False}, ["db3: empty /var/lib/mysql/mysql_data", "db3: start by SST"]),
    ],
)
def test_states_in_which_it_returns(galera, state, options, expected):
    cluster = give_up_db3(galera, state)
    cluster.succeed(recover(**options))
    assert cluster.actions == expected


def test_a_reinstalled_host_only_joins(galera):
    cluster = give_up_db3(galera, "empty", tls=False)
    cluster.succeed(deploy())
    assert cluster.actions == ["db3: start by SST"]


def test_it_is_not_bootstrapped_for_its_higher_seqno(galera):
    """The commits since the recovery would be lost."""
    cluster = give_up_db3(galera, "down A 500 last")
    cluster["db1"].seqno = 10
    cluster["db1"].crash()
    cluster["db2"].stop()
    cluster.succeed(recover())
    assert cluster.actions[:3] == ["db1: wsrep-recover", "db3: archive", "db1: bootstrap"]


def test_its_data_counts_if_the_cluster_never_went_on(galera):
    """The bootstrap without it has failed, so its later commits are not in conflict with any others."""
    cluster = galera("down A 7", "down A 9 last", "gone")
    cluster["db2"].can_start = False
    cluster.fail(recover(lost=["db3"]))
    cluster["db2"].can_start = True
    cluster["db3"].begin("down A 12")
    cluster.succeed(recover())
    assert cluster.actions[:3] == ["db3: bootstrap", "db2: start", "db1: start"]


def test_the_operator_can_choose_its_data(galera):
    """Then the others get a full copy, or are given up if they are lost."""
    cluster = give_up_db3(galera, "down A 8 last")
    cluster["db1"].stop()
    cluster["db2"].stop()
    cluster.site["db2"].reachable = False
    cluster.succeed(recover(keep_data_of="db3", lost=["db2"]))
    assert cluster.actions[:3] == ["db1: archive", "db3: bootstrap", "db1: start by SST"]
    assert excluded(cluster, "db1", "db3") == [{"10.0.0.2"}] * 2


@pytest.mark.parametrize("state", ["split A 20", "down B 8"])
def test_data_that_may_be_newer_needs_a_choice(galera, state):
    """The member serves clients as a second cluster, or its data is from another cluster."""
    assert "keep_data_of=HOST" in give_up_db3(galera, state).refuse(recover())


def test_the_only_data_is_not_set_aside(galera):
    """The others have lost their disks since."""
    cluster = give_up_db3(galera)
    for name in ("db1", "db2"):
        cluster[name].stop()
        cluster[name]._lose_data()
    assert "keep_data_of=HOST" in cluster.refuse(recover())
    assert "db1 has no data" in cluster.refuse(recover(keep_data_of="db1"))


def test_no_readmission_without_all_members_or_without_room(galera):
    cluster = give_up_db3(galera)
    cluster.site["db2"].reachable = False
    assert "No answer from db2" in cluster.refuse(recover())
    cluster.site["db2"].reachable = True
    cluster["db3"].free_bytes = GIB // 2
    assert "the old data are archived" in cluster.refuse(recover())


def test_no_archive_below_a_server_that_still_runs(galera):
    """The exclusion stays."""
    cluster = give_up_db3(galera, "outside A 8")
    cluster.when("db3: stop while drained", lambda: cluster["db3"].run_as("outside"))
    assert "still runs outside of mariadb.service" in cluster.fail(recover())
    assert excluded(cluster, "db1") == [DB3]


def test_an_outdated_record_does_not_exclude_it_again(galera):
    """db1 was off while db3 returned."""
    cluster = give_up_db3(galera)
    cluster["db1"].stop()
    cluster.site["db1"].reachable = False
    cluster.succeed(recover(lost=["db1"]))
    cluster.site["db1"].reachable = True
    cluster.actions.clear()
    cluster.succeed(recover())
    assert cluster.actions == ["db1: start"]
    assert excluded(cluster, "db1") == [set()]


def test_a_new_name_does_not_hide_it(galera):
    cluster = give_up_db3(galera)
    for name in ("db1", "db2"):
        files = cluster.site[name].files
        files[RECORD] = files[RECORD].replace("db3", "former")
    cluster.succeed(recover())
    assert cluster.actions == FULL_COPY


def test_a_restart_does_not_start_it(galera):
    """It looks like a member that an interrupted restart left drained and down."""
    assert "restarted without db3" in give_up_db3(galera).refuse(rolling_restart())


def test_an_arbitrator_that_is_off_is_a_warning(galera):
    cluster = galera("down A 7", "down A 9 last", "gone", arbitrators=1)
    cluster.site["arb1"].reachable = False
    assert cluster.site.run(recover(lost=["db3"])).exit_code == 3
    cluster.site["arb1"].reachable = True
    cluster.succeed(recover(lost=["db3"]))
    assert excluded(cluster, "arb1") == [DB3]


@pytest.mark.parametrize(("text", "reason"), [(json.dumps({"format": 2}), "has format 2"), ("{", "is damaged")])
def test_an_unreadable_record_is_not_an_empty_one(galera, text, reason):
    cluster = give_up_db3(galera)
    cluster.site["db1"].files[RECORD] = text
    assert reason in cluster.refuse(recover())


@pytest.mark.parametrize(
    ("declared", "in_view", "is_kept"),
    [(1, 1, True), (2, 1, False), (3, 1, False), (3, 2, True), (4, 2, False), (5, 3, True)],
)
def test_only_a_majority_restores_its_view(tmp_path, declared, in_view, is_kept):
    """A member that was alone must not become Primary at boot."""
    shell = Shell(tmp_path)
    addresses = ",".join(f"10.0.0.{number}" for number in range(declared))
    shell.write(
        {
            "my.cnf": f"wsrep_cluster_address          = gcomm://{addresses}\n",
            "data/gvwstate.dat": "my_uuid: 1\n" + "member: 1 0\n" * in_view,
            "data/grastate.dat": "seqno:   7\n",
        }
    )
    assert shell.run(view_check._CHECK, "/my.cnf", "/data").returncode == 0
    files = shell.read("data")
    assert ("gvwstate.dat" in files, files["grastate.dat"].split()[1]) == (is_kept, "7" if is_kept else "-1")
