"""Diffs of configuration files with redacted secrets."""

import pytest

from nornir_stack.redaction.masking import MASK, redact, redact_data, redact_line, redact_lines
from nornir_stack.remote_files.diffs import redacted_diff
from nornir_stack.secret import Secret

OLD = "[DEFAULT]\ntransport_url = rabbit://a:pw1@h1:5672,a:pw2@h2:5672/\n[x]\nadmin_password = old1\ndebug = false\n"


@pytest.mark.parametrize(
    ("line", "shown"),
    [
        ("password = s3cret", "password = ********"),
        ("#admin_token=s3cret", "#admin_token=********"),
        ("metadata_proxy_shared_secret: s3cret", "metadata_proxy_shared_secret: ********"),
        ("memcache_secret_key = s3cret", "memcache_secret_key = ********"),
        ("transport_url = rabbit://a:p@h1,b:q@h2/", "transport_url = rabbit://a:********@h2/"),
        ("connection=mysql://u:p@ss@db/nova", "connection=mysql://u:********@db/nova"),
        ("CONFIG_NOVA_DB_PW=s3cret", "CONFIG_NOVA_DB_PW=********"),
        ("wsrep_sst_auth = sst:s3cret", "wsrep_sst_auth = ********"),
        ("psk=s3cret", "psk=********"),
        ("    stats auth admin:s3cret", "    stats auth admin:********"),
        ("    user ann insecure-password s3cret", "    user ann insecure-password ********"),
        ("        auth_pass s3cret", "        auth_pass ********"),
        ('  "password": "s3cret",', '  "password": ********'),
        ("    'PASSWORD': 's3cret',", "    'PASSWORD': ********"),
        ('  "max_tokens": 5,', '  "max_tokens": 5,'),
        ("password required pam_unix.so", "password required pam_unix.so"),
        ("NETMASK=255.255.255.0", "NETMASK=255.255.255.0"),
        ("max_token_size = 255", "max_token_size = 255"),
        ("ssl_key = /etc/ssl/private/x.pem", "ssl_key = /etc/ssl/private/x.pem"),
        ("secret = $other", "secret = $other"),
        ("auth_url = http://k:5000/v3", "auth_url = http://k:5000/v3"),
        ("# the password of the user", "# the password of the user"),
    ],
)
def test_what_is_hidden(line: str, shown: str) -> None:
    """Passwords, tokens and keys are found by their option names, and passwords in URLs everywhere. Numbers and paths stay."""
    assert shown == redact_line(line)


def test_a_secret_that_changed_shows_as_a_change() -> None:
    """The diff has both lines, but neither the old nor the new secret. Secrets in unchanged lines are redacted too."""
    shown = redacted_diff("/etc/x.conf", OLD, OLD.replace("old1", "new1"))
    assert "-admin_password = ********\n+admin_password = ********\n" in shown
    assert not [word for word in ("old1", "new1", "pw1", "pw2") if word in shown]
    assert shown.startswith("--- /etc/x.conf\n+++ /etc/x.conf\n@@ -1,5 +1,5 @@\n [DEFAULT]\n")


def test_secrets_of_several_lines() -> None:
    """The continuation lines of a secret are redacted too."""
    shown = redacted_diff("/x", None, "private_key = -----BEGIN\n    MIIE\n    END\nb = 1\n")
    assert shown == "--- /dev/null\n+++ /x\n@@ -0,0 +1,4 @@\n+private_key = ********\n+    ********\n+    ********\n+b = 1\n"


def test_a_private_key_is_hidden() -> None:
    """Its first and last line stay, so a reader sees what was there."""
    key = "a\n-----BEGIN RSA PRIVATE KEY-----\nMIIE\n  x\n-----END RSA PRIVATE KEY-----\nb"
    begin, end = "-----BEGIN RSA PRIVATE KEY-----", "-----END RSA PRIVATE KEY-----"
    assert redact_lines(key) == ["a", begin, MASK, MASK, end, "b"]


BEGIN, END = "-----BEGIN PRIVATE KEY-----", "-----END PRIVATE KEY-----"


@pytest.mark.parametrize(
    ("text", "shown"),
    [
        (f'"private_key": "{BEGIN}\\nMIIE\\n{END}\\n",', [f'"private_key": {MASK}']),
        (f"PEM={BEGIN} MIIE {END}", [f"PEM={MASK}"]),
        (f'pem: "{BEGIN}MIIE\nMIIE\nMIIE{END}"', [f'pem: "{MASK}', MASK, MASK]),
        (f"MIIE{END}", [MASK]),
        (f"{BEGIN}\nMIIE{BEGIN}\n{END}", [BEGIN, MASK, END]),
        (
            "-----BEGIN PGP PRIVATE KEY BLOCK-----\nlQOY\n-----END PGP PRIVATE KEY BLOCK-----",
            ["-----BEGIN PGP PRIVATE KEY BLOCK-----", MASK, "-----END PGP PRIVATE KEY BLOCK-----"],
        ),
    ],
    ids=["JSON", "one line", "YAML", "only the end", "a truncated key", "OpenPGP"],
)
def test_a_private_key_is_hidden_in_any_notation(text, shown):
    """The lines after the key are shown."""
    assert redact_lines(f"{text}\nport = 1") == [*shown, "port = 1"]


def test_secrets_in_nested_data_are_hidden():
    secret = Secret(literal="s3cret of today").reveal()
    assert redact_data({secret: [(f"a {secret}", 1)]}) == {MASK: [(f"a {MASK}", 1)]}


