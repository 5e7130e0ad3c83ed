"""Swift's proxy-server.conf: options of old releases, the order of filters, and S3."""

from itertools import permutations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from nornir_stack.errors import RefusedError
from nornir_stack.tasks.openstack.swift.proxy_config import (
    KeystoneLogin,
    get_filter,
    get_pipeline,
    get_section,
    keystone_pipeline,
    keystone_urls,
    parse_login,
    s3_pipeline,
    with_defaults,
    with_keystone,
    with_s3,
    without_section,
)

KILO = """\
[DEFAULT]
bind_port = 8080
# as packstack left it
[pipeline:main]
pipeline = catch_errors healthcheck cache authtoken keystoneauth container_sync bulk ratelimit staticweb tempurl slo \
formpost account_quotas container_quotas proxy-server

[app:proxy-server]
use = egg:swift#proxy

[filter:authtoken]
log_name = swift
signing_dir = /var/cache/swift
paste.filter_factory = keystonemiddleware.auth_token:filter_factory

identity_uri = http://10.0.0.5:35357/
auth_uri = http://10.0.0.5:5000

admin_tenant_name = services
admin_user = swift
admin_password = secret_pass
# public containers need this
delay_auth_decision = true
cache = swift.cache
include_service_catalog = False

[filter:keystoneauth]
use = egg:swift#keystoneauth
operator_roles = admin, SwiftOperator
"""
DEBIAN = """\
[pipeline:main]
pipeline = catch_errors gatekeeper healthcheck proxy-logging cache listing_formats container_sync bulk tempurl ratelimit \
tempauth copy container-quotas account-quotas slo dlo versioned_writes symlink proxy-logging proxy-server
[app:proxy-server]
use = egg:swift#proxy
[filter:tempauth]
use = egg:swift#tempauth
[filter:s3api]
use = egg:swift#s3api
[filter:s3token]
use = egg:swift#s3token
reseller_prefix = AUTH_
delay_auth_decision = False
auth_uri = http://keystonehost:5000/v3
http_timeout = 10.0
"""
SWIFT3 = (
    KILO.replace("cache authtoken", "cache swift3 s3token authtoken")
    + """\

[filter:swift3]
use = egg:swift#swift3
# of 2015

[filter:s3token]
paste.filter_factory = keystonemiddleware.s3_token:filter_factory
auth_port = 35357
auth_host = 10.0.0.5
auth_protocol = http
"""
)
BY = KeystoneLogin("http://10.0.0.5:5000", "swift", "services", "secret_pass")


def test_options_of_kilo_become_current_options() -> None:
    """All options of Kilo's file become today's options, and the port for administrators disappears."""
    by = parse_login(KILO, keystone_urls(KILO)[0])
    new = with_keystone(KILO, by, "http://10.0.0.5:5000")
    assert get_filter(new, "authtoken") == {
        "log_name": "swift",
        "signing_dir": "/var/cache/swift",
        "paste.filter_factory": "keystonemiddleware.auth_token:filter_factory",
        "auth_url": "http://10.0.0.5:5000",
        "www_authenticate_uri": "http://10.0.0.5:5000",
        "auth_type": "password",
        "username": "swift",
        "password": "secret_pass",
        "project_name": "services",
        "user_domain_name": "Default",
        "project_domain_name": "Default",
        "delay_auth_decision": "True",
        "cache": "swift.cache",
        "include_service_catalog": "False",
    }


def test_comments_and_other_sections_stay() -> None:
    """Comments and roles stay, and a second run changes nothing."""
    new = with_keystone(KILO, BY, BY.url)
    assert "# as packstack left it\n" in new
    assert "# public containers need this\n" in new
    assert get_filter(new, "keystoneauth")["operator_roles"] == "admin, SwiftOperator"
    assert with_keystone(new, parse_login(new, keystone_urls(new)[0]), BY.url) == new


