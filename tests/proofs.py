"""The proofs: all tests that are too slow for `scripts/test --hosts`. `scripts/proofs` runs them.

A release needs each part of the gate. A campaign runs when its subject changes.
`scripts/proofs` imports this module without an installation, so it uses only Python's own library.
"""

from dataclasses import dataclass


@dataclass(frozen=True)
class Proof:
    """A part of the gate, or a campaign.

    Attributes:
        name: For `scripts/proofs NAME`.
        tests: Files or single tests, with the longest first.
        options: More options for pytest.
        labs: How many labs run at the same time. A cloud or an emulated VM needs both cores of a small machine.
        program: A module that runs after the tests, with its arguments.
    """

    name: str
    tests: tuple[str, ...] = ()
    options: tuple[str, ...] = ()
    labs: int = 2
    program: tuple[str, ...] = ()


def on_hosts(names: str) -> tuple[str, ...]:
    return tuple(f"tests/integration/test_{name}.py" for name in names.split())


def alone(name: str, files: str, *options: str) -> Proof:
    return Proof(name, on_hosts(files), options, labs=1)


DEBIAN_12 = ("--suite=bookworm",)
ALL_CASES = ("--campaign",)
# The two halves of the killed runs are in one file, and each gets its own lab.
HALVES = ("--dist=load",)
# A deployment has about 200 events, and a rolling restart 130. Each takes a lab for one or two minutes.
THIRDS = ("early", "middle", "late")

GATE = {
    "one-machine": (
        alone("cloud-demo", "tutorial_cloud demo_cloud"),
        alone("cloud-members", "site_deploy_cloud_members cloud_security"),
        alone("cloud-ovn", "site_deploy_cloud_ovn"),
        alone("cloud-restore", "site_restore"),
        alone("cloud-updates", "maintenance_patch_cloud"),
        alone("cloud-released", "site_deploy_cloud_released"),
        alone("cloud-tempest", "openstack_verify"),
        alone("cloud-of-init", "site_deploy_cloud_one_machine"),
    ),
    "three-machines": (
        alone("cloud-faults", "site_deploy_cloud_faults"),
        alone("cloud-maintenance", "maintenance_three_machines"),
        alone("cloud-updates-three", "maintenance_patch_three_machines"),
        alone("cloud-interop", "site_deploy_cloud_redundant", "-k", "interop"),
        alone("cloud-growth", "site_deploy_cloud_growth"),
    ),
    "notebook": (
        alone("cloud-notebook", "openstack_deploy"),
        alone("cloud-nodes", "openstack_faults"),
        alone("cloud-from-nothing", "site_deploy_cloud_empty_host site_deploy_database_on_instances"),
        Proof(
            "cloud-foundation",
            on_hosts("openstack_clusters site_deploy_cloud_machines openstack_deploy_firewall openstack_keepalive"),
        ),
        alone("cloud-convert", "site_convert_cloud"),
        alone(
            "cloud-repairs",
            "keystone_freeipa swift_fix_endpoint keystone_endpoint horizon_tune gnocchi_archive_policy"
            " ceilometer_compact_mongodb config_apply nova_console_config packstack_deploy packstack_parser swift_rings",
        ),
    ),
    "galera": (
        Proof(
            "galera-deploy",
            on_hosts(
                "galera_deploy galera_rolling_restart galera_other_releases galera_upgrade galera_change_address"
                " galera_enable_tls galera_deploy_five_members galera_adopt galera_deploy_tls loadbalancer_deploy_pair"
                " loadbalancer_deploy cli_bad_input galera_percona_on_mysql galera_through_dask"
            ),
        ),
        Proof(
            "galera-faults",
            on_hosts(
                "galera_recover galera_recover_randomly galera_recover_members galera_deploy_arbitrator galera_two_sites"
                " galera_status galera_status_causes galera_compare_members"
            ),
        ),
        Proof("galera-backups", on_hosts("galera_backup galera_under_load galera_restore_lineage galera_restore_complete")),
        Proof("galera-killed", on_hosts("galera_deploy_killed galera_recover_killed galera_rolling_restart_killed")),
    ),
    "hosts": (
        Proof(
            "engine",
            (
                *on_hosts("tutorial notebooks cluster_etcd nornir_idioms lab lab_saves ssh_logins cli_schedule"),
                *on_hosts("cli_inventory_show apply_with_rollback"),
                "tests/unit/test_released_manual.py",
            ),
        ),
        Proof(
            "system",
            on_hosts(
                "site_store site_damaged_store system_packages_dnf system_week system_files system_promises system_tasks"
                " system_firewall system_data_disk system_swap_file cli_run_task"
                " networking_deploy networking_deploy_managers networking_ovs_bridge networking_static_routes"
                " maintenance_shutdown maintenance_check_health maintenance_patch maintenance_limit_logs maintenance_backup"
                " vm_deploy vm_boot_loader vm_libvirt vm_deploy_uplinks vm_create_cloud_init cli_init"
            ),
        ),
        alone(
            "ceph-and-vms",
            "ceph_deploy ceph_replace vm_deploy_debian openstack_tunnels hosts_set_up_by_others monitoring_deploy",
        ),
    ),
}
PARTS = tuple(part for story in GATE.values() for part in story)

