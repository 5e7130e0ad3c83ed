"""Edits of configuration files, compared with the parsers of oslo.config and ConfigParser."""

from __future__ import annotations

import io
from configparser import ConfigParser, RawConfigParser
from configparser import Error as ConfigParserError
from typing import TYPE_CHECKING

import pytest
from hypothesis import given
from hypothesis import strategies as st
from oslo_config import cfg, iniparser

from nornir_stack.errors import UsageError
from nornir_stack.remote_files.ini import Dialect, edit_ini, get_value, get_values, parse_ini, syntax_problems

if TYPE_CHECKING:
    from collections.abc import Mapping
    from pathlib import Path

NOVA = """\
[DEFAULT]

#
# From nova.conf
#

# Availability zone for internal services. (string value)
#internal_service_availability_zone=internal

# Verbose. (boolean value)
#debug = false
my_ip = 10.0.0.8

# Deprecated: this option is a list (multi valued)
#scheduler_hints =
scheduler_hints = a
scheduler_hints = b

[database]
# The SQLAlchemy connection string
#connection = sqlite:///x
connection=mysql://nova:s3cret@db/nova
max_pool_size: 5

[Neutron]
"""


class Oslo(iniparser.BaseParser):
    """The parser of oslo.config. It collects all values."""

    def __init__(self) -> None:
        super().__init__()
        self.found: dict[str, dict[str, list[str]]] = {}
        self.section = ""

    def new_section(self, section: str) -> None:
        self.section = section if section == "DEFAULT" else section.lower()
        self.found.setdefault(self.section, {})

    def assignment(self, key: str, value: list[str]) -> None:
        if not self.section:
            raise iniparser.ParseError("no section", self.lineno, key)
        self.found[self.section].setdefault(key, []).append("\n".join(value))


def oracle(text: str, tmp_path: Path) -> dict[str, dict[str, tuple[str, ...]]] | None:
    """Return what oslo.config reads from this text, or None if it refuses the file."""
    path = tmp_path / "x.conf"
    path.write_bytes(text.encode())
    parser = Oslo()
    with path.open() as lines:
        try:
            parser.parse(lines.readlines())
        except iniparser.ParseError:
            return None
    return {section: {key: tuple(several) for key, several in keys.items()} for section, keys in parser.found.items()}


def test_a_value_is_replaced_where_it_stands() -> None:
    """The delimiter stays as it is (`=` or `:`, with or without spaces), and so do all other lines."""
    wanted = {"database": {"connection": ["sqlite://"], "max_pool_size": ["9"]}}
    expected = NOVA.replace("connection=mysql://nova:s3cret@db/nova", "connection=sqlite://").replace(": 5", ": 9")
    assert expected == edit_ini(NOVA, wanted)


@pytest.mark.parametrize(
    ("section", "key", "value", "line"),
    [
        ("DEFAULT", "debug", "true", "#debug = false\ndebug = true\n"),
        (
            "DEFAULT",
            "internal_service_availability_zone",
            "z1",
            "#internal_service_availability_zone=internal\ninternal_service_availability_zone=z1\n",
        ),
        ("DEFAULT", "log_dir", "/var/log/nova", "scheduler_hints = b\nlog_dir = /var/log/nova\n\n[database]"),
        ("neutron", "url", "http://x", "[Neutron]\nurl = http://x\n"),
        ("spice", "enabled", "true", "[Neutron]\n\n[spice]\nenabled = true\n"),
    ],
)
def test_where_a_new_line_goes(section: str, key: str, value: str, line: str) -> None:
    """A new key goes below its commented default, in the same style, or else to the end of its section.

    A missing section is added.
    """
    new = edit_ini(NOVA, {section: {key: [value]}})
    assert line in new
    assert [one for one in new.splitlines() if one not in NOVA.splitlines()] != []
    assert get_values(new, section, key) == (value,)


