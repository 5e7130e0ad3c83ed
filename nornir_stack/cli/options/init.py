"""The options of `init`."""

from nornir_stack.cli.options.shared import Commands, add_command


def add_init(commands: Commands) -> None:
    init = add_command(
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
    answers.add_argument("--address", help="the machine's [USER@]ADDRESS for SSH, or a list of three (default: this machine)")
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
