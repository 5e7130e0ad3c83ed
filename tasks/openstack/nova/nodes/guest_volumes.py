"""Keep a compute node out of the volumes that it attaches by iSCSI.

It would activate a guest's volume group or RAID. Then it could not detach that volume, and its own groups could lose their names.
"""

from nornir_stack import Node, has_file, sh, succeeds, write_own_file

_TARGET = "-iscsi-iqn.2010-10.org.openstack:"  # a part of udev's ID_PATH, with Cinder's target_prefix
RULE_FILE = "/etc/udev/rules.d/61-nornir-stack-guest-volumes.rules"
# The rules of number 60 set these properties. Those of mdadm, btrfs and LVM come later, and act on the type.
_RULE = f"""\
# Written by nornir_stack (openstack.deploy). The content of Cinder's volumes belongs to the guests.
SUBSYSTEM=="block", ENV{{ID_PATH}}=="*{_TARGET}*", ENV{{ID_FS_TYPE}}="", OPTIONS+="link_priority=-100"
"""
LVM_FILE = "/etc/lvm/lvmlocal.conf"
_FILTER = f'devices {{ global_filter = [ "r|^/dev/disk/by-path/.*{_TARGET}|" ] }} # nornir_stack: the volumes of guests'
_HAS_FILTER = "lvmconfig devices/global_filter"


def ignore_guest_volumes(node: Node) -> None:
    """Let udev start nothing in these volumes, and hide them from LVM's commands. A filter of the operator stays."""
    node.make_directory(RULE_FILE.rpartition("/")[0])
    write_own_file(node, RULE_FILE, _RULE)
    if has_file(node, LVM_FILE) and not succeeds(node, sh(_HAS_FILTER, label="look for a filter of LVM")):
        node.edit_lines(LVM_FILE, lambda lines: lines if _FILTER in lines else [*lines, _FILTER], ignore_pending=True)