def test_what_stands_beside_a_secret() -> None:
    """In YAML, the next key with the same indentation is not a continuation of the secret."""
    shown = redacted_diff("/x", None, "wifi:\n  password: s3cret\n  dhcp4: true\n")
    assert shown.endswith("+wifi:\n+  password: ********\n+  dhcp4: true\n")


def test_empty_lines_are_not_hidden():
    """A line that is only a secret hides the removed lines, but not the empty ones."""
    assert redact_lines("password: s3cret\n  \nport: 1") == [f"password: {MASK}", "  ", "port: 1"]
    secret = Secret(literal="s3cret of today").reveal()
    assert f"-{MASK}\n-\n" in redacted_diff("/x", "OLD\n\n", f"{secret}\n")


def test_equal_files_have_no_diff() -> None:
    """If only the line endings differ, the diff says so."""
    assert redacted_diff("/x", OLD, OLD) == ""
    assert redacted_diff("/x", "a\r\n", "a\n").endswith("only the line endings differ\n")


@pytest.mark.parametrize(
    ("old", "new", "gone"),
    [
        ("    auth_pass OLD\n", "    auth_pass {}\n", "-    auth_pass ********"),
        ("wsrep_sst_auth = sst:OLD\n", 'wsrep_sst_auth="sst:{}"\n', "-wsrep_sst_auth = ********"),
        ("$link->real_connect('h', 'u', 'OLD');\n", "$link->real_connect('h', 'u', '{}');\n", "-$link->real_connect('********"),
        ("CONFIG_ADMIN_PW=OLD\n", "CONFIG_ADMIN_PW={}\n", "-CONFIG_ADMIN_PW=********"),
        ("<pw>OLD</pw>\n", "<pw>{}</pw>\n", "-<pw>********"),
        ("a\nOLD\n", "a\n{}\n", "-********"),
    ],
)
def test_the_secret_that_stood_there_before_is_hidden_too(old: str, new: str, gone: str) -> None:
    """The value of a rotated password is unknown. It is redacted because the new secret is in the same place."""
    secret = Secret(literal="s3cret of today").reveal()
    shown = redacted_diff("/x", old, new.format(secret))
    assert "OLD" not in shown
    assert gone in shown


def test_only_the_place_of_a_secret_is_hidden() -> None:
    """Other removed lines are shown, even if their first word only begins like that of the secret."""
    secret = Secret(literal="s3cret of today").reveal()
    shown = redacted_diff("/x", "auth_pass OLD\nauth_pass_type x\ndebug 1\n", f"auth_pass {secret}\n")
    assert "-auth_pass_type x\n-debug 1\n" in shown


def test_the_drift_of_a_private_file_has_sections_keys_and_switches():
    old = "[DEFAULT]\ndebug = true\nhost = one\n[api]\nurl = http://old\nlimit = 5\npin = 4711\n"
    new = "[DEFAULT]\ndebug = false\nhost = one\n[api]\nurl = http://new\nlimit = 5\n"
    assert redacted_diff("/x", old, new, is_private=True).splitlines()[2:] == [
        *("@@ -2 +2 @@ [DEFAULT]", "-debug = true", "+debug = false"),
        *("@@ -5 +5 @@ [api]", f"-url = {MASK}", "+url = http://new"),
        *("@@ -7 +6,0 @@ [api]", f"-pin = {MASK}"),
    ]


def test_a_private_file_shows_whose_public_key_is_removed():
    key = "ssh-ed25519 AAAAC3Nz kim@laptop"
    shown = redacted_diff("/x", f'{key}\ncommand="login Fig93" {key}\n', "", is_private=True)
    assert shown.endswith(f"-{key}\n-{MASK} {key}\n")


def test_a_file_that_goes_and_one_that_is_empty() -> None:
    """Secrets in a removed file are redacted by their option names. The diff of a new, empty file says `empty`."""
    assert redacted_diff("/x", "password = OLD\n", None) == "--- /x\n+++ /dev/null\n@@ -1 +0,0 @@\n-password = ********\n"
    assert redacted_diff("/x", None, "") == "--- /dev/null\n+++ /x\nempty\n"


@pytest.mark.parametrize("value", ["Fig-93", "a passphrase of several words", "one-long-word-of-today"])
def test_a_large_text_hides_secrets_of_each_shape(value):
    for secret in (value, *(f"the-secret-of-host-{number}" for number in range(20))):
        Secret(literal=secret).reveal()
    log = "one line of a log\n" * 1000
    assert redact(f"{log}login=({value})") == f"{log}login=({MASK})"


def test_many_secrets_are_all_hidden():
    """Above some hundred secrets, an index finds them."""
    values = [Secret(literal=f"{number:x}-of-host-{number}.").reveal() for number in range(500)]
    assert redact_data(f"a {values[0]} b{values[499]}") == f"a {MASK} b{MASK}"


@pytest.mark.parametrize("password", ["sesame", "se/sa+me=", "se@same", "4711"])
def test_any_text_hides_the_password_of_a_url(password):
    assert redact(f"no answer from 'amqp://ann:{password}@elm/x'") == f"no answer from 'amqp://ann:{MASK}@elm/x'"


@pytest.mark.parametrize("text", ["http://elm:80/to/ann@example.org", "http://[::1]/a@b", "mailtos://USER:PASSWORD@HOST"])
def test_a_url_without_a_password_stays(text):
    assert redact(text) == text
