"""Files from Jinja2 templates."""

import traceback
from collections.abc import Callable, Mapping
from functools import wraps
from pathlib import Path
from typing import Any

from jinja2 import (
    ChoiceLoader,
    Environment,
    FileSystemLoader,
    FunctionLoader,
    StrictUndefined,
    Template,
    TemplateError,
    TemplateNotFound,
    TemplateSyntaxError,
)
from nornir.core.task import Task

from nornir_stack import Node, Result, Secret, UsageError, continues_dry_run
from nornir_stack.caching import shared_cache
from nornir_stack.secret import trace_secrets

_PASSING_FILTERS = {"default", "d", "attr"}  # they do not read the text of their argument


@continues_dry_run
def template(
    task: Task,
    *,
    path: str,
    text: str | None = None,
    values: Mapping[str, Any] | None = None,
    source: str = "",
    mode: str = "",
    owner: str = "",
    backup: bool = False,
) -> Result[bool]:
    """Write a file from a Jinja2 template. Return whether the file changed.

    An undefined variable is an error with the line of the template. A secret gives its value, also to filters. The file is then
    private unless `mode` is given, and the diff masks the value in any spelling.
    The newline after a `{% ... %}` tag is removed, as in Ansible. To keep it, end the tag with `+%}`.
    All lines of the template end as its first one does, with LF or CRLF.
    `include`, `import` and `extends` find files in the folder of `source`, or else in the current folder.

    Args:
        path: The file on the host.
        text: The template, unless it is in a file.
        values: The variables of the template. `host` is the host.
        source: The file of the template on this machine. With `text` it is only the name in errors.
        mode: Such as `0640`. By default the file keeps its mode.
        owner: Such as `root:mysql`. By default the file keeps its owner.
        backup: Keep a copy also of a file that this library wrote.
    """
    variables = {"host": task.host, **(values or {})}
    folder = str(Path(source).parent)
    if text is not None:
        content = render(source or path, text, variables, folder=folder)
    elif source:
        content = render_file(source, folder=folder, values=variables)
    else:
        raise UsageError("Give the template as source=FILE or as text=TEXT.")
    node = Node(task)
    return node.result(node.write_file(path, content, mode=mode, owner=owner, backup=backup))


@shared_cache(size=1024)
def _compile(name: str, text: str, folder: str) -> Template:
    """Compile a template once for all hosts. This takes much longer than to render it."""
    own = FunctionLoader(lambda wanted: (text, name, None) if wanted == name else None)
    environment = Environment(
        loader=ChoiceLoader([own, FileSystemLoader(folder)]) if folder else own,
        undefined=StrictUndefined,
        keep_trailing_newline=True,
        newline_sequence="\r\n" if text.partition("\n")[0].endswith("\r") else "\n",  # Jinja replaces all line ends
        trim_blocks=True,
        lstrip_blocks=True,
        autoescape=False,  # noqa: S701  configuration files, not HTML
    )
    _accept_secrets(environment)
    return environment.get_template(name)


def _accept_secrets(environment: Environment) -> None:
    """Give filters the value of a secret. Secrets that a template does not use are not resolved."""
    for name in environment.filters.keys() - _PASSING_FILTERS:
        environment.filters[name] = _revealing(environment.filters[name])
    environment.policies["json.dumps_kwargs"] = {"sort_keys": True, "default": _secret_as_json}


def _revealing(function: Callable[..., Any]) -> Callable[..., Any]:
    @wraps(function)
    def call(*values: Any, **options: Any) -> Any:
        return function(*(value.reveal() if isinstance(value, Secret) else value for value in values), **options)

    return call


def _secret_as_json(value: object) -> str:
    if not isinstance(value, Secret):
        raise TypeError(f"JSON has no form for a {type(value).__name__}")
    return value.reveal()


def render(name: str, text: str, values: Mapping[str, Any], *, folder: str = "") -> str:
    """Render a template that can include the files of `folder`. An error names the place: `haproxy.cfg.j2:12: 'port' is undefined`."""
    folder = folder and str(Path(folder).expanduser().resolve())
    try:
        return trace_secrets(lambda: _compile(name, text, folder).render(values))
    except TemplateSyntaxError as error:
        raise UsageError(f"{error.filename or name}:{error.lineno}: {error.message}") from None
    except TemplateNotFound as error:
        advice = f"Name a file below {folder}." if folder else "This template cannot include others."
        raise UsageError(f"{_place_of(error, name)}: cannot find the template {error.name!r}. {advice}") from None
    except RecursionError:
        raise UsageError(f"{name}: a template includes or calls itself without an end.") from None
    except (TemplateError, TypeError, ValueError, ArithmeticError, LookupError, AttributeError, OSError) as error:
        raise UsageError(f"{_place_of(error, name)}: {error}") from None


def render_own_file(template: Path, values: Mapping[str, Any]) -> str:
    """Render a template that comes with this library."""
    return render(template.name, template.read_text(), values)


def render_file(source: str, *, folder: str, values: Mapping[str, Any]) -> str:
    """Render a template from a file of this machine, as `render` does."""
    try:
        text = Path(source).expanduser().read_text("utf-8", newline="")
    except OSError as error:
        raise UsageError(f"Cannot read the template {source} on this machine: {error.strerror}.") from None
    except UnicodeDecodeError:
        raise UsageError(f"The template {source} is not text in UTF-8.") from None
    return render(source, text, values, folder=folder)


def _place_of(error: Exception, name: str) -> str:
    """Return the file and the line of the innermost template in the traceback of an error."""
    place = f"{name}:0"
    for frame, line in traceback.walk_tb(error.__traceback__):
        # Jinja gives this variable to the frames that stand for lines of templates.
        if "__jinja_exception__" in frame.f_globals:
            place = f"{frame.f_code.co_filename}:{line}"
    return place
