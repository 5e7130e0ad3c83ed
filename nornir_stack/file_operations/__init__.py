"""The work of the file tasks in `system`. Each function takes a Node.

What they write does not depend on earlier commands, so their dry run goes on after a command that it did not run.
"""

from nornir_stack.file_operations.archives import unpack_archive
from nornir_stack.file_operations.checkouts import Checkout, check_out
from nornir_stack.file_operations.downloads import download_file
from nornir_stack.file_operations.fetches import Fetched, fetch_file
from nornir_stack.file_operations.links import write_link
from nornir_stack.file_operations.local_tree import scan_tree
from nornir_stack.file_operations.trees import TreeChanges, write_tree
from nornir_stack.file_operations.uploads import upload_file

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
