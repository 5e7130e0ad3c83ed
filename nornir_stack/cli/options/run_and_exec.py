"""The options of `run`, `check`, `explain` and `exec`."""

import argparse

from nornir_stack.cli.completion import complete_names, complete_parameters
from nornir_stack.cli.options.shared import (
    Commands,
    add_command,
    add_forks,
    add_inventory,
    add_limit,
    add_output,
    add_timeout,
    add_verbose,
    complete_with,
    seconds_of,
)


def add_run(commands: Commands) -> None:
    run = add_command(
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
        "--wait", type=seconds_of, default=10.0, metavar="SECONDS", help="wait for the lock of another run (default: 10)"
    )
    run.add_argument("--ask", action="store_true", help="show what would change, and ask before anything is changed")
    check = add_command(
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
    explain = add_command(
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


def add_exec(commands: Commands) -> None:
    execute = add_command(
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
    add_inventory(execute)
    add_limit(execute, "run only on these hosts and roles: db,lb1")
    execute.add_argument(
        "--read-only",
        action="store_true",
        help="the command changes nothing, so it may run while another run works on the hosts",
    )
    add_timeout(execute, "end the command on a host after this time (default: 900, and 60 for a typed change of the network)")
    add_forks(execute)
    add_output(execute)
    add_verbose(execute, "-vv: show each command that is sent to a host, and its answer")


def _naming(parser: argparse.ArgumentParser) -> None:
    """Add the name and the parameters of a chain or task, and the hosts."""
    name = parser.add_argument("name", nargs="?", metavar="NAME", help="a chain or task from `list`, or module:function")
    complete_with(name, complete_names)
    words = parser.add_argument("words", nargs="*", metavar="name=value", help="parameters of the chain or task")
    complete_with(words, complete_parameters)
    parser.set_defaults(parser=parser)
    parser.add_argument("-h", "--help", action="store_true", dest="wants_help", help="show this help, or the help of NAME")
    add_inventory(parser)
    add_limit(parser, "change only these hosts and roles: db,lb1. Chains still read all hosts")


def _running(parser: argparse.ArgumentParser) -> None:
    _naming(parser)
    add_timeout(parser, "end each task on a host after this time. Copying a database can take hours")
    add_forks(parser)
    add_output(parser)
    parser.add_argument("--json", metavar="FILE", help="also write the report as JSON (`-`: to stdout, without the tables)")
    add_verbose(
        parser, "show every stage, change, diff and field. -vv: also each command that is sent to a host, and its answer"
    )
    parser.add_argument(
        "--quiet",
        action="store_true",
        help="for cron: print only a new problem, a changed one, and that it is solved",
    )
