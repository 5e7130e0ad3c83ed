"""Options for which the choice of an operator wins over ours."""

from nornir_stack import Node, read_text
from nornir_stack.remote_files.ini import get_values
from nornir_stack.tasks.openstack.services.common_options import merge_sections
from nornir_stack.tasks.openstack.services.service import Files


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
