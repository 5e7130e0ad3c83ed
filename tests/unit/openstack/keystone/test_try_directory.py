"""The program that tries a directory, with a model of python-ldap."""

import io
import json
import sys
from unittest.mock import Mock

import pytest

from nornir_stack.tasks.openstack.keystone.try_directory import _TRY_DIRECTORY

ENABLED = "(!(nsAccountLock=TRUE))"
USERS = ("uid=keystone,o=test", "uid=erika,o=test")


def model_ldap(searchable):
    """Only the entries in `searchable` match a filter with the attribute of the lock."""
    ldap = Mock(LDAPError=LookupError, NO_RESULTS_RETURNED=KeyError)
    ldap.filter.filter_format = lambda form, values: form % tuple(values)

    def search(_tree, _scope, condition, _attributes, sizelimit):
        found = searchable if ENABLED in condition else USERS
        return [dn for dn in found if "(uid=erika)" not in condition or "erika" in dn][:sizelimit]

    link = ldap.initialize.return_value
    link.search_ext = search
    link.result = lambda rows, **_: (ldap.RES_SEARCH_ENTRY, [(rows.pop(0), {})]) if rows else (ldap.RES_SEARCH_RESULT, [])
    return ldap


@pytest.mark.parametrize("test_user", [None, "erika"])
@pytest.mark.parametrize(("searchable", "answer"), [(USERS, "filters"), (USERS[:1], ""), ((), "")])
def test_the_filter_must_find_more_than_keystone_itself(searchable, answer, test_user, monkeypatch, capsys):
    """With `access to attrs=nsAccountLock by self read`, it would lock out all other users."""
    given = dict.fromkeys(("url", "ca", "starts_tls", "password", "tree", "filter", "test_password"), "")
    given |= {"user": "UID=keystone, o=test", "enabled_filter": ENABLED, "name_attribute": "uid", "test_user": test_user}
    ldap = model_ldap(searchable)
    monkeypatch.setitem(sys.modules, "ldap", ldap)
    monkeypatch.setitem(sys.modules, "ldap.filter", ldap.filter)
    monkeypatch.setattr("sys.stdin", io.StringIO(json.dumps(given)))
    exec(_TRY_DIRECTORY.partition("<<'END'\n")[2].partition("\nEND\n")[0], {})  # noqa: S102  our own script
    assert capsys.readouterr().out.strip() == answer
