"""The logs of all members make one history, and a restore ends at the right point of it."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from nornir_stack import RefusedError
from nornir_stack.tasks.galera.backups.find_binlogs import LogSource
from nornir_stack.tasks.galera.backups.log_index import format_stamp, parse_track
from nornir_stack.tasks.galera.backups.merge_binlogs import merge_tracks
from nornir_stack.tasks.galera.backups.point_in_time import Target
from nornir_stack.tasks.galera.backups.replay_plan import end_with_commit, plan_replay
from nornir_stack.tasks.galera.restore_drill import split_entries

START, T = 10, 1795000000
LATEST = Target(is_latest=True)


def track(member, text, position=-1, end=500):
    """Return a track from words: `|` is the end of the backup, `12` a commit, `D` a schema change, `M` a write to MyISAM, `^` a start
    of the server, and `!` damage. `@5` after a transaction means five seconds after T.
    """
    lines = [f"future {format_stamp(T + 1000)}", f"log {member}/bin.000001"]
    number = 0
    for word in text.split():
        what, _, seconds = word.partition("@")
        stamp = format_stamp(T + int(seconds or -100))
        if what in "|^!":
            lines.append({"|": "start", "^": "startup", "!": "problem damage"}[what])
            continue
        number += 1
        lines.append(f"commits {number} 1 {what} {stamp}" if what.isdigit() else f"statement {number} {what == 'D':d} {stamp}")
    return parse_track("\n".join(lines), LogSource(member, end=T + end, position=position), member)


def plan(target, *tracks, goal=-1):
    return plan_replay(merge_tracks(tracks, START, START), target, uuid="U", goal=goal)


def words(replay):
    """Name each transaction by its member and its position, or `s` for a statement."""
    return " ".join(f"{entry.log[0]}{entry.seqno or 's'}" for entry in replay.entries)


@pytest.mark.parametrize(
    ("own", "other", "expected"),
    [
        ("9 | 11 D 13", "9 10 11 D 13", "a11 as a13"),
        ("| 11 14 15", "11 12 13 15", "a11 b12 b13 a14 a15"),  # each has left out its own commits
        ("| 11 13", "11 D 13", "a11 bs b13"),
        ("| 11", "11 12 D", "a11 b12 bs"),
        ("| 11 M 12", "11 M 12 M 13", "a11 as a12 b13"),  # the backup has only the local tables of its own member
        ("| 11 900 12 13", "11 12 13", "a11 as a12 a13"),  # wsrep_on = OFF
        ("| 11 12 2 13", "11 12 13", "a11 a12 as a13"),
        ("| 11 15", "11 15", "a11 a15"),  # conflicts
        ("| 11 !", "11 12", "a11 b12"),
    ],
)
def test_the_history_has_each_transaction_once(own, other, expected):
    replay = plan(LATEST, track("a", own), track("b", other))
    assert (words(replay), replay.doubt) == (expected, "")


@pytest.mark.parametrize(
    ("other", "expected"),
    [
        ("11 12 ^ 15@60 16@60 17@60", "a11 a12 b15 b16 b17"),
        ("11 12 ^ 19@60", "a11 a12 b19"),
        ("11 12 ^ 13 14 15 D 17@60", "a11 a12 a13 a14 a15 bs b17"),  # it has caught up
    ],
)
def test_the_last_commits_of_a_given_up_member_do_not_return(other, expected):
    """The cluster has restarted without it, and has used its positions again."""
    assert words(plan(LATEST, track("a", "| 11 12 13 14 15 D", end=0), track("b", other))) == expected


@given(st.lists(st.sampled_from(["a", "b", "ab", "ab", ""]), max_size=30))
def test_no_commit_is_lost_that_one_member_has_logged(loggers):
    logged = dict(enumerate(["ab", *loggers], START + 1))
    texts = {member: " ".join(str(position) for position in logged if member in logged[position]) for member in "ab"}
    end = max(logged)
    replay = plan(LATEST, track("a", f"| {texts['a']}", end), track("b", texts["b"], end), goal=end)
    assert ([entry.seqno for entry in replay.entries], replay.doubt) == ([key for key in logged if logged[key]], "")


@pytest.mark.parametrize(
    ("text", "position", "is_sure"), [("11 13", 13, False), ("11", 12, False), ("11 ^ 13", 13, True), ("11 D", 12, True)]
)
def test_one_member_cannot_prove_an_empty_position(text, position, is_sure):
    assert (plan(LATEST, track("a", f"| {text}", position)).doubt == "") == is_sure


@pytest.mark.parametrize(
    ("tracks", "goal", "last"),
    [
        ([track("a", "| 11 12 !", 20)], -1, 12),
        ([track("a", "| 11 12", 12)], 20, 12),
        ([track("a", "| 11 12"), track("b", "15 16")], -1, 12),
        ([track("a", "| 11 12", 12), track("b", "11 12 13 !", 20)], -1, 13),
        ([track("a", "| 11 12 14", 14), track("b", "11 12 !", 14)], -1, 12),  # 13 may be in the damaged log
        ([track("a", "!"), track("b", "12 13")], -1, 10),
    ],
)
def test_latest_must_reach_the_last_known_position(tracks, goal, last):
    with pytest.raises(RefusedError, match=f"The latest point that can be restored is until=U:{last}"):
        plan(LATEST, *tracks, goal=goal)
    assert plan(Target(seqno=last), *tracks).position == last


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("11 12@-1 D@0 14@3", "a11 a12"),
        ("11 12@2000 13@-5 D@1", "a11 a12 a13"),  # a time in the future says nothing
        ("11 D@2000", "a11"),
        ("11 12@0 13@-1 14@0", "a11"),  # 13 began first, but ended later
    ],
)
def test_a_time(text, expected):
    assert words(plan(Target(time=T), track("a", f"| {text}"))) == expected


@pytest.mark.parametrize("text", ["11 12@120 13@-1 D@1", "11 D@0 13@-60"])
def test_times_that_are_not_in_order(text):
    """A fast clock and a slow one look alike, so the operator chooses."""
    with pytest.raises(RefusedError, match=r"Use until=U:11 to end before .* until=U:13 to include"):
        plan(Target(time=T), track("a", f"| {text}"))


def test_a_time_beyond_the_damage():
    assert words(plan(Target(time=T), track("a", "| 11 12@5 !"))) == "a11"
    with pytest.raises(RefusedError, match="do not reach"):
        plan(Target(time=T + 9), track("a", "| 11 12@5 !"))


def test_the_position_of_a_schema_change():
    """It has no number in the log. If other positions around it are empty, it may have any of them."""
    assert [words(plan(Target(seqno=seqno), track("a", "| 11 D D 14"))) for seqno in (11, 12)] == ["a11", "a11 as"]
    with pytest.raises(RefusedError, match="Use until=U:11 to end before it, or until=U:13 to include it"):
        plan(Target(seqno=12), track("a", "| 11 D 14"))


def test_a_second_replay_continues_after_a_commit():
    tracks = [track("a", "| 11 12 D 14 D")]
    first = end_with_commit(merge_tracks(tracks, START, START), 13)
    second = plan_replay(merge_tracks(tracks, START, first.position), LATEST, uuid="U")
    assert (words(first), words(second)) == ("a11 a12", "as a14 as")


@pytest.mark.parametrize(
    ("second", "problem"),
    [
        ("log bin.000002\nbefore 0-1-7\nsize 9", ""),
        ("log bin.000003", "bin.000002 is missing"),
        ("log bin.000002\nbefore 0-1-8", "does not continue"),
        ("log bin.000002\nsize 8", "from byte 8 on"),
        ("", "bin.000002 is missing or damaged"),
    ],
)
def test_logs_follow_each_other_to_their_known_end(second, problem):
    source = LogSource("a", last_log="bin.000002", last_size=9)
    found = parse_track(f"log bin.000001\nafter 0-1-7\n{second}", source, "a").problem
    assert (problem in found, bool(found)) == (True, bool(problem))


@pytest.mark.parametrize(("lines", "before"), [(0, 0), (2, 2), (3, 3), (4, 4), (5, 5)])
def test_the_drill_stops_at_the_record_of_the_tables(lines, before):
    stamp = format_stamp(T)
    own = parse_track(
        f"log bin.000001\nstart\ncommits 1 3 11 {stamp}\nstatement 4 1 {stamp}\ncommits 5 2 15 {stamp}", LogSource("a"), "a"
    )
    parts = split_entries(plan(LATEST, own).entries, own, ("bin.000001", lines))
    assert [sum(entry.count for entry in part) for part in parts] == [before, 6 - before]
