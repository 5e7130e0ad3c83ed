"""Define the command line of `nornir-stack`.

This module imports nothing heavy, so `--help` is fast.
"""

from __future__ import annotations

import argparse
import os
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING

from nornir_stack.cli.completion import (
    complete_folders,
    complete_hosts,
    complete_jobs,
    complete_limit,
    complete_names,
    complete_parameters,
    complete_runs,
)
lazy from nornir_stack.values import parse_duration, parse_whole_number

if TYPE_CHECKING:
    from collections.abc import Callable


def _formatter(prog: str) -> argparse.HelpFormatter:
    return argparse.RawDescriptionHelpFormatter(prog, max_help_position=24)


LAB_VERBS = {
    "up": "boot the hosts that do not run",
    "down": "stop all hosts and remove their files",
    "status": "list the hosts with state and address, and the saves",
    "ssh": "open a shell on a host, or run a command there",
    "kill": "stop hosts immediately, like a power failure",
    "stop": "shut down hosts",
    "start": "boot stopped hosts",
    "disconnect": "disconnect hosts from the network",
    "reconnect": "reconnect all hosts to the network",
    "reset": "boot hosts from their image again, without their changes",
    "save": "save all hosts under a name, so that you can go back. They pause meanwhile",
    "load": "replace all hosts with those of a save, and boot them",
}

# What the verbs that take hosts did with them
LAB_RESULTS = {
    "kill": "Killed",
    "stop": "Shut down",
    "start": "Booted",
    "disconnect": "Disconnected",
    "reset": "Booted with a new disk:",
}


def build() -> argparse.ArgumentParser:
    """Build the parser. The result's `command` names the module of nornir_stack.cli that runs the command."""
    parser = argparse.ArgumentParser(
        "nornir-stack",
        description="Run your own cloud on a few machines, safely.",
        epilog="""\
examples:
  nornir-stack init cloud                 write a first inventory
  nornir-stack list                       show what you can run
  nornir-stack run galera.deploy --help   show the parameters of a chain
  nornir-stack run galera.deploy          run a chain on the hosts of ./inventory
  nornir-stack check galera.deploy        show what would change (for cron)
  nornir-stack report --html report.html  write the last report as a web page

exit codes:
  0    all hosts are in the desired state
  1    a host failed or was not reached
  2    wrong usage, or errors in the inventory
  3    changes are pending, or there are warnings
  4    another run holds a lock
  130  interrupted""",
        formatter_class=_formatter,
        allow_abbrev=False,
    )
    parser.add_argument("--version", action="store_true", help="print the version")
    commands = parser.add_subparsers(dest="command", metavar="COMMAND")
    _init(commands)
    _run(commands)
    _exec(commands)
    _list(commands)
    _inventory(commands)
    _report(commands)
    _lab(commands)
    _lock(commands)
    _schedule(commands)
    completion = _command(commands, "completion", "print the completion script for a shell", _COMPLETION)
    completion.add_argument("shell", choices=("bash", "zsh", "fish"))
    return parser


_COMPLETION = """\
examples:
  nornir-stack completion bash > /etc/bash_completion.d/nornir-stack
  nornir-stack completion zsh > ~/.zfunc/_nornir-stack      (put `fpath+=~/.zfunc` before compinit)
  nornir-stack completion fish > ~/.config/fish/completions/nornir-stack.fish"""


def _command(
    commands: argparse._SubParsersAction[argparse.ArgumentParser],
    name: str,
    text: str,
    epilog: str = "",
    *,
    add_help: bool = True,
) -> argparse.ArgumentParser:
    return commands.add_parser(
        name,
        help=text,
        description=f"{text[0].upper()}{text[1:]}.",
        epilog=epilog,
        formatter_class=_formatter,
        allow_abbrev=False,
        add_help=add_help,
    )


def _complete(argument: argparse.Action, completer: Callable[..., list[str]]) -> None:
    argument.completer = completer  # type: ignore[attr-defined]  # argcomplete's interface


