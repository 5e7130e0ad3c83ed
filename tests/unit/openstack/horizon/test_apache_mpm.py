"""Apache's MPM and numbers of workers on Debian and Red Hat."""

import pytest

from nornir_stack.errors import RefusedError
from nornir_stack.tasks.openstack.horizon.apache_mpm import (
    MPMS,
    ApacheState,
    Mpm,
    enable_mpm,
    find_running_mpm,
    must_change,
    parse_mods_enabled,
    parse_mpm_conf,
    parse_php_lines,
    parse_php_links,
)
from nornir_stack.tasks.openstack.horizon.tune import PageTiming, parse_apache_state, parse_timing
from nornir_stack.tasks.openstack.horizon.worker_sizes import WorkerSizes, compute_sizes, event_config, with_sizes
from nornir_stack.tasks.openstack.proxies.request_limits import HTTPS_SHARE, OBJECTS_SHARE

# the file of CentOS 7's httpd
RHEL = """\
# Select the MPM module which should be used by uncommenting exactly
# one of the following LoadModule lines:

# prefork MPM: Implements a non-threaded, pre-forking web server
# See: http://httpd.apache.org/docs/2.4/mod/prefork.html
LoadModule mpm_prefork_module modules/mod_mpm_prefork.so

# worker MPM: Multi-Processing Module implementing a hybrid
#
#LoadModule mpm_worker_module modules/mod_mpm_worker.so

# event MPM: A variant of the worker MPM
#LoadModule mpm_event_module modules/mod_mpm_event.so
"""
# The file of the operators' notebook: one line was added, but the other one stayed. httpd does not start with it.
TWO = RHEL + "LoadModule mpm_event_module modules/mod_mpm_event.so\n"
PHP_7 = "LoadModule php5_module modules/libphp5.so\n"
PHP_8 = "<IfModule prefork.c>\n  LoadModule php_module modules/libphp.so\n</IfModule>\n"


@pytest.mark.parametrize("to", MPMS)
@pytest.mark.parametrize("text", [RHEL, TWO])
def test_exactly_one_mpm_is_enabled(text: str, to: Mpm) -> None:
    """Exactly one MPM is enabled afterwards. All comments stay, and a second run changes nothing."""
    new = enable_mpm(text, to)
    assert parse_mpm_conf(new) == (to,)
    assert new.count(f"\nLoadModule mpm_{to}_module") == 1
    assert enable_mpm(new, to) == new
    assert [line for line in new.splitlines() if "LoadModule mpm" not in line] == [
        line for line in text.splitlines() if "LoadModule mpm" not in line
    ]


def test_enabled_mpms() -> None:
    """Links show the MPM on Debian, and lines of a file on Red Hat. Two enabled MPMs are found."""
    assert parse_mpm_conf(TWO) == ("event", "prefork")
    assert parse_mods_enabled(("alias.load", "mpm_prefork.conf", "mpm_prefork.load")) == ("prefork",)
    assert parse_mods_enabled(()) == ()


def test_a_file_without_the_line() -> None:
    """A missing line is refused, not added."""
    with pytest.raises(RefusedError, match="no line for mpm_event_module"):
        enable_mpm("LoadModule mpm_prefork_module x\n", "event")


def test_php_within_apache() -> None:
    """PHP modules are found on both families, except those that only prefork loads."""
    assert parse_php_links(("php8.2.load", "php8.2.conf", "mpm_prefork.load")) == ("php8.2",)
    assert parse_php_lines(PHP_7) == ("php5_module",)
    assert parse_php_lines(PHP_8) == ()
    assert parse_php_lines(f"#{PHP_7}") == ()


@pytest.mark.parametrize(
    ("now", "to", "expected"),
    [
        (ApacheState(("event",), "event"), "event", False),
        (ApacheState(("prefork",), "prefork"), "event", True),
        (ApacheState(("event", "prefork"), None), "event", True),
        (ApacheState((), None), "event", True),
        (ApacheState(("event",), None, ("php8.2",)), "prefork", True),
    ],
)
def test_when_a_change_is_needed(now: ApacheState, to: Mpm, *, expected: bool) -> None:
    """A change is necessary for no MPM, several MPMs, or another one."""
    assert must_change(now, to) is expected


def test_php_that_needs_prefork() -> None:
    """PHP inside Apache refuses the change, and the error names php=fpm."""
    with pytest.raises(RefusedError, match=r"php8\.2.*only works with prefork\. Use php=fpm"):
        must_change(ApacheState(("prefork",), "prefork", ("php8.2",)), "event")


@pytest.mark.parametrize(("gib", "cpus"), [(1, 1), (2, 4), (4, 4), (16, 8), (64, 32)])
def test_workers_fit_into_a_quarter_of_the_memory(gib: int, cpus: int) -> None:
    """Workers use at most a quarter of the memory, but there are at least two."""
    wanted = compute_sizes(gib << 30, cpus)
    assert 2 <= wanted.processes <= max(2, 2 * cpus)
    assert wanted.processes == 2 or wanted.processes * (200 << 20) <= (gib << 30) / 4
    assert wanted.processes * wanted.threads > HTTPS_SHARE
    assert wanted.workers > HTTPS_SHARE + OBJECTS_SHARE
    assert f"MaxRequestWorkers {wanted.children * 25}\n" in event_config(wanted)


def test_workers_of_the_dashboard() -> None:
    """Existing numbers change, missing ones are added, and all else stays."""
    text = "Alias /x /y\nWSGIDaemonProcess horizon user=horizon processes=3 display-name=%{GROUP}\nWSGIScriptAlias / /z\n"
    new = with_sizes(text, WorkerSizes(5, 10, 4))
    assert new.splitlines()[1] == "WSGIDaemonProcess horizon user=horizon processes=5 display-name=%{GROUP} threads=10"
    assert new.splitlines()[2] == "WSGIScriptAlias / /z process-group=horizon"
    assert with_sizes(new, WorkerSizes(5, 10, 4)) == new
    grouped = f"{text}WSGIProcessGroup horizon\n"
    assert with_sizes(grouped, WorkerSizes(5, 10, 4)).splitlines()[2:] == grouped.splitlines()[2:]
    with pytest.raises(RefusedError):
        with_sizes("WSGIScriptAlias / /z\n", WorkerSizes(5, 10, 4))


def test_what_the_look_prints() -> None:
    """The running MPM follows from the process, not from the files."""
    debian = "\x1enames\nmpm_prefork.load\nphp8.2.load\n\x1empm\n\x1emodules\n\x1emaps\nmod_mpm_event.so\n"
    assert parse_apache_state(debian) == ApacheState(("prefork",), "event", ("php8.2",))
    redhat = f"\x1enames\n00-mpm.conf\n\x1empm\n{RHEL}\x1emodules\n{RHEL}{PHP_7}\x1emaps\n"
    assert parse_apache_state(redhat) == ApacheState(("prefork",), None, ("php5_module",), RHEL)
    assert find_running_mpm("mod_mpm_worker.so\n") == "worker"


def test_pages_are_measured() -> None:
    """The first request is separate, since it may start a process. The median of the others counts."""
    assert parse_timing("u", "200 5.5\n200 0.1\n200 0.3\n200 0.2\n") == PageTiming("u", 200, 5.5, 0.2)
    assert parse_timing("u", "") == PageTiming("u", 0, 0.0, 0.0)
