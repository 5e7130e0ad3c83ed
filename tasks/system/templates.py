"""Files from Jinja2 templates."""

import json
import re
import traceback
from collections.abc import Callable, Mapping
from functools import wraps
from typing import Any

from jinja2 import Environment, FunctionLoader, StrictUndefined, Template, TemplateError, TemplateSyntaxError
from nornir.core.task import Task

from nornir_stack import Node, Result, Secret, UsageError
from nornir_stack.caching import shared_cache
from nornir_stack.secret import trace_secrets

# YAML does not allow these characters, or reads them as the end of a line.
_NOT_IN_YAML = re.compile("[\x7f-\x9f\u2028\u2029\ufeff\ufffe\uffff]")
_PASSING_FILTERS = {"default", "d", "attr"}  # they do not read the text of their argument


def template(
    task: Task,
    *,
    path: str,
    text: str,
    values: Mapping[str, Any],
    source: str = "",
    mode: str = "",
    owner: str = "",
    backup: bool = False,
) -> Result[bool]:
    """Write a file from a Jinja2 template. Return whether the file changed.

    An undefined variable is an error with the line of the template. A secret gives its value, also to filters. The file is then
    private unless `mode` is given, and the diff masks the value in any spelling.
    The newline after a `{% ... %}` tag is removed, as in Ansible. To keep it, end the tag with `+%}`.

    Args:
        path: The file on the host.
        text: The template.
        values: The variables of the template. `host` is the host.
        source: The name of the template in errors, by default `path`.
        mode: Such as `0640`. By default the file keeps its mode.
        owner: Such as `root:mysql`. By default the file keeps its owner.
        backup: Keep a copy also of a file that this library wrote.
    """
    content = render(source or path, text, {"host": task.host, **values})
    node = Node(task)
    return node.result(node.write_file(path, content, mode=mode, owner=owner, backup=backup))


@shared_cache(size=64)
def _compile(name: str, text: str) -> Template:
    """Compile a template once for all hosts. This takes much longer than to render it."""
    environment = Environment(
        loader=FunctionLoader(lambda wanted: (text, name, None) if wanted == name else None),
        undefined=StrictUndefined,
        keep_trailing_newline=True,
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


def render(name: str, text: str, values: Mapping[str, Any]) -> str:
    """Render a template. An error names the place: `haproxy.cfg.j2:12: 'port' is undefined`."""
    try:
        return trace_secrets(lambda: _compile(name, text).render(values))
    except TemplateSyntaxError as error:
        raise UsageError(f"{name}:{error.lineno}: {error.message}") from None
    except (TemplateError, TypeError, ValueError, ArithmeticError, LookupError, AttributeError) as error:
        frames = [frame for frame in traceback.extract_tb(error.__traceback__) if frame.filename == name]
        line = frames[-1].lineno if frames else 0
        raise UsageError(f"{name}:{line}: {error}") from None


def format_yaml(data: object, *, indent: int | None = None) -> str:
    """Format data as JSON that every YAML parser reads as the same data.

    By default, `json` writes an emoji as two escapes. YAML reads them as two invalid characters.
    """
    text = json.dumps(data, indent=indent, ensure_ascii=False)
    return _NOT_IN_YAML.sub(lambda found: f"\\u{ord(found[0]):04x}", text)