def _add_inventory(parser: argparse.ArgumentParser) -> None:
    folder = parser.add_argument(
        "-i",
        "--inventory",
        metavar="PATH",
        type=os.path.expanduser,  # no shell does this for `--inventory=~/a`, or for a variable of a crontab
        default=os.environ.get("NORNIR_STACK_INVENTORY", "inventory"),
        help="inventory folder, or Nornir's config.yaml (default: $NORNIR_STACK_INVENTORY or ./inventory)",
    )
    _complete(folder, complete_folders)


class _OnlyOnce(argparse.Action):
    """Refuse a second use of an option. argparse would keep only the last value."""

    def __call__(self, parser: argparse.ArgumentParser, args: argparse.Namespace, value: object, _: str | None = None) -> None:
        if (first := getattr(args, self.dest)) is not None:
            option = self.option_strings[0]
            parser.error(f"{option} is given twice. Write one list: {option}={first},{value}")
        setattr(args, self.dest, value)


def _add_limit(parser: argparse.ArgumentParser, text: str) -> None:
    limit = parser.add_argument(
        "--limit",
        action=_OnlyOnce,
        metavar="HOSTS",
        help=f"{text}. Also patterns, keys and intersections: 'web*&rack=a'. Exclude with a minus: --limit=-db3",
    )
    _complete(limit, complete_limit)


def _init(commands: argparse._SubParsersAction[argparse.ArgumentParser]) -> None:
    init = _command(
        commands,
        "init",
        "write a first inventory, with a script, a notebook and a schedule",
        """\
No file is overwritten, and no host is changed.

examples:
  nornir-stack init cloud                             a template with comments
  nornir-stack init cloud --cloud                     a cloud on one machine. It asks five questions
  nornir-stack init fleet --hosts web1,admin@web2     plain hosts, without a role
  nornir-stack init cloud --from-ansible hosts.ini    the hosts and groups of an Ansible inventory
  nornir-stack init cloud --from-libvirt qemu+ssh://root@hv1/system
  nornir-stack init cloud --from-galera root@db1
  nornir-stack init cloud --from-openstack mycloud""",
    )
    init.add_argument("folder", metavar="DIR", help="a new folder, or one without these files")
    source = init.add_mutually_exclusive_group()
    source.add_argument(
        "--hosts", metavar="LIST", help="plain hosts with commas between them, each as [NAME=][USER@]ADDRESS[:PORT]"
    )
    source.add_argument(
        "--from-ansible", metavar="FILE", help="convert an Ansible inventory: a file, a folder or a plugin's configuration"
    )
    source.add_argument("--from-libvirt", metavar="URI", help="describe a hypervisor with its networks, storage pools and VMs")
    source.add_argument(
        "--from-galera", metavar="HOST", help="describe the running Galera cluster of this member, with all its members"
    )
    source.add_argument(
        "--from-openstack", metavar="CLOUD", help="list the hosts of a running cloud, by its name in clouds.yaml"
    )
    source.add_argument(
        "--cloud", action="store_true", help="describe a new cloud on one or three machines, for site.deploy_cloud"
    )
    answers = init.add_argument_group(
        "answers for --cloud", "The command reads the machine. In a terminal, it asks for the rest."
    )
    answers.add_argument("--name", help="the cloud's name (default: that of the folder)")
    answers.add_argument("--address", help="the machine's address for SSH, or a list of three (default: this machine)")
    answers.add_argument(
        "--public-addresses",
        metavar="ADDRESSES",
        help="for the dashboard and for instances: a block such as 203.0.113.8/29, or a list (default: private ones)",
    )
    answers.add_argument(
        "--uplink",
        choices=("bridged", "routed", "proxy_arp", "nat"),
        help="how the public addresses reach the cloud (default: what suits the machine)",
    )
    answers.add_argument(
        "--interface", help="the NIC at which the public addresses arrive (default: that of the default route)"
    )
    answers.add_argument(
        "--data-interface", metavar="NIC", help="what connects three machines with each other: eno2, or a VLAN such as eno1.99"
    )
    answers.add_argument("--host-name", help="the machine's host name (default: its own)")
    answers.add_argument("--memory", metavar="GIB", help="memory of the machine (default: what it has)")
    answers.add_argument(
        "--disk", metavar="GIB", help="space for Ceph, which has images, volumes and instances (default: up to 100)"
    )
    answers.add_argument(
        "--backups",
        metavar="PLACE",
        help="/FOLDER, HOST:/FOLDER or https://ACCESS_KEY@SERVER/BUCKET (default: a folder of the machine)",
    )