def test_keystone_replaces_tempauth() -> None:
    """In Debian's file Keystone's filters replace tempauth, and no other filter moves."""
    new = with_keystone(DEBIAN, BY, BY.url)
    assert " ratelimit authtoken keystoneauth copy " in f" {' '.join(get_pipeline(new))} "
    assert get_filter(new, "keystoneauth") == {"use": "egg:swift#keystoneauth", "operator_roles": "admin, member"}
    assert get_filter(new, "authtoken")["auth_url"] == BY.url


PACKSTACK = KILO.replace("authtoken keystoneauth", "authtoken keystone").replace("[filter:keystoneauth]", "[filter:keystone]")


def test_a_filter_is_known_by_its_program() -> None:
    """packstack calls Swift's `keystoneauth` `keystone`. It stays the only one, because the last one in the pipeline decides."""
    new = with_s3(with_keystone(PACKSTACK, BY, BY.url), BY)
    assert " authtoken s3api s3token keystone container_sync " in new
    assert "[filter:keystoneauth]" not in new
    assert get_filter(new, "keystoneauth")["operator_roles"] == "admin, SwiftOperator"
    assert with_s3(with_keystone(new, BY, BY.url), BY) == new


def test_a_second_filter_of_keystone_leaves_the_pipeline() -> None:
    """Of two filters with the same program, the one that decided before stays."""
    both = PACKSTACK.replace(" authtoken keystone ", " authtoken keystoneauth keystone ")
    both += "[filter:keystoneauth]\nuse = egg:swift#keystoneauth\noperator_roles = other\n"
    new = with_keystone(both, BY, BY.url)
    assert " authtoken keystone container_sync " in new
    assert get_filter(new, "keystoneauth")["operator_roles"] == "admin, SwiftOperator"


def test_other_names_of_the_token_filter() -> None:
    """The password and the URL are found in a token filter with any name."""
    text = KILO.replace("[filter:authtoken]", "[filter:tokens]").replace("cache authtoken", "cache tokens")
    assert parse_login(text, keystone_urls(text)[0]) == BY
    assert " cache tokens keystoneauth " in with_keystone(text, BY, BY.url)


def test_an_account_named_by_id_is_not_named_twice() -> None:
    """A domain has either an ID or a name."""
    text = KILO.replace("admin_user = swift", "username = swift\nuser_domain_id = default")
    new = get_filter(with_keystone(text, BY, BY.url), "authtoken")
    assert new["user_domain_id"] == "default"
    assert "user_domain_name" not in new
    assert new["project_domain_name"] == "Default"


def test_urls_of_keystone() -> None:
    """Today's option comes before those of Kilo. Port 35357 becomes port 5000."""
    assert keystone_urls(KILO) == ("http://10.0.0.5:5000",)
    assert keystone_urls(KILO.replace("identity_uri", "auth_url = http://new:5000/v3\nidentity_uri")) == (
        "http://new:5000/v3",
        "http://10.0.0.5:5000",
    )
    apart = "[filter:authtoken]\nauth_host = ks\nauth_port = 35357\nauth_protocol = https\n"
    assert keystone_urls(apart) == ("https://ks:5000",)


def test_without_a_password_it_is_refused() -> None:
    """Without a password in the file, the inventory must have one."""
    text = KILO.replace("admin_password = secret_pass\n", "")
    with pytest.raises(RefusedError, match="does not have the password of Swift's user"):
        parse_login(text, BY.url)
    assert parse_login(text, BY.url, "from-the-inventory").password == "from-the-inventory"


def test_a_file_without_a_pipeline_is_refused() -> None:
    """A file without a proxy's pipeline is refused."""
    with pytest.raises(RefusedError, match=r"no \[pipeline:main\] that ends in proxy-server"):
        get_pipeline("[pipeline:main]\npipeline = cache\n")


def test_swift3_is_replaced_by_swifts_own_filters() -> None:
    """Swift's own filters replace swift3 and its options."""
    base = with_keystone(SWIFT3, BY, BY.url)
    new = with_s3(base, BY)
    assert "swift3" not in new
    assert " cache authtoken s3api s3token keystoneauth container_sync " in f" {' '.join(get_pipeline(new))} "
    assert get_filter(new, "s3api") == {"use": "egg:swift#s3api"}
    assert get_filter(new, "s3token") == {
        "use": "egg:swift#s3token",
        "auth_uri": "http://10.0.0.5:5000/v3",
        "auth_url": "http://10.0.0.5:5000",
        "auth_type": "password",
        "username": "swift",
        "password": "secret_pass",
        "project_name": "services",
        "user_domain_name": "Default",
        "project_domain_name": "Default",
    }
    assert with_s3(new, BY) == new
    assert with_keystone(new, BY, BY.url) == new


