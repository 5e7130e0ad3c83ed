"""The operator's options win over ours: those of `config: files:` in each task that writes a file, and those on the host over defaults."""

from nornir.core.inventory import Host

from nornir_stack import Node, RefusedError, read_text, settings_of
from nornir_stack.remote_files.ini import edit_ini, get_values, section_id
from nornir_stack.secret import trace_secrets
from nornir_stack.tasks.openstack.config.reserved_options import is_reserved
from nornir_stack.tasks.openstack.config.settings import ConfigSettings, Sections
from nornir_stack.tasks.openstack.config.values import format_values
from nornir_stack.tasks.openstack.services.common_options import merge_sections
from nornir_stack.tasks.openstack.services.registry import dialect_of
from nornir_stack.tasks.openstack.services.service_definition import Files


def declared_options(host: Host, path: str) -> Sections:
    """Return the options that the inventory declares for a file, with the names of sections as its service compares them."""
    sections = settings_of(host, ConfigSettings).files.get(path, {})
    return merge_sections(*({section_id(name, dialect_of(path)): options} for name, options in sections.items()))


def with_declared(host: Host, path: str, sections: Sections) -> Sections:
    """Return the options of a task, overridden and completed by the declared ones.

    Raises:
        RefusedError: The inventory declares another value for an option that the task cannot do without.
    """
    for section, option in _conflicts(host, path, sections):
        if is_reserved(path, section, option):
            raise _conflict_error(host, path, section, option)
    return merge_sections(sections, declared_options(host, path))


def with_declared_text(host: Host, path: str, text: str) -> str:
    """Return the text of a file with the declared options."""
    return with_options(path, text, declared_options(host, path))


def with_options(path: str, text: str, sections: Sections) -> str:
    """Return the text of a file with these options."""
    dialect = dialect_of(path)
    return trace_secrets(lambda: edit_ini(text, format_values(text, sections, dialect=dialect), dialect=dialect))


def require_as_declared(host: Host, path: str, sections: Sections) -> None:
    """Raise RefusedError if the inventory declares another value for one of these options.

    This is for values that must not give way silently: those that the operator asks for, and lists that need a further item.
    """
    for section, option in _conflicts(host, path, sections):
        raise _conflict_error(host, path, section, option)


def _conflicts(host: Host, path: str, sections: Sections) -> list[tuple[str, str]]:
    """List the section and the name of each option for which the inventory declares another value."""
    declared, dialect = declared_options(host, path), dialect_of(path)
    conflicts = []
    for section, options in sections.items():
        theirs = declared.get(section_id(section, dialect), {})
        for option in options:
            if option not in theirs:
                continue
            declared_text = with_options(path, "", {section: {option: theirs[option]}})
            own_text = with_options(path, declared_text, {section: {option: options[option]}})
            values = [get_values(text, section, option, dialect=dialect) for text in (declared_text, own_text)]
            if _items(values[0]) != _items(values[1]):
                conflicts.append((section, option))
    return conflicts


def _items(values: tuple[str, ...]) -> list[str]:
    """Split values at commas and spaces, so that `a, b` equals `a,b`."""
    return " ".join(values).replace(",", " ").split()


def _conflict_error(host: Host, path: str, section: str, option: str) -> RefusedError:
    return RefusedError(
        f"{host.name}: this command needs another value of [{section}] {option} in {path} than the inventory declares. Correct"
        " or remove the option in config.files."
    )


def with_defaults(node: Node, configuration: Files, defaults: Files) -> Files:
    """Add those of the defaults to a configuration that the host's files do not set yet."""
    merged = dict(configuration)
    for path, sections in defaults.items():
        text = read_text(node, path)
        for section, options in sections.items():
            missing = {key: value for key, value in options.items() if not get_values(text, section, key)}
            if missing:
                merged[path] = merge_sections(merged.get(path, {}), {section: missing})
    return merged