CAMPAIGNS = (
    # Mutation, and all cases of the unit tests
    Proof("mutation", program=("tests.mutation",)),
    Proof(
        "galera-rules",
        ("tests/unit/galera/test_all_states.py", "tests/unit/galera/test_interruptions.py"),
        (*ALL_CASES, "--dist=load"),
        program=("tests.unit.galera.mutate", "--all"),
    ),
    Proof("all-cases", ("tests/unit",), (*ALL_CASES, "-m", "campaign or hypothesis")),
    # A kill at each event, and a power cut of each machine
    *(
        Proof(f"killed-{name}-{third}", on_hosts(file), (*ALL_CASES, *HALVES, "-k", third))
        for name, file in (("deploy", "galera_deploy_killed"), ("restart", "galera_rolling_restart_killed"))
        for third in THIRDS
    ),
    Proof("killed-deploy-randomly", on_hosts("galera_deploy_killed"), (*ALL_CASES, *HALVES, "-k", "moment")),
    Proof("killed-recover", on_hosts("galera_recover_killed"), (*ALL_CASES, *HALVES)),
    alone("cloud-power-cuts", "site_deploy_cloud_faults", *ALL_CASES, "-k", "power"),
    # Each unit of a cloud, stopped and frozen
    alone("cloud-units", "site_status"),
    # A scenario of the gate on another layout: the restore and a new secret, growth and replacement, and the way from VMs to a browser
    alone("cloud-restore-three", "site_deploy_cloud_redundant", "-k", "secret or restored"),
    alone("cloud-restore-with-vm", "site_restore_one_machine"),
    alone("cloud-with-vms", "site_deploy_cloud_with_vms"),
    alone("cloud-notebook-with-vms", "site_deploy_cloud_notebook"),
    # Long load, and much data
    alone("cloud-load", "site_deploy_cloud_redundant", "-k", "load_alone"),
    alone("galera-large", "galera_large"),
    # Debian 12
    Proof(
        "hosts-debian-12",
        on_hosts(
            "networking_deploy networking_deploy_managers apply_with_rollback system_tasks system_firewall"
            " maintenance_check_health maintenance_patch maintenance_limit_logs"
        ),
        DEBIAN_12,
    ),
    Proof(
        "galera-debian-12",
        on_hosts("galera_recover galera_backup galera_recover_randomly galera_deploy galera_rolling_restart"),
        DEBIAN_12,
    ),
    # Own kernels
    alone(
        "own-kernel",
        "maintenance_patch_with_reboot system_with_own_kernel system_selinux_mode vm_create_on_lvm networking_existing_bond",
    ),
    alone("galera-durability", "galera_recover_durability"),
    alone("cloud-volumes", "cinder_volume_node"),
    alone("demo-in-vm", "demo_in_vm"),
)
