"""Parameters on the command line follow the function's signature."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Literal

import pytest
from nornir.core.task import Task

from nornir_stack.cli.parameters import arguments, parameters
from nornir_stack.errors import UsageError
from nornir_stack.secret import Secret
from nornir_stack.settings import Size

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence
    from pathlib import Path as Folder


def form(
    *,
    size: str = "1G",
    count: int = 3,
    ratio: float = 0.5,
    force: bool = False,
    mode: Literal["soft", "hard"] = "soft",
    missing: Sequence[str] = (),
    ports: tuple[int, ...] = (3306,),
    password: Secret | None = None,
    folder: Folder | None = None,
    settings: Mapping[str, int] | None = None,
    judge: Callable[[str], str] | None = None,
    disk: Size | str = "",
) -> None:
    """Form it."""


def needy(task: Task, device: str, *, label: str = "") -> None:
    """Need a device."""


@pytest.mark.parametrize(
    ("words", "expected"),
    [
        ([], {}),
        (["size=4G"], {"size": "4G"}),
        (["size="], {"size": ""}),
        (["size=a=b"], {"size": "a=b"}),
        (["count=5"], {"count": 5}),
        (["ratio=0.25"], {"ratio": 0.25}),
        (["force=yes"], {"force": True}),
        (["force=false"], {"force": False}),
        (["mode=hard"], {"mode": "hard"}),
        (["missing=db1"], {"missing": ("db1",)}),
        (["missing=db1, db2,"], {"missing": ("db1", "db2")}),
        (["missing=db1", "missing=db2,db3"], {"missing": ("db1", "db2", "db3")}),
        (["missing="], {"missing": ()}),
        (["ports=3306,4567"], {"ports": (3306, 4567)}),
        (["password="], {"password": None}),
        (["password=env:PW"], {"password": Secret("env:PW")}),
        (["password=file:/etc/pw"], {"password": Secret("file:/etc/pw")}),
        (['settings={"a": 1}'], {"settings": {"a": 1}}),
        (["disk=2G"], {"disk": 2 << 30}),
        (["disk="], {"disk": ""}),
    ],
)
def test_words_become_values_of_the_annotated_types(words: list[str], expected: dict[str, Any]) -> None:
    """The parameter's annotation converts the value. Annotations that are imported under TYPE_CHECKING work too."""
    assert expected == arguments(form, words)


def test_without_an_annotation_the_default_gives_the_type() -> None:
    def wipe(task: Task, disk, force=False, count=3, keep=()) -> None:
        """Wipe a disk."""

    parsed = arguments(wipe, ["disk=1", "force=False", "count=5", "keep=a,b"])
    assert parsed == {"disk": "1", "force": False, "count": 5, "keep": ("a", "b")}


def test_types_keep_their_kind() -> None:
    """`count=5` becomes an int, neither a text nor a float."""
    assert int is type(arguments(form, ["count=5"])["count"])


@pytest.mark.parametrize(
    ("words", "said"),
    [
        (["sice=1"], "form: unknown parameter 'sice'. Did you mean 'size'?"),
        (["zzz=1"], "form: unknown parameter 'zzz'. Parameters of form: size, count,"),
        (["size"], "'size': write parameters as name=value"),
        (["count=many"], "count=many: expected a whole number, found 'many'"),
        (["force=perhaps"], "force=perhaps: expected true or false"),
        (["mode=hardd"], "mode=hardd: input should be 'soft' or 'hard'. Expected: soft|hard"),
        (["ports=1,x"], "ports=x: expected a whole number"),
        (["count=1.000"], "For thousands, write 1000"),
        (["count=0640"], "A leading zero can mean octal"),
        (["ratio=1,5"], "Write a fraction as 1.5"),
        (["ratio=nan"], "expected a number"),
        (["size=1G\u00a0"], "size: the value begins or ends with an invisible character"),
        (["missing=db1,\u200bdb2"], "missing: the value begins or ends with an invisible character"),
        (["size=1", "size=2"], "size takes one value, found 2"),
        (["password=hunter22"], "password is a secret. Other users can read"),
        (["password=cmd:"], "password: The reference of a secret must be env:NAME, file:PATH or cmd:COMMAND"),
        (["disk=2GG"], "disk=2GG: expected a size such as 512M (units: K, M, G, T), found '2GG'"),
        (["judge=len"], "judge: only Python code can pass a Callable"),
    ],
)
def test_wrong_parameters(words: list[str], said: str) -> None:
    """The error suggests the nearest name or shows the expected type."""
    with pytest.raises(UsageError) as caught:
        arguments(form, words)
    assert said in str(caught.value)


def test_a_literal_secret_is_not_repeated() -> None:
    """The error for a literal secret does not contain the secret."""
    with pytest.raises(UsageError) as caught:
        arguments(form, ["password=hunter22"])
    assert "hunter22" not in str(caught.value)


def test_parameters_of_a_task() -> None:
    """Nornir passes the first argument. A parameter without a default is required."""
    assert [one.name for one in parameters(needy)] == ["device", "label"]
    with pytest.raises(UsageError, match="needy: parameter 'device' is required"):
        arguments(needy, [])


def test_types_and_defaults_read_as_they_are_typed() -> None:
    """Help shows values in the form in which users type them."""
    shown = {one.name: (one.type, one.shown_default) for one in parameters(form)}
    assert shown["size"] == ("str", "1G")
    assert shown["force"] == ("yes|no", "no")
    assert shown["mode"] == ("soft|hard", "soft")
    assert shown["missing"] == ("str,...", "")
    assert shown["ports"] == ("int,...", "3306")
    assert shown["password"] == ("secret", "")
    assert shown["disk"] == ("size", "")


def test_hyphens_in_names_are_underscores() -> None:
    """`buffer-pool-size=4G` sets `buffer_pool_size`."""

    def tuned(*, buffer_pool_size: str = "") -> None: ...

    assert arguments(tuned, ["buffer-pool-size=4G"]) == {"buffer_pool_size": "4G"}


@pytest.mark.parametrize("word", ["values={password: sesame", "password:sesame"])
def test_a_mistake_does_not_repeat_a_password(word):
    def task(task, *, values: dict[str, str]): ...

    with pytest.raises(UsageError) as error:
        arguments(task, [word])
    assert "sesame" not in str(error.value)


KIM = "ssh-ed25519 AAAAC3Nza kim, laptop"
LEE = 'no-pty,from="10.0.0.1,10.0.0.2" ssh-ed25519 AAAAC3Nzb'


@pytest.mark.parametrize(
    ("texts", "items"),
    [
        ([KIM, LEE], (KIM, LEE)),
        ([f"{KIM}\r\n{LEE}\n"], (KIM, LEE)),
        (["ssh-rsa AAAAB3 a,ssh-rsa AAAAB4 b"], ("ssh-rsa AAAAB3 a", "ssh-rsa AAAAB4 b")),
        (['["a,b"]', "c,d", '["e"]'], ("a,b", "c", "d", "e")),
    ],
)
def test_an_item_keeps_its_commas(texts: list[str], items: tuple[str, ...]) -> None:
    assert arguments(form, [f"missing={text}" for text in texts]) == {"missing": items}


def test_a_doubtful_comma_between_keys_is_refused() -> None:
    """`no-pty` could be the end of the first comment, and the second key would then lose this restriction."""
    with pytest.raises(UsageError, match="Write missing=KEY for each key"):
        arguments(form, [f"missing={KIM},{LEE}"])
