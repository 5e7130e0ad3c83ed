"""Options with which members would differ, or data could not be read, are refused wherever they are set."""

import pytest

from nornir_stack import Secret
from nornir_stack.tasks.galera.deploy import deploy
from nornir_stack.tasks.galera.settings import Galera, User
from nornir_stack.tasks.galera.setup.lost_clients import ServerUse, lost_clients
from nornir_stack.tasks.galera.setup.provider_options import provider_problems
from nornir_stack.tasks.galera.setup.refused_options import option_problems
from tests.unit.fleets import fleet
from tests.unit.galera.test_my_cnf import galera as settings


@pytest.mark.parametrize(
    ("name", "value"),
    [
        ("binlog_ignore_db", "shop"),
        ("binlog-do-db", "shop"),
        ("loose-replicate-wild-ignore-table", "shop.%"),
        ("binlog_ignore", "shop"),
        ("wsrep_OSU_method", "RSU"),
        ("log_slave_updates", 0),
        ("skip_log_slave_updates", 1),
        ("disable-innodb-doublewrite", "ON"),
        ("skip_grant_tables", 1),
        ("slave_skip_errors", "all"),
        ("binlog_row_image", "minimal"),
        ("encrypt_binlog", "ON"),
        ("init_connect", "SET sql_log_bin = 0"),
        ("wsrep_provider_pc_ignore_sb", "ON"),
        ("wsrep_provider_repl_commit_order", 1),
    ],
)
def test_a_harmful_value_is_refused(name, value):
    """The server accepts each of these spellings.

    Source: https://github.com/codership/galera/issues/136
    """
    assert list(option_problems({name: value})) == [name]


def test_safe_values_and_other_options_pass():
    options = {
        "log_slave_updates": "on",
        "innodb_doublewrite": 1,
        "skip_innodb_doublewrite": 0,
        "wsrep_osu_method": "toi",
        "init_connect": "SET NAMES utf8mb4",
        "skip_log_bin": 1,
        "skip_name_resolve": "OFF",
        "log_bin": "changes",
        "wsrep_provider_gcs_fc_limit": 32,
    }
    assert option_problems(options) == {}
    assert list(provider_problems({"repl.commit_order": 3, "pc.npvo": "true"})) == ["pc.npvo"]


def test_members_need_the_same_rules_for_names():
    members = {"db1": settings(), "db2": settings(server_options={"lower-case-table-names": 1}), "db3": settings()}
    (problem,) = Galera.check(members, fleet({"db": list(members)}).inventory)
    assert "lower_case_table_names differs from db1" in str(problem)


def test_a_harmful_value_in_another_file_stops_the_deployment(galera):
    cluster = galera("empty", "empty", "empty")
    cluster["db2"].overrides["replicate_ignore_db"] = "shop"
    assert "replicate_ignore_db must not be set" in cluster.fail(deploy())
    assert cluster.actions == []


@pytest.mark.parametrize(
    ("options", "is_refused"),
    [({"lower_case_table_names": "1", "innodb_page_size": "16k"}, False), ({}, True), ({"innodb_page_size": "8192"}, True)],
)
def test_options_that_the_files_depend_on_cannot_change(options, is_refused):
    use = ServerUse(fixed_options={"lower_case_table_names": 1, "innodb_page_size": 16384})
    assert any("would make the tables unreadable" in problem for problem in lost_clients(use, options)) is is_refused


def test_a_name_that_is_too_long_with_its_backslashes():
    with pytest.raises(ValueError, match="'_' counts twice"):
        User(name="app", password=Secret(literal="long enough"), grants=(f"ALL ON {'a_' * 22}.*",))
