# shellcheck shell=sh
# Use an LDAP directory as Keystone would: as its user, and with its library. The standard input has the settings as JSON.
# Print the step that failed, the error's class and its text as JSON. Without a failure, print `filters` if a search can leave out
# disabled users. OpenLDAP finds no user with a filter whose attribute it does not know. Each password is sent only once.
program=$(cat <<'END'
import contextlib, json, sys
import ldap, ldap.filter

given = json.load(sys.stdin)
if given["ca"]:
    ldap.set_option(ldap.OPT_X_TLS_CACERTFILE, given["ca"])
ldap.set_option(ldap.OPT_X_TLS_REQUIRE_CERT, ldap.OPT_X_TLS_DEMAND)
ldap.set_option(ldap.OPT_NETWORK_TIMEOUT, 10)
ldap.set_option(ldap.OPT_TIMEOUT, 10)


def normalize(dn):
    return dn.lower().replace(" ", "")


def find(condition, other_than=""):
    number = link.search_ext(given["tree"], ldap.SCOPE_SUBTREE, f"(&{given['filter']}{condition})", ["1.1"], sizelimit=2)
    while True:
        kind, rows = link.result(number, all=0, timeout=10)
        if kind != ldap.RES_SEARCH_ENTRY:
            raise ldap.NO_RESULTS_RETURNED({"desc": "No entry"})
        if normalize(rows[0][0]) != normalize(other_than):
            return rows[0][0]


try:
    step = "connect"
    link = ldap.initialize(given["url"])
    if given["starts_tls"]:
        link.start_tls_s()
    step = "bind"
    link.simple_bind_s(given["user"], given["password"])
    step = "list"
    find("")
    person = ldap.filter.filter_format("(%s=%s)", [given["name_attribute"], given["test_user"]]) if given["test_user"] else ""
    can_filter = False
    if given["enabled_filter"]:
        with contextlib.suppress(ldap.NO_RESULTS_RETURNED):
            # The account of Keystone proves nothing: it may have the right to search the attribute only in its own entry.
            can_filter = bool(find(person + given["enabled_filter"], other_than=given["user"]))
    if person:
        step = "find"
        dn = find(person)
        step = "log in"
        link.simple_bind_s(dn, given["test_password"])
    print("filters" if can_filter else "")
except ldap.LDAPError as error:
    details = error.args[0] if error.args and isinstance(error.args[0], dict) else {}
    text = ": ".join(str(details[key]).strip() for key in ("desc", "info") if details.get(key))
    print(json.dumps({"step": step, "error": type(error).__name__, "text": text}))
END
)
exec runuser -u keystone -- python3 -I -c "$program"