def test_debians_prepared_sections_are_used() -> None:
    """Options in Debian's sections stay, unless they belong to Keystone."""
    new = with_s3(with_keystone(DEBIAN, BY, BY.url), BY)
    token = get_filter(new, "s3token")
    assert token["auth_uri"] == "http://10.0.0.5:5000/v3"
    assert (token["reseller_prefix"], token["http_timeout"], token["delay_auth_decision"]) == ("AUTH_", "10.0", "False")


def test_s3_before_keystone_is_refused() -> None:
    """S3 needs Keystone's credentials, which tempauth does not have."""
    with pytest.raises(RefusedError, match=r"Run swift\.fix_endpoint"):
        s3_pipeline(get_pipeline(DEBIAN))


def test_a_filter_that_s3_needs_behind_it_is_refused_before_it() -> None:
    """A multipart upload needs the filter slo after authtoken."""
    with pytest.raises(RefusedError, match="slo comes before authtoken"):
        s3_pipeline(("cache", "slo", "authtoken", "keystoneauth", "proxy-server"))


def test_a_section_ends_at_the_next_header() -> None:
    """The following section stays complete."""
    assert without_section("[a]\nx = 1\n[b]\n# c\ny = 2\n\n[c]\nz = 3\n", "b") == "[a]\nx = 1\n[c]\nz = 3\n"
    assert without_section("[a]\n", "b") == "[a]\n"


FRONT = ("catch_errors", "gatekeeper", "healthcheck", "proxy-logging", "cache", "bulk", "tempurl", "ratelimit", "staticweb")
BACK = ("copy", "container-quotas", "slo", "dlo", "versioned_writes", "proxy-server")
WHO = ("authtoken", "keystoneauth", "s3api", "s3token", "swift3", "tempauth")


@given(
    front=st.lists(st.sampled_from(FRONT), unique=True),
    who=st.lists(st.sampled_from(WHO), unique=True),
    back=st.lists(st.sampled_from(BACK[:-1]), unique=True),
)
def test_any_pipeline_gets_the_working_order(front: list[str], who: list[str], back: list[str]) -> None:
    """Any pipeline gets the working order, and a second run changes nothing."""
    filters = (*front, *who, *back, "proxy-server")
    keystone = keystone_pipeline(filters)
    assert keystone_pipeline(keystone) == keystone
    new = s3_pipeline(keystone)
    assert s3_pipeline(new) == new
    assert keystone_pipeline(new) == new
    at = new.index("authtoken")
    assert new[at : at + 4] == ("authtoken", "s3api", "s3token", "keystoneauth")
    assert [name for name in new if name not in WHO] == [name for name in filters if name not in WHO]
    assert len(set(new)) == len(new)


@pytest.mark.parametrize("order", list(permutations(["authtoken", "s3api", "s3token", "keystoneauth"])))
def test_every_wrong_order_is_corrected(order: tuple[str, ...]) -> None:
    """All 24 orders of the four filters are corrected."""
    assert s3_pipeline(("cache", *order, "slo", "proxy-server"))[1:5] == ("authtoken", "s3api", "s3token", "keystoneauth")


def test_an_upload_has_as_many_parts_as_in_s3_unless_the_operator_chose() -> None:
    text = "[pipeline:main]\npipeline = proxy-server\n[filter:s3api]\nuse = a\n[filter:slo]\nmax_manifest_segments = 20000\n"
    text = with_defaults(text, "127.0.0.1", None)
    assert get_section(text, "filter:s3api")["max_upload_part_num"] == "10000"
    assert get_section(text, "filter:slo")["max_manifest_segments"] == "20000"
