"""Convert values of the inventory to those of a configuration file, and back."""

import re
from collections.abc import Mapping

from nornir_stack import Secret, UsageError
from nornir_stack.remote_files.ini import Dialect, get_values, parse_ini, section_id
from nornir_stack.tasks.openstack.config.settings import Sections
from nornir_stack.tasks.openstack.settings import Value

# oslo_config.types.Boolean
_TRUE = frozenset({"true", "1", "on", "yes"})
_FALSE = frozenset({"false", "0", "off", "no"})
# References to other options in oslo.config: $name, ${name}, $section.name. $$ is a dollar sign.
_REFERENCE = re.compile(r"\$(?:(?P<escaped>\$)|\{(?P<braced>[_a-z][._a-z0-9]*)\}|(?P<plain>[_a-z][._a-z0-9]*))", re.IGNORECASE)


def format_values(text: str, sections: Sections, *, dialect: Dialect) -> dict[str, dict[str, tuple[str, ...]]]:
    """Return the options as `edit_ini` needs them.

    A value that the file `text` writes differently, such as `True` for `true` or `16` for `16.0`, stays as it is.
    """
    current = parse_ini(text, dialect=dialect)
    return {
        section: {
            option: _format_value(value, _current_values(current, section, option, dialect), dialect)
            for option, value in options.items()
        }
        for section, options in sections.items()
    }


def _current_values(
    current: Mapping[str, Mapping[str, tuple[str, ...]]], section: str, option: str, dialect: Dialect
) -> tuple[str, ...]:
    return current.get(section_id(section, dialect), {}).get(option, ())


def _format_value(value: Value, current: tuple[str, ...], dialect: Dialect) -> tuple[str, ...]:
    if value is None:
        return ()
    if isinstance(value, tuple | list):
        return tuple(str(one) for one in value)
    if isinstance(value, Secret):
        return (escape_secret(value.reveal(), dialect),)
    if isinstance(value, bool):
        same = _TRUE if value else _FALSE
        return current if len(current) == 1 and current[0].lower() in same else (str(value).lower(),)
    if isinstance(value, float) and value.is_integer() and current == (str(int(value)),):
        return current
    return (str(value),)


def escape_secret(secret: str, dialect: Dialect) -> str:
    """Return a secret as the file must have it, so that the service reads the secret unchanged.

    Other values may refer to options by `$`. A secret may not.

    >>> escape_secret("pa$$word", "oslo"), escape_secret("pa%(x", "paste")
    ('pa$$$$word', 'pa%%(x')

    Raises:
        UsageError: oslo.config cannot read such a secret at all.
    """
    if dialect == "oslo":
        if "\\$" in secret:
            raise UsageError(r"The secret contains \$, which oslo.config always reads as $. Choose another secret.")
        escaped = secret.replace("$", "$$")
    else:
        # Swift and PasteDeploy only interpolate values that contain "%(".
        escaped = secret.replace("%", "%%") if "%(" in secret else secret
    if escaped != secret:
        Secret(literal=escaped).reveal()  # From now on this form is redacted too.
    return escaped


def interpolate(text: str, section: str, value: str, address: str, depth: int = 4) -> str:
    """Replace references to other options in a value, as oslo.config does.

    Args:
        text: The configuration file.
        section: The section of the value. References without a section mean this section or DEFAULT.
        value: The value. Unknown references stay as they are.
        address: The host's address, which is the default of `my_ip`.
        depth: How many references to follow one after the other.
    """

    def replace(match: re.Match[str]) -> str:
        name = match["braced"] or match["plain"] or ""
        group, _, option = name.rpartition(".")
        found = get_values(text, group or section, option) or get_values(text, "DEFAULT", name)
        if not found and name == "my_ip" and address:
            found = (address,)
        if match["escaped"] or not found or not depth:
            return match[0].replace("$$", "$")
        return interpolate(text, section, found[-1], address, depth - 1)

    return _REFERENCE.sub(replace, value)