@pytest.mark.parametrize(
    ("wanted", "lines"),
    [
        (["a", "b", "c"], ["a", "b", "c"]),
        (["b"], ["b"]),
        (["x", "b"], ["x", "b"]),
        ([], []),
    ],
)
def test_several_values_of_one_key(wanted: list[str], lines: list[str]) -> None:
    """An option of the type MultiOpt has one line for each value, in the same place and order."""
    new = edit_ini(NOVA, {"DEFAULT": {"scheduler_hints": wanted}})
    assert lines == [line[18:] for line in new.splitlines() if line.startswith("scheduler_hints = ")]
    assert [line for line in new.splitlines() if "scheduler" not in line] == [
        line for line in NOVA.splitlines() if "scheduler" not in line
    ]


def test_a_value_that_is_there_in_another_writing_is_left() -> None:
    """Quotes, spaces and the case of the section name make no difference to oslo.config, so nothing changes."""
    text = "[Database]\nconnection =   'sqlite://'  \n"
    assert text == edit_ini(text, {"database": {"connection": ["sqlite://"]}})


def test_line_ends_and_a_missing_last_one_are_kept() -> None:
    """A file with CRLF keeps CRLF. A missing newline at the end stays missing if no line is added."""
    assert edit_ini("[a]\r\nb = 1\r\n", {"a": {"c": ["2"]}}) == "[a]\r\nb = 1\r\nc = 2\r\n"
    assert edit_ini("[a]\r\n[b]", {"b": {"c": ["2"]}}) == "[a]\r\n[b]\r\nc = 2\r\n"
    assert edit_ini("[a]\nb = 1", {"a": {"b": ["2"]}}) == "[a]\nb = 2"
    assert edit_ini("[a]\nb = 1", {"a": {"c": ["2"]}}) == "[a]\nb = 1\nc = 2\n"
    assert edit_ini("", {"a": {"c": ["2"]}}) == "[a]\nc = 2\n"


def test_a_value_of_several_lines_goes_as_a_whole() -> None:
    """Indented lines belong to the value above them, and are replaced or removed with it."""
    text = "[a]\nb = 1\n    2\n#b = 3\nc = 4\n"
    assert get_values(text, "a", "b") == ("1\n2",)
    assert edit_ini(text, {"a": {"b": ["5"]}}) == "[a]\nb = 5\n#b = 3\nc = 4\n"
    assert edit_ini(text, {"a": {"b": []}}) == "[a]\n#b = 3\nc = 4\n"
    assert edit_ini(text, {"a": {"b": ["7\n8"]}}) == "[a]\nb = 7\n    8\n#b = 3\nc = 4\n"


@pytest.mark.parametrize(
    ("section", "key", "value"),
    [
        ("a", "b", "x\n\ny"),
        ("a", "b", "x\n  y"),
        ("a", "b", "x\ry"),
        ("a", "b=c", "x"),
        ("a", "#b", "x"),
        ("a", " b", "x"),
        ("a", "", "x"),
        ("a]", "b", "x"),
        ("a\n", "b", "x"),
        ("", "b", "x"),
    ],
)
def test_what_would_not_read_back_is_refused(section: str, key: str, value: str) -> None:
    """Names and values that a parser would read differently are refused.

    The error does not show the value, which may be a secret.
    """
    with pytest.raises(UsageError) as caught:
        edit_ini("", {section: {key: [value]}})
    assert value not in str(caught.value) or value == "x"


def test_files_that_a_program_would_not_read() -> None:
    """In the notebook's ceilometer.conf, an indented comment follows a comment. The service would not start."""
    text = "[DEFAULT]\ntime_to_live=604800\n\n# Record alarm change events. (boolean value)\n #record_history=true\n"
    assert syntax_problems(text) == ("line 5: the line is indented, but there is no value above to continue",)
    assert syntax_problems(text, dialect="paste") == ()
    assert [problem.partition(":")[0] for problem in syntax_problems("a = 1\n[b] # x\nc\n= d\n")] == [
        "line 1",
        "line 2",
        "line 3",
        "line 4",
    ]


PASTE = """\
[pipeline:main]
# the order matters
pipeline =
    catch_errors
    # authtoken goes before s3token
    authtoken

    proxy-server
[filter:authtoken]
paste.filter_factory = keystonemiddleware.auth_token:filter_factory
set log_name = swift
   # identity_uri = http://x
password = "a%%b"
"""


def squeezed(value: str) -> str:
    """Remove the blank lines that ConfigParser leaves in a value. Programs ignore them."""
    return "\n".join(filter(None, value.split("\n")))


