"""`galera.compare_members`: find a member with another schema, other accounts or other rows."""

from collections.abc import Sequence

from nornir_stack import Run, Survey, bind, chain, hosts, join_words
from nornir_stack.tasks.galera.comparison.compare import Comparison, compare_servers
from nornir_stack.tasks.galera.comparison.record import write_record
from nornir_stack.tasks.galera.member.declared import DB
from nornir_stack.tasks.galera.member.observe import member_status
from nornir_stack.tasks.galera.planning.components import NO_MEMBERS
from nornir_stack.tasks.galera.planning.health import describe_state
from nornir_stack.tasks.galera.planning.member import Member
from nornir_stack.tasks.galera.planning.upgrade_blockers import parse_version

_LONGEST_SECONDS = 7 * 86400.0  # each statement has its own limit


@chain("galera.compare_members", hosts=DB, locks=False)
def compare_members(run: Run, *, ignore: Sequence[str] = (), lost: Sequence[str] = ()) -> None:
    """Compare schema, accounts and all rows between the members. Fail with a sentence for each difference.

    Clients keep writing. The run takes no lock, and sends one short statement at a time to the whole cluster. It records the names of
    what differs, so that `galera.status` warns and `galera.backup` avoids the member. A dry run compares too, but records nothing.

    Args:
        ignore: Tables that may differ, as database.table.
        lost: Members that are lost.
    """
    hosts(*lost).resolve(run.inventory)  # an unknown host is a usage error
    members = run.read(member_status, DB - hosts(*lost), name="members", allow_missing=True)
    run.refuse([] if members.hosts else [NO_MEMBERS])
    absent = members.unreachable_problems()
    absent += [
        f"{describe_state(name, member)}, so it was not compared." for name, member in members.items() if not member.in_service
    ]
    serving = [name for name, member in members.items() if member.in_service]
    run.refuse([] if serving else absent or members.missing_problems(), run="galera.status")

    comparison = compare(run, members, ignore=ignore)
    run.warn(comparison.gaps)
    problems = [*comparison.describe_differences(), *comparison.errors, *absent]
    is_complete = not (comparison.errors or absent)
    if not run.dry_run and (comparison.differences or is_complete):
        names = tuple(difference.name for difference in comparison.differences)
        run.stage("record", [bind(write_record, names=names)], hosts(serving[0]))
    if comparison.differences:
        run.conclude(f"The members differ. Check the data of {join_words(comparison.odd_members)}.")
    run.refuse(problems)
    if len(serving) == 1:
        run.conclude(f"{serving[0]} is the only member, so there is nothing to compare.")
    else:
        run.conclude(f"No difference between {join_words(serving)}. The rows of {comparison.tables} tables were compared.")


def compare(run: Run, members: Survey[Member], *, ignore: Sequence[str] = (), quick: bool = False) -> Comparison:
    """Compare the members that are in service. For `quick`, see `compare_servers`."""
    serving = [name for name, member in members.items() if member.in_service]
    if len(serving) <= 1:
        return Comparison()
    versions = [parse_version(members[name].version) for name in serving]
    has_one_release = len({version.release for version in versions if version}) <= 1
    task = bind(compare_servers, members=tuple(serving), ignore=tuple(ignore), quick=quick, has_one_release=has_one_release)
    answers = run.read(task.with_timeout(_LONGEST_SECONDS), hosts(serving[0]), name="compare", allow_missing=True)
    if serving[0] not in answers:
        return Comparison(errors=[f"The members could not be compared: {answers.missing[serving[0]]}"])
    comparison = answers[serving[0]]
    if comparison.postponed:
        run.explain(
            [f"{len(comparison.postponed)} large tables were not compared to their end. galera.compare_members does that."]
        )
    return comparison
