"""Send the messages of scheduled jobs by mail and to chats, and tell a dead man's switch that a job has succeeded.

The settings are `schedule` in defaults.yaml. URLs have tokens and passwords, so they are secrets, and no error shows them.
"""

import logging
import shutil
import subprocess
import urllib.error
import urllib.request
from collections.abc import Callable, Sequence
from email.message import EmailMessage
from http.client import HTTPException

from nornir_stack.errors import NornirStackError, SecretError, UsageError
from nornir_stack.inventory.schedule_settings import ScheduleData
from nornir_stack.redaction.masking import redact
from nornir_stack.secret import Secret

_SECONDS = 30
_SENDMAIL = "/usr/sbin/sendmail"  # not in the PATH of users
NO_SENDMAIL = "schedule.mail_to: this machine has no sendmail. Install a mail server, or use schedule.notify with mailtos://."
NO_APPRISE = (
    "schedule.notify needs the package apprise. "
    "Run scripts/install notify, or in your environment: pip install 'nornir-stack[notify]'"
)


def notify(settings: ScheduleData, message: str) -> list[str]:
    """Send a message through all channels of the inventory. Its first line is the subject.

    Returns:
        An error for each channel that failed. The message has arrived if at least one channel works.

    Raises:
        NornirStackError: No channel works.
    """
    channels: list[Callable[[str], None]] = []
    if recipients := settings.mail_to:
        channels.append(lambda text: send_mail(recipients, text))
    channels += [lambda text, url=url: send_to_chat(url, text) for url in settings.notify]
    errors = []
    for channel in channels:
        try:
            channel(message)
        except NornirStackError as error:
            errors.append(str(error))
    if errors and len(errors) == len(channels):
        raise NornirStackError("\n".join(["The message was not delivered. The next run sends it again.", *errors]))
    return errors


def find_sendmail() -> str | None:
    """Return the path of this machine's `sendmail`, if it has one."""
    return shutil.which("sendmail") or shutil.which(_SENDMAIL)


def send_mail(recipients: Sequence[str], text: str) -> None:
    """Send a mail with this machine's `sendmail`, which every mail server provides. Raise NornirStackError if it fails."""
    mail = EmailMessage()
    mail["To"] = ", ".join(recipients)
    mail["Subject"] = text.partition("\n")[0]
    mail["Auto-Submitted"] = "auto-generated"  # RFC 3834: no vacation replies
    mail.set_content(text)
    program = find_sendmail() or _SENDMAIL
    try:
        subprocess.run([program, "-t", "-i"], input=mail.as_bytes(), capture_output=True, check=True, timeout=_SECONDS)
    except FileNotFoundError:
        raise NornirStackError(NO_SENDMAIL) from None
    except subprocess.CalledProcessError as error:
        reason = error.stderr.decode(errors="replace").strip()
        raise NornirStackError(f"schedule.mail_to: sendmail failed: {redact(reason)}") from None
    except (OSError, subprocess.TimeoutExpired) as error:
        raise NornirStackError(f"schedule.mail_to: sendmail failed: {type(error).__name__}") from None


def send_to_chat(url: Secret, text: str) -> None:
    """Send a message to the service of an Apprise URL: Slack, Matrix, Teams, a mail server and many others.

    Raises:
        UsageError: Apprise is not installed.
        NornirStackError: The URL is wrong, or the service did not accept the message.
    """
    try:
        import apprise  # noqa: PLC0415  optional
    except ImportError:
        raise UsageError(NO_APPRISE) from None
    title, _, body = text.partition("\n")
    address = url.reveal()
    logging.getLogger("apprise").propagate = False  # it logs wrong URLs with their tokens
    with apprise.LogCapture(level=logging.WARNING, fmt="%(message)s") as log:  # type: ignore[no-untyped-call]
        channel = apprise.Apprise.instantiate(address)
        if channel is None:  # the log has the address
            raise NornirStackError(
                f"schedule.notify: {url.reference} is not an Apprise URL, such as slack://TOKEN or mailtos://USER:PASSWORD@HOST"
            )
        log.truncate(0)
        if channel.overflow_mode == apprise.OverflowMode.UPSTREAM:  # the service would refuse a long message, at each run
            channel.overflow_mode = apprise.OverflowMode.SPLIT
        if 0 < channel.title_maxlen < len(title.encode()):  # Apprise cuts the title
            body = text
        if not channel.notify(title=title, body=body or title, body_format=apprise.NotifyFormat.TEXT):
            raise NornirStackError(
                f"schedule.notify: {url.reference}: {' '.join(redact(log.getvalue()).split()) or 'not delivered'}"
            )


def ping(url: Secret) -> None:
    """Request the URL of a dead man's switch, which warns if the requests stop. Raise NornirStackError if that fails."""
    address = url.reveal()
    if not address.startswith(("http://", "https://")):
        raise SecretError(f"schedule.ping: {url.reference} is not an http:// or https:// URL")
    try:
        with urllib.request.urlopen(address, timeout=_SECONDS):  # noqa: S310  the scheme was checked
            pass
    except urllib.error.HTTPError as error:
        error.close()
        raise NornirStackError(f"schedule.ping: {url.reference}: HTTP status {error.code}") from None
    except (OSError, ValueError, HTTPException) as error:  # their texts can have a part of the URL
        raise NornirStackError(f"schedule.ping: {url.reference}: {type(error).__name__}") from None