def test_paste_files_are_read_as_configparser_does() -> None:
    """Values may have comments, blank lines, quotes and colons. Keys may have spaces."""
    parser = ConfigParser(interpolation=None)
    parser.optionxform = str  # type: ignore[assignment, method-assign]
    parser.read_string(PASTE)
    expected = {name: {key: squeezed(value) for key, value in parser[name].items()} for name in parser.sections()}
    ours = {name: {key: squeezed(*them) for key, them in of.items()} for name, of in parse_ini(PASTE, dialect="paste").items()}
    assert expected == ours


def test_paste_files_are_edited_around_comments() -> None:
    """A new key goes below its commented default, but never into a value of several lines."""
    new = edit_ini(
        PASTE, {"filter:authtoken": {"auth_url": ["http://k:5000"]}, "filter:s3api": {"use": ["egg:x#y"]}}, dialect="paste"
    )
    assert new.startswith(PASTE)
    assert new.endswith('password = "a%%b"\nauth_url = http://k:5000\n\n[filter:s3api]\nuse = egg:x#y\n')
    inside = "[a]\nb = 1\n#c = 2\n  3\nd = 4\n"
    assert edit_ini(inside, {"a": {"c": ["9"]}}, dialect="paste") == "[a]\nb = 1\n#c = 2\n  3\nc = 9\nd = 4\n"
    with pytest.raises(UsageError, match=r"also change \[a\]"):
        edit_ini("[a]\n  b = 1\n#c = 2\n  d = 4\n", {"a": {"c": ["9"]}}, dialect="paste")


# properties

names = st.sampled_from(["DEFAULT", "a", "A", "b", "keystone_authtoken"])
keys = st.sampled_from(["x", "y", "debug", "transport_url"])
plain = st.text(st.characters(blacklist_characters="\r\n\x00", blacklist_categories=["Cs"]), max_size=8)
odd = st.sampled_from(
    ["", " ", "'", '"', '""', "'a'", "$x", "$$", "=", "a = b", "#", "; c", "[x]", "\t", "a\nb", "\x0c", "\u2028"]
)
signs = st.sampled_from(["=", " = ", ": ", " =", "=  "])
texts = st.one_of(plain, odd)
file_lines = st.one_of(
    names.map("[{}]".format),
    st.builds("{}{}{}".format, keys, signs, texts.map(lambda t: t.replace("\n", ""))),
    st.builds("#{} = {}".format, keys, plain),
    st.builds("    {}".format, plain),
    st.sampled_from(["", "# words", "; more", "   "]),
)
files = st.builds(
    lambda lines, end, last: end.join(lines) + (end if last else ""),
    st.lists(file_lines, max_size=14),
    st.sampled_from(["\n", "\r\n"]),
    st.booleans(),
)
wishes = st.dictionaries(names, st.dictionaries(keys, st.lists(texts, max_size=3), max_size=3), max_size=2)


def tried(text: str, wanted: dict[str, dict[str, list[str]]], dialect: Dialect = "oslo") -> str | None:
    try:
        return edit_ini(text, wanted, dialect=dialect)
    except UsageError:
        return None


@given(text=files)
def test_files_are_read_as_oslo_config_does(text: str, tmp_path_factory: pytest.TempPathFactory) -> None:
    """Our parser reads the same values as oslo.config, and refuses the same files."""
    expected = oracle(text, tmp_path_factory.getbasetemp())
    assert (expected is None) == bool(syntax_problems(text))
    if expected is not None:
        assert expected == parse_ini(text)


@given(text=files, wanted=wishes)
def test_an_edit_has_the_values_that_oslo_config_reads(
    text: str, wanted: dict[str, dict[str, list[str]]], tmp_path_factory: pytest.TempPathFactory
) -> None:
    """oslo.config reads the new values, and all others as before. A second edit changes nothing."""
    before = oracle(text, tmp_path_factory.getbasetemp())
    new = tried(text, wanted)
    if before is None or new is None:
        return
    after = oracle(new, tmp_path_factory.getbasetemp())
    assert after is not None
    asked = {(s if s == "DEFAULT" else s.lower(), key) for s, keys_ in wanted.items() for key in keys_}
    for section, several in wanted.items():
        for key, them in several.items():
            same = section if section == "DEFAULT" else section.lower()
            if sum((s if s == "DEFAULT" else s.lower()) == same and key in k for s, k in wanted.items()) == 1:
                assert after.get(same, {}).get(key, ()) == tuple(them)
    for section, found in before.items():
        for key, them_ in found.items():
            if (section, key) not in asked:
                assert after[section][key] == them_
    if len({s.lower() for s in wanted}) == len(wanted):
        assert edit_ini(new, wanted) == new


