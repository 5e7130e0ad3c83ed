"""The parser of the whole command line, with the options of the smaller commands."""

import argparse

from nornir_stack.cli.completion import SHELLS, complete_hosts, complete_jobs, complete_names, complete_runs
from nornir_stack.cli.options.init import add_init
from nornir_stack.cli.options.run_and_exec import add_exec, add_run
from nornir_stack.cli.options.shared import Commands, add_command, add_inventory, add_output, complete_with, formatter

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
    """Build the parser. The result's `command` is the name of the command."""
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
        formatter_class=formatter,
        allow_abbrev=False,
    )
    parser.add_argument("--version", action="store_true", help="print the version")
    commands = parser.add_subparsers(dest="command", metavar="COMMAND")
    add_init(commands)
    add_run(commands)
    add_exec(commands)
    _list(commands)
    _inventory(commands)
    _report(commands)
    _lab(commands)
    _lock(commands)
    _schedule(commands)
    completion = add_command(commands, "completion", "print the completion script for a shell", _COMPLETION)
    completion.add_argument("shell", choices=SHELLS)
    return parser


_COMPLETION = """\
examples:
  nornir-stack completion bash > /etc/bash_completion.d/nornir-stack
  nornir-stack completion zsh > ~/.zfunc/_nornir-stack      (put `fpath+=~/.zfunc` before compinit)
  nornir-stack completion fish > ~/.config/fish/completions/nornir-stack.fish"""


def _list(commands: Commands) -> None:
    listing = add_command(commands, "list", "list chains and tasks")
    part = listing.add_argument(
        "part", nargs="?", default="", metavar="PART", help="show only names with this part, and their parameters"
    )
    complete_with(part, complete_names)
    listing.add_argument("--all", action="store_true", help="show all names, not only the common ones")
    listing.add_argument("--json", action="store_true", help="print JSON")


def _inventory(commands: Commands) -> None:
    inventory = add_command(commands, "inventory", "check or show the inventory, or help editors with it")
    verbs = inventory.add_subparsers(dest="verb", metavar="VERB", required=True)
    check = add_command(verbs, "check", "check all files without contacting a host")
    show = add_command(verbs, "show", "list the hosts, or show the settings of one host")
    complete_with(show.add_argument("host", nargs="?", metavar="HOST"), complete_hosts)
    show.add_argument("--network", action="store_true", help="show the address plan")
    show.add_argument("--diagram", action="store_true", help="print the networks as a Mermaid diagram")
    show.add_argument("--observe", action="store_true", help="read the hosts and show differences from the plan")
    sync = add_command(verbs, "sync", "show the instances of the cloud that are not declared, and those that are missing")
    schema = add_command(verbs, "schema", "write the JSON schema with which editors complete and check the files")
    for one in (check, show, sync, schema):
        add_inventory(one)


def _report(commands: Commands) -> None:
    report = add_command(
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
    complete_with(run, complete_runs)
    add_inventory(report)
    report.add_argument("--list", action="store_true", help="list the recorded runs of the inventory")
    report.add_argument("--html", metavar="FILE", help="write the report as one web page")
    report.add_argument(
        "--site", metavar="DIR", help="write the recorded runs of the inventory as web pages, which need no server"
    )
    add_output(report)
    report.add_argument("--json", action="store_true", help="print JSON")
    report.add_argument("-v", "--verbose", action="store_true", help="show every stage, change, diff and field")


def _lab(commands: Commands) -> None:
    lab = add_command(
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
        verb = add_command(verbs, name, text)
        add_inventory(verb)
        if name == "down":
            verb.add_argument(
                "--cache", action="store_true", help="also remove all saves, and the images, which take minutes to build"
            )
        if name in {"save", "load"}:
            verb.add_argument("name", metavar="NAME", help="the name of the save")
        if name in LAB_RESULTS:
            complete_with(verb.add_argument("hosts", nargs="+", metavar="HOST"), complete_hosts)
        if name == "ssh":
            complete_with(verb.add_argument("host", metavar="HOST"), complete_hosts)
            verb.add_argument("words", nargs=argparse.REMAINDER, metavar="COMMAND", help="run this command instead of a shell")


def _lock(commands: Commands) -> None:
    lock = add_command(commands, "lock", "show or break the locks of hosts")
    verbs = lock.add_subparsers(dest="verb", metavar="VERB", required=True)
    show = add_command(verbs, "show", "show which run holds each host's lock")
    complete_with(show.add_argument("host", nargs="?", metavar="HOST", help="show only this host"), complete_hosts)
    broken = add_command(verbs, "break", "break a host's lock. Do this only if its run has ended")
    complete_with(broken.add_argument("host", metavar="HOST"), complete_hosts)
    for one in (show, broken):
        add_inventory(one)


SCHEDULE_VERBS = {
    "install": "install the jobs that fit the inventory as systemd timers, or as a crontab without systemd",
    "show": "show the jobs, their next start and their open problems",
    "remove": "remove the jobs of the inventory",
    "run": "run a job now, as the timer does: it prints only what is new",
}


def _schedule(commands: Commands) -> None:
    schedule = add_command(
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
        verb = add_command(verbs, name, text)
        if name == "run":
            complete_with(verb.add_argument("job", metavar="JOB", help="a name from `schedule show`"), complete_jobs)
        if name in {"install", "remove"}:
            verb.add_argument("--dry-run", action="store_true", help="show the files, and change nothing")
        add_inventory(verb)