def _run(commands: argparse._SubParsersAction[argparse.ArgumentParser]) -> None:
    run = _command(
        commands,
        "run",
        "run a chain or a task",
        """\
`nornir-stack run NAME --help` shows the parameters of a chain or task. Separate the values of a list with commas, or
repeat the parameter. A public key keeps its commas. If another value has one, write JSON: name='["a,b"]'.
Pass a secret as a reference: name=env:VARIABLE or name=file:PATH.

Ctrl-C stops the run after the running steps. A second Ctrl-C aborts them. Both print the report.

examples:
  nornir-stack run galera.deploy lost=db3             with a parameter
  nornir-stack run galera.deploy --dry-run            show what would change
  nornir-stack run galera.deploy --ask                show what would change, and ask before the run
  nornir-stack run system.swap_file --limit db size=2G  run one task on the hosts of a role
  nornir-stack run my_package.chains:nightly --limit=-db3 --json night.json""",
        add_help=False,
    )
    _running(run)
    run.add_argument("--dry-run", action="store_true", help="change nothing, show what would change")
    run.add_argument(
        "--wait", type=_duration, default=10.0, metavar="SECONDS", help="wait for the lock of another run (default: 10)"
    )
    run.add_argument("--ask", action="store_true", help="show what would change, and ask before anything is changed")
    check = _command(
        commands,
        "check",
        "show what a run would change, for cron",
        """\
Exit code 0: no changes. Exit code 3: changes are pending.

examples:
  nornir-stack check galera.deploy
  nornir-stack check galera.deploy --quiet        in a crontab: print only what is new""",
        add_help=False,
    )
    _running(check)
    check.set_defaults(dry_run=True, wait=0.0, ask=False)
    explain = _command(
        commands,
        "explain",
        "show the steps, checks and hosts of a chain, without contacting a host",
        """\
Most chains choose their stages when they have read the hosts. `run --dry-run` shows them.

examples:
  nornir-stack explain galera.deploy
  nornir-stack explain galera.remove_member member=db3""",
        add_help=False,
    )
    _naming(explain)


def _exec(commands: argparse._SubParsersAction[argparse.ArgumentParser]) -> None:
    execute = _command(
        commands,
        "exec",
        "run a shell command on hosts",
        """\
Hosts with the same output are shown together. The command runs as root, in sh, on all hosts at the same time. If it can restart a
service or a host, the hosts of a role run it one after the other.

Do not write a password into the command. Other users of the host can read it.

examples:
  nornir-stack exec uptime                            on all hosts
  nornir-stack exec 'df -h / | tail -1' --limit db    on the hosts of a role
  nornir-stack exec 'journalctl -u mariadb -n 5' --limit db1 --read-only""",
    )
    execute.add_argument("script", metavar="COMMAND", help="a shell command, in quotes if it has more than one word")
    _add_inventory(execute)
    _add_limit(execute, "run only on these hosts and roles: db,lb1")
    execute.add_argument(
        "--read-only",
        action="store_true",
        help="the command changes nothing, so it may run while another run works on the hosts",
    )
    _add_timeout(execute, "end the command on a host after this time (default: 900)", default=900.0)
    _add_forks(execute)
    _add_output(execute)
    _add_verbose(execute, "-vv: show each command that is sent to a host, and its answer")