paste_lines = st.one_of(
    file_lines,
    st.sampled_from(["[pipeline:main]", "[filter:x]"]),
    st.builds("  {}{}{}".format, keys, signs, plain),
    st.builds("   # {} = {}".format, keys, plain),
)
paste_files = st.builds(
    lambda lines, end: end.join([*lines, ""]), st.lists(paste_lines, max_size=12), st.sampled_from(["\n", "\r\n"])
)


def read_by_configparser(text: str) -> dict[str, dict[str, str]] | None:
    """Return what Swift and PasteDeploy read, without interpolation. None: they refuse the file."""
    parser = ConfigParser(interpolation=None)
    parser.optionxform = str  # type: ignore[assignment, method-assign]
    try:
        parser.read_file(io.StringIO(text, newline=None))
    except ConfigParserError:
        return None
    found = {"DEFAULT": dict(parser.defaults())}
    for key in found["DEFAULT"]:  # Otherwise each section has these values too.
        parser.remove_option("DEFAULT", key)
    found |= {name: dict(parser.items(name)) for name in parser.sections()}
    return {name: {key: squeezed(value) for key, value in options.items()} for name, options in found.items()}


@given(text=paste_files)
def test_paste_files_are_refused_as_configparser_does(text: str) -> None:
    """Swift does not start with a duplicate section or key, or with a line that is not an assignment."""
    assert (read_by_configparser(text) is None) == bool(syntax_problems(text, dialect="paste"))


@given(text=paste_files, section=st.sampled_from(["DEFAULT", "a", "pipeline:main", "new"]), key=keys, value=st.none() | texts)
def test_an_edit_has_the_value_that_configparser_reads(text: str, section: str, key: str, value: str | None) -> None:
    """ConfigParser reads the new value, and all others as before."""
    before = read_by_configparser(text)
    new = tried(text, {section: {key: [] if value is None else [value]}}, "paste")
    if before is None or new is None:
        return
    before.setdefault(section, {}).pop(key, None)
    if value is not None:
        before[section][key] = squeezed(value)
    after = read_by_configparser(new)
    assert after is not None
    assert {name: found for name, found in after.items() if found} == {name: found for name, found in before.items() if found}


def test_configparser_ignores_text_around_a_header() -> None:
    """Swift reads an indented header, and a header with a comment after it."""
    text = "  [a]\nb = 1\n[c] # more\nd = 2\n"
    assert parse_ini(text, dialect="paste") == {"a": {"b": ("1",)}, "c": {"d": ("2",)}}
    assert read_by_configparser(text) == {"DEFAULT": {}, "a": {"b": "1"}, "c": {"d": "2"}}


def test_configparser_reads_one_value_of_a_key() -> None:
    """Several values of a key are several lines. Swift would not start with them."""
    with pytest.raises(UsageError, match=r"\[a\] b can have one value only"):
        edit_ini("", {"a": {"b": ["1", "2"]}}, dialect="paste")


@given(text=files, wanted=wishes)
def test_all_else_is_byte_for_byte_as_it_was(text: str, wanted: dict[str, dict[str, list[str]]]) -> None:
    """All lines without the edited keys stay in the same order, with the same line endings."""
    new = tried(text, wanted)
    if syntax_problems(text) or new is None:
        return
    asked = {key for several in wanted.values() for key in several}
    rest = [line for line in text.splitlines(keepends=True) if not is_of(line, asked)]
    there = iter(new.splitlines(keepends=True))
    missing = [line for line in rest if not any(line in {one, one.rstrip("\r\n")} for one in there)]
    assert missing == []


def is_of(line: str, asked: set[str]) -> bool:
    return line[:1].isspace() or line.replace(":", "=").partition("=")[0].strip() in asked


