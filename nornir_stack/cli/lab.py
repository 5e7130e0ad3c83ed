"""The command `lab`: boot the hosts of the inventory as containers on this machine."""

import os
from argparse import Namespace

from nornir_stack.cli.options.parser import LAB_RESULTS
from nornir_stack.cli.output import print_error, print_line
from nornir_stack.inventory import load
from nornir_stack.lab import Lab, lab_of_inventory
from nornir_stack.lab.saves import list_saves
from nornir_stack.text import format_size, join_words

_MIB = 1 << 20


def command(args: Namespace) -> int:
    """Run one verb of `lab`. The exit code of `up`, `load` and `status` is 1 if a host does not answer."""
    lab = Lab(lab_of_inventory(load(args.inventory).require().inventory), print_error)
    if args.verb == "up":
        booted = lab.up()
        print_line(f"Lab '{lab.spec.name}' is up." if booted else f"Lab '{lab.spec.name}' was already up.")
        return _status(lab)
    if args.verb == "down":
        exists = lab.spec.state.exists()
        lab.down(cache=args.cache)
        print_line(f"Removed lab '{lab.spec.name}'." if exists else f"Lab '{lab.spec.name}' was not up.")
    elif args.verb == "status":
        exit_code = _status(lab)
        if saves := list_saves(lab.spec):
            print_line(f"Saves in {saves[0].folder.parent}: {', '.join(save.name for save in saves)}")
        return exit_code
    elif args.verb == "save":
        lab.save(args.name)
        print_line(f"Saved lab '{lab.spec.name}'. To go back to this state: nornir-stack lab load {args.name}")
    elif args.verb == "load":
        lab.load(args.name)
        print_line(
            f"Loaded '{args.name}'. The hosts have booted as after a power cut, so their services may still be starting."
        )
        return _status(lab)
    elif args.verb == "reconnect":
        lab.reconnect()
        print_line("Reconnected all hosts.")
    elif args.verb == "ssh":
        words = lab.ssh_command(args.host) + args.words
        os.execvp(words[0], words)  # noqa: S606  ssh replaces this process
    else:
        getattr(lab, args.verb)(*args.hosts)
        print_line(f"{LAB_RESULTS[args.verb]} {join_words(args.hosts)}.")
    return 0


def _status(lab: Lab) -> int:
    hosts = lab.status()
    width = max((len(host.name) for host in hosts), default=0)
    for host in hosts:
        state = "up" if host.answers_ssh else "no answer" if host.running else "stopped"
        memory = f"  {format_size(host.memory // _MIB * _MIB, precisely=True)}" if host.memory else ""
        print_line(f"{host.name:{width}}  {host.address:18}  {state}{memory}")
    return 0 if all(host.answers_ssh for host in hosts) else 1