def _naming(parser: argparse.ArgumentParser) -> None:
    """Add the name and the parameters of a chain or task, and the hosts."""
    name = parser.add_argument("name", nargs="?", metavar="NAME", help="a chain or task from `list`, or module:function")
    _complete(name, complete_names)
    words = parser.add_argument("words", nargs="*", metavar="name=value", help="parameters of the chain or task")
    _complete(words, complete_parameters)
    parser.set_defaults(parser=parser)
    parser.add_argument("-h", "--help", action="store_true", dest="wants_help", help="show this help, or the help of NAME")
    _add_inventory(parser)
    _add_limit(parser, "change only these hosts and roles: db,lb1. Chains still read all hosts")


def _running(parser: argparse.ArgumentParser) -> None:
    _naming(parser)
    _add_timeout(parser, "end each task on a host after this time. Copying a database can take hours")
    _add_forks(parser)
    _add_output(parser)
    parser.add_argument("--json", metavar="FILE", help="also write the report as JSON (`-`: to stdout, without the tables)")
    _add_verbose(
        parser, "show every stage, change, diff and field. -vv: also each command that is sent to a host, and its answer"
    )
    parser.add_argument(
        "--quiet",
        action="store_true",
        help="for cron: print only a new problem, a changed one, and that it is solved",
    )


def _add_timeout(parser: argparse.ArgumentParser, text: str, default: float | None = None) -> None:
    parser.add_argument("--timeout", type=partial(_duration, allow_zero=False), default=default, metavar="SECONDS", help=text)


