"""Find the error in the answer of a network device. A device has no exit codes."""

import re

# The device does not know the command, or the user may not run it.
_NOT_UNDERSTOOD = re.compile(
    # IOS, NX-OS, EOS, FRR (also with the name of a daemon in brackets), Comware
    r"%+\s*(\[\w+\] )?(unknown|invalid|incomplete|ambiguous|unrecognized|command incomplete|there is no matched command"
    r"|permission denied|authorization (denied|failed))"
    r"|command authorization failed"  # IOS with TACACS+
    r"|syntax error|unknown command|missing argument|'.*' is ambiguous"  # Junos
    r"|invalid (command|input)|incomplete (command|input)|ambiguous (command|input)"  # VyOS, ProCurve
    r"|error: (unrecognized|incomplete|ambiguous|wrong parameter|too many parameters)",  # Huawei
    re.IGNORECASE,
)
# Devices begin most errors with `%`, and there are too many to list. So every such line counts, unless it is known as a remark.
_REFUSED = re.compile(
    r"%|error[: ]|command rejected|bad (mask|ip address)|invalid |(set|delete|commit) failed|configuration path.*not valid",
    re.IGNORECASE,
)
_REMARK = re.compile(
    r"%+\s*(warning|note|info|[\w-]+-\d-\w+\s?:"  # the last is a message of syslog, such as %SYS-5-CONFIG_I:
    r"|applying|creating|generating|the key modulus|portfast|access vlan does not exist|default route without gateway"  # IOS
    r"|interface .* (disabled|removed)"  # IOS, when an interface joins a VRF
    r"|no matching route to delete|refusing to remove a non-existent route"  # IOS and FRR: the route is already gone
    r"|configuration applied|no changes found)",  # FRR
    re.IGNORECASE,
)
# An error follows the command and a line with `^`. Later lines are content, such as a log that quotes an error.
_FIRST_LINES = 3


def read_error(output: str) -> str:
    """Return the error in the output of a show command, or ''."""
    for line in _lines(output)[:_FIRST_LINES]:
        if _NOT_UNDERSTOOD.match(line):
            return line
    return ""


def change_error(output: str) -> str:
    """Return the errors in the answer to one line of configuration, or ''."""
    errors = [line for line in _lines(output) if _NOT_UNDERSTOOD.match(line) or _REFUSED.match(line)]
    return " ".join(line for line in errors if not _REMARK.match(line))


def _lines(output: str) -> list[str]:
    return [line.strip() for line in output.splitlines() if line.strip()]
