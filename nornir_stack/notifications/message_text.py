"""The text of the messages that go to mail, Slack and other chats."""

from collections.abc import Sequence

from nornir_stack.notifications.problems import Incident, Problems
from nornir_stack.text import format_duration, join_words

MAX_LINES = 12


def format_title(part: str, what: str, incident: Incident) -> str:
    """Return the first line of a message, and the table if the effect has one. A phone shows only the beginning."""
    title = f"{part}: {what} since {incident.started}"
    if not incident.effect:
        return title
    headline, *table = incident.effect.splitlines()
    return "\n".join([f"{headline} ({title})", *table])


def format_end(part: str, incident: Incident, now: Problems, at: float) -> str:
    """Say that a problem is solved, or that a service or its hosts are back and which problems remain."""
    duration = format_duration(at - incident.since)
    if not (incident.is_outage or incident.down):
        return "\n".join([f"{part}: solved after {duration}", *_shortened([f"  was: {line}" for line in incident.lines], 3)])
    lines = [f"was: {_headline(incident.effect)}"]
    if incident.held:
        lines.append(f"failed meanwhile, and not repeated yet: {', '.join(incident.held)}")
    lines += [f"remains: {line}" for line in (_headline(now.effect), *now.lines) if line]
    if incident.is_outage:
        return format_message(f"Outage over after {duration} ({part})", lines, now)
    return format_message(f"Back in service after {duration}: {join_words(incident.down)} ({part})", lines, now)


def _headline(effect: str) -> str:
    return effect.partition("\n")[0]


def format_message(title: str, lines: Sequence[str], now: Problems) -> str:
    text = [title, *_shortened([f"  {line}" for line in lines])]
    if now.lines and now.commands:
        text += ["What to do:", *(f"  {command}" for command in now.commands)]
    return "\n".join(text)


def _shortened(lines: list[str], most: int = MAX_LINES) -> list[str]:
    more = len(lines) - most
    return [*lines[:most], f"  and {more} more lines"] if more > 1 else lines