def _add_forks(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--forks", type=_count, metavar="N", help="work on at most N hosts at the same time (default: 50)")


def _add_verbose(parser: argparse.ArgumentParser, text: str) -> None:
    parser.add_argument("-v", "--verbose", action="count", default=0, help=text)


def _add_output(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "--output",
        choices=("table", "json", "yaml", "junit"),
        default="table",
        help="format of the report on stdout: table, json, yaml, or junit for CI systems (default: table)",
    )


def _duration(text: str, *, allow_zero: bool = True) -> float:
    with suppress(ValueError):
        seconds = parse_duration(text, bare_unit="s")
        if seconds or allow_zero:
            return seconds
    raise argparse.ArgumentTypeError(f"'{text}' is not a number of seconds, such as 90, or a duration such as 5m")


def _count(text: str) -> int:
    with suppress(ValueError):
        count = parse_whole_number(text)
        if count > 0:
            return count
    raise argparse.ArgumentTypeError(f"'{text}' is not a number of hosts, such as 5")


def _list(commands: argparse._SubParsersAction[argparse.ArgumentParser]) -> None:
    listing = _command(commands, "list", "list chains and tasks")
    part = listing.add_argument(
        "part", nargs="?", default="", metavar="PART", help="show only names with this part, and their parameters"
    )
    _complete(part, complete_names)
    listing.add_argument("--all", action="store_true", help="show all names, not only the common ones")
    listing.add_argument("--json", action="store_true", help="print JSON")


def _inventory(commands: argparse._SubParsersAction[argparse.ArgumentParser]) -> None:
    inventory = _command(commands, "inventory", "check or show the inventory, or help editors with it")
    verbs = inventory.add_subparsers(dest="verb", metavar="VERB", required=True)
    check = _command(verbs, "check", "check all files without contacting a host")
    show = _command(verbs, "show", "list the hosts, or show the settings of one host")
    _complete(show.add_argument("host", nargs="?", metavar="HOST"), complete_hosts)
    show.add_argument("--network", action="store_true", help="show the address plan")
    show.add_argument("--diagram", action="store_true", help="print the networks as a Mermaid diagram")
    show.add_argument("--observe", action="store_true", help="read the hosts and show differences from the plan")
    sync = _command(verbs, "sync", "show the instances of the cloud that are not declared, and those that are missing")
    schema = _command(verbs, "schema", "write the JSON schema with which editors complete and check the files")
    for one in (check, show, sync, schema):
        _add_inventory(one)


def _report(commands: argparse._SubParsersAction[argparse.ArgumentParser]) -> None:
    report = _command(
        commands,
        "report",
        "show the report of a run",
        """\
examples:
  nornir-stack report                     the last run
  nornir-stack report --list              all recorded runs of the inventory
  nornir-stack report 20260131T0300 -v    a run by a part of its name
  nornir-stack report --html report.html
  nornir-stack report --site pages        all runs, hosts and failures. Open pages/index.html""",
    )
    run = report.add_argument(
        "run", nargs="?", metavar="RUN", help="the name of a run, or a part of it (default: the last run)"
    )
    _complete(run, complete_runs)
    _add_inventory(report)
    report.add_argument("--list", action="store_true", help="list the recorded runs of the inventory")
    report.add_argument("--html", metavar="FILE", help="write the report as one web page")
    report.add_argument(
        "--site", metavar="DIR", help="write the recorded runs of the inventory as web pages, which need no server"
    )
    _add_output(report)
    report.add_argument("--json", action="store_true", help="print JSON")
    report.add_argument("-v", "--verbose", action="store_true", help="show every stage, change, diff and field")


def _lab(commands: argparse._SubParsersAction[argparse.ArgumentParser]) -> None:
    lab = _command(
        commands,
        "lab",
        "boot the hosts of the inventory as containers on this machine (needs root)",
        """\
examples:
  nornir-stack lab up
  nornir-stack lab ssh db1 systemctl status mariadb
  nornir-stack lab kill db2 db3
  nornir-stack lab save before-upgrade
  nornir-stack lab load before-upgrade
  nornir-stack lab down""",
    )
    verbs = lab.add_subparsers(dest="verb", metavar="VERB", required=True)
    for name, text in LAB_VERBS.items():
        verb = _command(verbs, name, text)
        _add_inventory(verb)
        if name == "down":
            verb.add_argument(
                "--cache", action="store_true", help="also remove all saves, and the images, which take minutes to build"
            )
        if name in {"save", "load"}:
            verb.add_argument("name", metavar="NAME", help="the name of the save")
        if name in LAB_RESULTS:
            _complete(verb.add_argument("hosts", nargs="+", metavar="HOST"), complete_hosts)
        if name == "ssh":
            _complete(verb.add_argument("host", metavar="HOST"), complete_hosts)
            verb.add_argument("words", nargs=argparse.REMAINDER, metavar="COMMAND", help="run this command instead of a shell")


def _lock(commands: argparse._SubParsersAction[argparse.ArgumentParser]) -> None:
    lock = _command(commands, "lock", "show or break the locks of hosts")
    verbs = lock.add_subparsers(dest="verb", metavar="VERB", required=True)
    show = _command(verbs, "show", "show which run holds each host's lock")
    _complete(show.add_argument("host", nargs="?", metavar="HOST", help="show only this host"), complete_hosts)
    broken = _command(verbs, "break", "break a host's lock. Do this only if its run has ended")
    _complete(broken.add_argument("host", metavar="HOST"), complete_hosts)
    for one in (show, broken):
        _add_inventory(one)


SCHEDULE_VERBS = {
    "install": "install the jobs that fit the inventory as systemd timers, or as a crontab without systemd",
    "show": "show the jobs, their next start and their open problems",
    "remove": "remove the jobs of the inventory",
    "run": "run a job now, as the timer does: it prints only what is new",
}


def _schedule(commands: argparse._SubParsersAction[argparse.ArgumentParser]) -> None:
    schedule = _command(
        commands,
        "schedule",
        "check and back up the hosts regularly, and report problems once",
        """\
examples:
  nornir-stack schedule install --dry-run    show the files
  nornir-stack schedule install              as root, or with sudo
  nornir-stack schedule show
  nornir-stack schedule run status""",
    )
    verbs = schedule.add_subparsers(dest="verb", metavar="VERB", required=True)
    for name, text in SCHEDULE_VERBS.items():
        verb = _command(verbs, name, text)
        if name == "run":
            _complete(verb.add_argument("job", metavar="JOB", help="a name from `schedule show`"), complete_jobs)
        if name in {"install", "remove"}:
            verb.add_argument("--dry-run", action="store_true", help="show the files, and change nothing")
        _add_inventory(verb)