def test_interpolation_is_oslo_configs_own(tmp_path: Path) -> None:
    """oslo.config replaces `$my_ip` by the value of the option `my_ip`. A MultiOpt has all its values."""
    path = tmp_path / "nova.conf"
    wanted = {"DEFAULT": {"listen": ["$my_ip"], "hint": ["1", "2"], "quoted": [" a "]}, "spice": {"price": ["5$$"]}}
    path.write_text(edit_ini(NOVA, wanted))
    conf = cfg.ConfigOpts()
    conf.register_opts([cfg.StrOpt("my_ip"), cfg.StrOpt("listen"), cfg.MultiStrOpt("hint"), cfg.StrOpt("quoted")])
    conf.register_opts([cfg.StrOpt("price")], group="spice")
    conf(["--config-file", str(path)])
    assert (conf.listen, conf.hint, conf.quoted, conf.spice.price) == ("10.0.0.8", ["1", "2"], " a ", "5$")


def edited(text: str, section: str, wanted: Mapping[str, str | None]) -> str:
    """Edit one section, as `Node.edit_ini` does."""
    return edit_ini(text, {section: {key: () if value is None else (value,) for key, value in wanted.items()}})


SPICE = """[DEFAULT]
# comment stays
#debug = false
transport_url = rabbit://a
  continued

[spice]
# enabled = true
enabled=false
enabled = maybe

[other]
x = 1
"""


def test_ini_edits_keep_everything_else() -> None:
    """Comments, order and other sections stay. A key with several values gets one new value."""
    text = edited(SPICE, "spice", {"enabled": "true", "keymap": "en-us"})
    assert text == SPICE.replace("enabled=false\nenabled = maybe\n", "enabled = true\nkeymap = en-us\n")


def test_ini_value_goes_after_its_commented_example() -> None:
    """A key with a commented example is written directly below it."""
    text = edited(SPICE, "DEFAULT", {"debug": "true"})
    assert "#debug = false\ndebug = true\ntransport_url" in text


def test_ini_removal_takes_the_continuation_lines_too() -> None:
    """The indented lines of a removed value are removed too."""
    text = edited(SPICE, "DEFAULT", {"transport_url": None})
    assert "continued" not in text
    assert "# comment stays" in text


def test_ini_new_section_at_the_end() -> None:
    """A missing section is added at the end. Removing a key from a missing section changes nothing."""
    assert edited("[a]\nx = 1\n", "b", {"y": "2"}) == "[a]\nx = 1\n\n[b]\ny = 2\n"
    assert edited("[a]\nx = 1\n", "b", {"y": None}) == "[a]\nx = 1\n"


def test_an_ini_value_is_the_one_that_programs_read() -> None:
    """The last value in the section counts. Commented examples and indented lines do not count."""
    text = "[a]\nx = 1\n[b]\n#y = 0\ny = 1\n  z = 5\ny=2 = 3\n[a]\n"
    assert get_value(text, "b", "y") == "2 = 3"
    assert get_value(text, "a", "y", "default") == "default"
    assert get_value(text, "b", "z") == ""
    assert get_value(edited(text, "b", {"y": "9"}), "b", "y") == "9"


KEYS = st.text("abcdefgh_", min_size=1, max_size=5)
PLAIN_VALUES = st.text("abc123 /:,", max_size=8).map(str.strip)


@given(
    st.dictionaries(KEYS, st.dictionaries(KEYS, PLAIN_VALUES, max_size=4), max_size=4),
    KEYS,
    st.dictionaries(KEYS, PLAIN_VALUES, min_size=1, max_size=3),
)
def test_ini_edit_twice_is_the_same_and_is_read_back(
    config: dict[str, dict[str, str]], section: str, wanted: dict[str, str]
) -> None:
    """A second edit changes nothing. A real parser reads the new values, and all others as before."""
    text = "\n".join(line for name, keys in config.items() for line in (f"[{name}]", *(f"{k} = {v}" for k, v in keys.items())))
    once = edited(text, section, wanted)
    assert edited(once, section, wanted) == once
    parser = RawConfigParser(strict=False, default_section="no default section")
    parser.read_string(once)
    expected = {**config, section: {**config.get(section, {}), **wanted}}
    assert {name: dict(parser[name]) for name in parser.sections()} == expected
