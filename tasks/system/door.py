"""The door of `system`: other domains import from here, and from no other module of it.

These are the parts below its commands: packages, units, disks and reboots. Commands have their public names: `system.service`.
"""

lazy from nornir_stack.tasks.system.clock import synchronize_clocks, time_service
lazy from nornir_stack.tasks.system.disks.data_disk import WIPE as WIPE_DISK_SCRIPT
lazy from nornir_stack.tasks.system.disks.data_disk_plan import wipe_steps
lazy from nornir_stack.tasks.system.disks.read_disk import Disk, read_disk
lazy from nornir_stack.tasks.system.distributions import Family
lazy from nornir_stack.tasks.system.facts import get_family, read_facts
lazy from nornir_stack.tasks.system.files.templates import render_own_file
lazy from nornir_stack.tasks.system.firewalls.cloud_rules import require_admitted
lazy from nornir_stack.tasks.system.hook_definition import Finding, RoleState, Upkeep, unchecked_hosts
lazy from nornir_stack.tasks.system.metrics.clients import metrics_clients
lazy from nornir_stack.tasks.system.metrics.textfile import write_textfile
lazy from nornir_stack.tasks.system.reboot import AFTER_ANSWER as RUN_AFTER_ANSWER, own_boot_id, start_reboot
lazy from nornir_stack.tasks.system.settings import PACKAGE_TRANSACTION_SECONDS
lazy from nornir_stack.tasks.system.software.packages import download_packages, get_package_manager, upgrade_packages
lazy from nornir_stack.tasks.system.software.transaction import Simulation as PackageSimulation, PackageTransaction
lazy from nornir_stack.tasks.system.supported_systems import product_notes
lazy from nornir_stack.tasks.system.systemd.stopped_services import FROZEN_UNITS, UNIT_PROPERTIES, is_stopped_service
lazy from nornir_stack.tasks.system.systemd.restart_if_stale import is_stale
lazy from nornir_stack.tasks.system.systemd.services import check_restart, list_running, one_uptime_check, restart_unit
lazy from nornir_stack.tasks.system.systemd.unit_files import UNIT_FOLDER, drop_in_path, write_drop_in, write_unit_file
lazy from nornir_stack.tasks.system.time_limits import boot_seconds, shutdown_seconds
