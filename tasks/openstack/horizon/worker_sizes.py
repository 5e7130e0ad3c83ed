"""Compute the number of workers of Horizon and Apache from a host's memory and processors."""

import re
from dataclasses import dataclass

from nornir_stack import RefusedError

# A process of Horizon needs 150 to 200 MB after some pages (measured: Pss 216 MB together with Apache's own processes).
_PROCESS_BYTES = 200 << 20
_MEMORY_SHARE = 4  # a quarter of the memory, because controllers run many other services
_MIN_PROCESSES = 2
_THREADS = 50  # the requests of a busy user hold threads while they wait for their turn, and must leave some
_THREADS_PER_CHILD = 25
_MIN_CHILDREN = 6  # Apache's default. With fewer, the share of one client of the cloud would take all threads
_MAX_CHILDREN = 16
_CHILD_BYTES = 30 << 20

_DAEMON = re.compile(r"^([ \t]*WSGIDaemonProcess[ \t]+(\S+))(.*)$", re.MULTILINE)
_GROUP = re.compile(r"^[^#\n]*(WSGIProcessGroup|process-group=)", re.MULTILINE)
_ALIAS = re.compile(r"^([ \t]*WSGIScriptAlias[ \t]+\S+[ \t]+\S+)[ \t]*$", re.MULTILINE)


@dataclass(frozen=True)
class WorkerSizes:
    """`processes` and `threads` of Horizon's WSGI, and `children` of Apache's event MPM with 25 threads each."""

    processes: int
    threads: int
    children: int

    @property
    def workers(self) -> int:
        """Apache's MaxRequestWorkers."""
        return self.children * _THREADS_PER_CHILD


def compute_sizes(memory: int, cpus: int) -> WorkerSizes:
    """Return the sizes for a host with this memory in bytes and this number of processors.

    >>> compute_sizes(2 << 30, 4), compute_sizes(16 << 30, 8)
    (WorkerSizes(processes=2, threads=50, children=6), WorkerSizes(processes=16, threads=50, children=16))
    """
    share = memory // _MEMORY_SHARE
    processes = max(_MIN_PROCESSES, min(share // _PROCESS_BYTES, 2 * cpus))
    rest = max(share - processes * _PROCESS_BYTES, share // _MEMORY_SHARE)
    return WorkerSizes(processes, _THREADS, max(_MIN_CHILDREN, min(rest // _CHILD_BYTES, _MAX_CHILDREN)))


def event_config(wanted: WorkerSizes) -> str:
    """Return Apache's configuration of the event MPM (mpm_common(5))."""
    return (
        "<IfModule mpm_event_module>\n"
        f"    ServerLimit {wanted.children}\n"
        f"    ThreadsPerChild {_THREADS_PER_CHILD}\n"
        f"    MaxRequestWorkers {wanted.workers}\n"
        "    MaxConnectionsPerChild 10000\n"
        "</IfModule>\n"
    )


def with_sizes(text: str, wanted: WorkerSizes) -> str:
    r"""Return Horizon's site configuration with new numbers of processes and threads.

    Debian's file declares these processes, but does not use them: without a process group Horizon runs inside Apache's processes. So
    the process group is added.

    >>> with_sizes("WSGIDaemonProcess horizon user=horizon processes=3 threads=10\n", WorkerSizes(5, 10, 4))
    'WSGIDaemonProcess horizon user=horizon processes=5 threads=10\n'

    Raises:
        RefusedError: The file has no WSGIDaemonProcess.
    """
    daemon = _DAEMON.search(text)
    if not daemon:
        raise RefusedError("Horizon's site has no WSGIDaemonProcess, so its workers cannot be set. Add the directive.")

    def replace(match: re.Match[str]) -> str:
        options = match[3]
        for name, value in (("processes", wanted.processes), ("threads", wanted.threads)):
            options, found = re.subn(rf"\b{name}=\d+", f"{name}={value}", options)
            if not found:
                options = f"{options.rstrip()} {name}={value}"
        return match[1] + options

    if not _GROUP.search(text):
        text = _ALIAS.sub(rf"\1 process-group={daemon[2]}", text)
    return _DAEMON.sub(replace, text)
