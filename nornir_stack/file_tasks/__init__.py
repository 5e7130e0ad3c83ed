"""The work of the file tasks in `system`. Each function takes a Node.

What they write does not depend on earlier commands, so their dry run goes on after a command that it did not run.
"""

from nornir_stack.file_tasks.download import download_file
from nornir_stack.file_tasks.fetch import Fetched, fetch_file
from nornir_stack.file_tasks.git_checkout import Checkout, check_out
from nornir_stack.file_tasks.link import write_link
from nornir_stack.file_tasks.tree.local import scan_tree
from nornir_stack.file_tasks.tree.writing import TreeChanges, write_tree
from nornir_stack.file_tasks.unpack import unpack_archive
from nornir_stack.file_tasks.upload import upload_file

__all__ = [
    "Checkout",
    "Fetched",
    "TreeChanges",
    "check_out",
    "download_file",
    "fetch_file",
    "scan_tree",
    "unpack_archive",
    "upload_file",
    "write_link",
    "write_tree",
]
