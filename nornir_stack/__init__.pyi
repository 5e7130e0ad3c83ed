"""The public names of nornir_stack. `__init__.py` reads this file and imports each name on first use."""

# lazy_loader reads the relative imports only, and accepts no other `from` imports.
import pathlib

import nornir.core

from .arguments import Duration as Duration
from .arguments import parses_arguments as parses_arguments
from .chains.chain import Chain as Chain
from .chains.cluster import Cluster as Cluster
from .chains.cluster import MemberState as MemberState
from .chains.functions import chain as chain
from .chains.run import Run as Run
from .changes.watching import only_reads as only_reads
from .commands import Command as Command
from .commands import CommandError as CommandError
from .commands import Output as Output
from .commands import command as command
from .commands import read_script as read_script
from .commands import sh as sh
from .connections import login_parameters as login_parameters
from .connections.libvirt import LibvirtClient as LibvirtClient
from .connections.mongodb import MongoClient as MongoClient
from .connections.mysql import MySqlClient as MySqlClient
from .connections.netmiko import DeviceClient as DeviceClient
from .connections.openstack import OpenStackClient as OpenStackClient
from .connections.port_probe import find_open_ports as find_open_ports
from .connections.tempest import TempestClient as TempestClient
from .connections.tempest import TempestOutcome as TempestOutcome
from .errors import ApiError as ApiError
from .errors import AuthenticationError as AuthenticationError
from .errors import CancelledError as CancelledError
from .errors import ConnectError as ConnectError
from .errors import ConnectionLostError as ConnectionLostError
from .errors import ConnectReason as ConnectReason
from .errors import DatabaseError as DatabaseError
from .errors import DeviceError as DeviceError
from .errors import DryRunUnknownError as DryRunUnknownError
from .errors import HostKeyError as HostKeyError
from .errors import InventoryError as InventoryError
from .errors import LaterFormatError as LaterFormatError
from .errors import LibvirtError as LibvirtError
from .errors import LockedError as LockedError
from .errors import NornirStackError as NornirStackError
from .errors import OutputTooLongError as OutputTooLongError
from .errors import RefusedError as RefusedError
from .errors import RollbackError as RollbackError
from .errors import RolledBackError as RolledBackError
from .errors import SecretError as SecretError
from .errors import StoppedError as StoppedError
from .errors import TimedOutError as TimedOutError
from .errors import UnwatchedError as UnwatchedError
from .errors import UsageError as UsageError
from .errors import refuse as refuse
from .execution.chain_parts import BoundTask as BoundTask
from .execution.chain_parts import Check as Check
from .execution.chain_parts import Stage as Stage
from .execution.chain_parts import bind as bind
from .execution.chain_parts import interrupts_host as interrupts_host
from .execution.host_runner import survey as survey
from .inventory import load as load
from .lab import Lab as Lab
from .lab import lab_of_inventory as lab_of_inventory
from .node import Node as Node
from .node.dry_run_steps import continues_dry_run as continues_dry_run
from .node.login_checks import checked_by_login as checked_by_login
from .node.transfer_progress import show_transfer as show_transfer
from .notifications.when_to_send import report_problems as report_problems
from .paths import state_folder as state_folder
from .reports.progress import show_progress as show_progress
from .reports.report import Interrupted as Interrupted
from .reports.report import Report as Report
from .reports.report import RunFailedError as RunFailedError
from .reports.report import print_report as print_report
from .reports.survey import Survey as Survey
from .results.status import Status as Status
from .results.task_result import Result as Result
from .rollback.apply import Rollback as Rollback
from .rollback.apply import WriteFile as WriteFile
from .rollback.apply import apply_with_rollback as apply_with_rollback
from .secret import Secret as Secret
from .selection.selectors import Selector as Selector
from .selection.selectors import all_hosts as all_hosts
from .selection.selectors import hosts as hosts
from .selection.selectors import role as role
from .selection.selectors import shell_hosts as shell_hosts
from .settings import AbsolutePath as AbsolutePath
from .settings import Address as Address
from .settings import Line as Line
from .settings import PathPattern as PathPattern
from .settings import Size as Size
from .settings import Text as Text
from .settings import settings_of as settings_of
from .text import format_size as format_size
from .text import join_words as join_words

def open(path: str | pathlib.Path = "inventory") -> nornir.core.Nornir: ...
