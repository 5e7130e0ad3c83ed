"""The proofs: all tests that are too slow for `scripts/test --hosts`, in named parts. `scripts/proofs` runs them.

`scripts/proofs stale` imports this module without an installation, so it uses only Python's own library.
"""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(frozen=True)
class Proof:
    """A part of the slow tests.

    Attributes:
        name: For `scripts/proofs NAME`.
        tasks: The folders of tasks/ that it proves.
        tests: Files or single tests, with the longest first.
        options: More options for pytest.
        labs: How many labs run at the same time. A cloud or an emulated VM needs both cores of a small machine.
        program: A module that runs after the tests, with its arguments.
        data: Other files and folders that decide what the tests do.
    """

    name: str
    tasks: tuple[str, ...]
    tests: tuple[str, ...] = ()
    options: tuple[str, ...] = ()
    labs: int = 2
    program: tuple[str, ...] = ()
    data: tuple[str, ...] = ()


def on_hosts(*names: str) -> tuple[str, ...]:
    return tuple(f"tests/integration/test_{name}.py" for name in names)


def unit(*names: str) -> tuple[str, ...]:
    return tuple(f"tests/unit/{name}.py" for name in names)


CLUSTER = ("galera", "loadbalancer")
CLOUD = ("openstack", "site")
TENANT_CLOUD = ("inventory/demo-cloud", "scripts/demo_image.sh", "tests/integration/login_guest.sh")
DOMAINS = (*CLUSTER, *CLOUD, "ceph", "maintenance", "monitoring", "networking", "storage", "system", "vm", "web")
DEBIAN_12 = ("--suite=bookworm",)
ALL_CASES = ("--campaign",)
# The two halves of a campaign are in one file, and each gets its own lab.
HALVES = ("--dist=load",)
REDUNDANT = "tests/integration/test_site_deploy_cloud_redundant.py"
KILLED_DEPLOY = "tests/integration/test_galera_deploy_killed.py"
# A deployment has about 200 events, and a rolling restart 130. Each takes a lab for one or two minutes.
THIRDS = ("early", "middle", "late")

PROOFS = (
    # Without hosts
    Proof("guards", DOMAINS, program=("tests.guards",), data=("tests/guards",)),
    Proof(
        "galera-rules",
        ("galera",),
        unit("galera/test_all_states", "galera/test_interruptions"),
        options=(*ALL_CASES, "--dist=load"),
        program=("tests.unit.galera.mutate", "--all"),
        data=("tests/unit/galera",),
    ),
    Proof("all-cases", DOMAINS, ("tests/unit",), options=(*ALL_CASES, "-m", "campaign or hypothesis")),
    # The engine and the command line
    Proof("engine", ("system",), on_hosts("lab", "ssh_logins", "cli_schedule", "cli_inventory_show", "apply_with_rollback")),
    Proof("nornir", ("system", "maintenance", "galera"), on_hosts("cluster_etcd", "nornir_idioms")),
    Proof("documentation", ("galera",), on_hosts("tutorial", "notebooks"), data=("tests/cases/docs/typed.txt",)),
    Proof("demo-in-vm", (*CLUSTER, "site", "web"), on_hosts("demo_in_vm"), labs=1, data=("tests/vm",)),
    # Hosts
    Proof(
        "system",
        ("system", "maintenance", "galera"),
        on_hosts(
            "system_packages_dnf", "system_tasks", "system_firewall", "system_data_disk", "system_swap_file", "cli_run_task"
        ),
    ),
    Proof(
        "networking",
        ("networking", "openstack/neutron", "openstack/services"),
        on_hosts("networking_deploy", "networking_deploy_managers", "networking_ovs_bridge", "networking_static_routes"),
    ),
    Proof(
        "maintenance",
        ("maintenance", "galera"),
        on_hosts(
            "maintenance_shutdown",
            "maintenance_check_health",
            "maintenance_patch",
            "maintenance_limit_logs",
            "maintenance_backup",
        ),
    ),
    Proof(
        "hosts-debian-12",
        ("system", "networking", "maintenance"),
        on_hosts(
            "networking_deploy",
            "networking_deploy_managers",
            "apply_with_rollback",
            "system_tasks",
            "system_firewall",
            "maintenance_check_health",
            "maintenance_patch",
            "maintenance_limit_logs",
        ),
        options=DEBIAN_12,
    ),
    Proof("hosts-of-others", DOMAINS, on_hosts("hosts_set_up_by_others"), labs=1, data=("tests/integration/profiles",)),
    Proof(
        "own-kernel",
        ("system", "networking", "maintenance", "galera", "storage", "vm", "openstack/cinder"),
        on_hosts("maintenance_patch_with_reboot", "system_with_own_kernel", "system_selinux_mode", "vm_create_on_lvm"),
        labs=1,
    ),
    # Galera and its load balancers
    Proof(
        "galera-deploy",
        (*CLUSTER, "system"),
        on_hosts(
            "galera_deploy",
            "galera_enable_tls",
            "galera_deploy_five_members",
            "galera_adopt",
            "galera_deploy_tls",
            "cli_bad_input",
        ),
    ),
    Proof(
        "galera-faults",
        CLUSTER,
        on_hosts(
            "galera_recover",
            "galera_recover_randomly",
            "galera_recover_members",
            "galera_deploy_arbitrator",
            "galera_two_sites",
        ),
    ),
    Proof(
        "galera-maintenance",
        (*CLUSTER, "networking"),
        on_hosts("galera_rolling_restart", "galera_other_releases", "galera_upgrade", "galera_change_address"),
    ),
    Proof("galera-backups", CLUSTER, on_hosts("galera_backup", "galera_under_load"), data=("tasks/system/transfer.py",)),
    Proof("galera-incidents", CLUSTER, on_hosts("galera_restore_lineage", "galera_status", "galera_status_causes")),
    Proof(
        "galera-debian-12",
        (*CLUSTER, "networking"),
        on_hosts("galera_recover", "galera_backup", "galera_recover_randomly", "galera_deploy", "galera_rolling_restart"),
        options=DEBIAN_12,
    ),
    Proof("galera-large", CLUSTER, on_hosts("galera_large"), labs=1),
    Proof("galera-durability", ("galera",), on_hosts("galera_recover_durability"), labs=1),
    Proof("galera-percona", ("galera", "monitoring"), on_hosts("galera_percona_on_mysql"), labs=1),
    Proof("galera-dask", ("galera",), on_hosts("galera_through_dask"), labs=1),
    *(
        Proof(f"killed-deploy-{third}", ("galera",), (f"{KILLED_DEPLOY}::test_killed_at_an_event",), (*HALVES, "-k", third))
        for third in THIRDS
    ),
    Proof("killed-deploy-randomly", ("galera",), (f"{KILLED_DEPLOY}::test_killed_at_a_moment",), options=HALVES),
    Proof("killed-recover", ("galera",), on_hosts("galera_recover_killed"), options=HALVES),
    *(
        Proof(f"killed-restart-{third}", CLUSTER, on_hosts("galera_rolling_restart_killed"), (*HALVES, "-k", third))
        for third in THIRDS
    ),
    Proof("loadbalancer", (*CLUSTER, "web", "maintenance"), on_hosts("loadbalancer_deploy_pair", "loadbalancer_deploy")),
    Proof(
        "monitoring",
        ("monitoring", "maintenance", *CLUSTER),
        on_hosts("monitoring_deploy"),
        labs=1,
        data=("tests/cases/monitoring",),
    ),
    # VMs
    Proof(
        "vm",
        ("vm", "networking", "system", "site"),
        on_hosts("vm_deploy", "vm_libvirt", "vm_deploy_uplinks", "vm_create_cloud_init", "cli_init"),
    ),
    Proof("vm-with-debian", ("vm",), on_hosts("vm_deploy_debian"), labs=1, data=("tests/vm",)),
    Proof("ceph", ("ceph",), on_hosts("ceph_deploy"), labs=1),
    Proof("ceph-replace", ("ceph",), on_hosts("ceph_replace"), labs=1),
    Proof("swift-rings", ("openstack/swift",), on_hosts("swift_rings"), labs=1),
    # Clouds
    Proof("cloud-clusters", ("openstack", "galera", "system"), on_hosts("openstack_clusters"), labs=1),
    Proof("cloud-keepalive", ("openstack/deployment", *CLUSTER), on_hosts("openstack_keepalive"), labs=1),
    Proof("cloud-demo", (*CLOUD, *CLUSTER, "ceph"), on_hosts("demo_cloud"), labs=1, data=("inventory/demo-cloud",)),
    Proof("cloud-tutorial", (*CLOUD, *CLUSTER, "ceph"), on_hosts("tutorial_cloud"), labs=1, data=("inventory/demo-cloud",)),
    Proof(
        "cloud-repairs",
        ("openstack", "system"),
        on_hosts(
            "swift_fix_endpoint",
            "keystone_endpoint",
            "horizon_tune",
            "gnocchi_archive_policy",
            "ceilometer_compact_mongodb",
            "config_apply",
            "nova_console_config",
            "packstack_deploy",
        ),
        labs=1,
    ),
    Proof("cloud-members", (*CLOUD, "ceph"), on_hosts("site_deploy_cloud_members"), labs=1, data=TENANT_CLOUD),
    Proof("cloud-security", (*CLOUD, "ceph", "maintenance", "system"), on_hosts("cloud_security"), labs=1, data=TENANT_CLOUD),
    Proof("cloud-restore", (*CLOUD, *CLUSTER, "ceph", "maintenance"), on_hosts("site_restore"), labs=1, data=TENANT_CLOUD),
    Proof(
        "cloud-growth",
        (*CLOUD, *CLUSTER, "ceph", "maintenance"),
        on_hosts("site_deploy_cloud_growth"),
        labs=1,
        data=TENANT_CLOUD,
    ),
    Proof(
        "cloud-with-vms",
        (*CLOUD, *CLUSTER, "ceph", "maintenance", "vm", "networking"),
        on_hosts("site_deploy_cloud_with_vms"),
        labs=1,
        data=TENANT_CLOUD,
    ),
    Proof(
        "cloud-faults",
        (*CLOUD, *CLUSTER, "ceph", "maintenance"),
        on_hosts("site_deploy_cloud_faults"),
        labs=1,
        data=TENANT_CLOUD,
    ),
    Proof(
        "cloud-stop-machine",
        (*CLOUD, *CLUSTER, "ceph", "maintenance"),
        on_hosts("maintenance_stop_machine"),
        labs=1,
        data=TENANT_CLOUD,
    ),
    Proof("cloud-redundant", (*CLOUD, *CLUSTER, "ceph"), (REDUNDANT,), ("-k", "not interop"), labs=1, data=TENANT_CLOUD),
    Proof("cloud-redundant-interop", (*CLOUD, "ceph"), (REDUNDANT,), ("-k", "interop"), labs=1, data=TENANT_CLOUD),
    Proof(
        "cloud-firewall", ("openstack/firewall", "openstack/services", "system"), on_hosts("openstack_deploy_firewall"), labs=1
    ),
    Proof("cloud-tempest", (*CLOUD, "ceph"), on_hosts("openstack_verify"), labs=1, data=TENANT_CLOUD),
    Proof("cloud-services", (*CLOUD, "maintenance"), on_hosts("openstack_deploy"), labs=1),
    Proof("cloud-ovn", CLOUD, on_hosts("site_deploy_cloud_ovn"), labs=1, data=("tests/integration/small_guest.sh",)),
    Proof("cloud-https", CLOUD, on_hosts("openstack_deploy_https"), labs=1),
    Proof("cloud-freeipa", ("openstack",), on_hosts("keystone_freeipa"), labs=1, data=("tests/integration/freeipa",)),
    Proof(
        "packstack",
        ("openstack/packstack",),
        on_hosts("packstack_parser"),
        labs=1,
        data=("tests/integration/packstack_parser.py",),
    ),
    Proof("cloud-empty-host", CLOUD, on_hosts("site_deploy_cloud_empty_host"), labs=1),
    Proof("cloud-on-galera", (*CLOUD, *CLUSTER), on_hosts("openstack_deploy_on_galera"), labs=1),
    Proof("cloud-machines", ("site", "vm", "networking"), on_hosts("site_deploy_cloud_machines"), labs=1),
    Proof("cloud-three-hosts", CLOUD, on_hosts("site_deploy_cloud_three_hosts"), labs=1, data=("inventory/minimal-cloud",)),
    Proof("cloud-real-instance", (*CLOUD, "vm"), on_hosts("site_deploy_cloud_real_instance"), labs=1),
    Proof("cloud-volumes", (*CLOUD, "storage", "maintenance"), on_hosts("cinder_volume_node"), labs=1),
    Proof(
        "cloud-database",
        (*CLOUD, *CLUSTER),
        on_hosts("site_deploy_database_on_instances"),
        labs=1,
        data=("tests/integration/cloud_database",),
    ),
    Proof("cloud-one-machine", (*CLOUD, *CLUSTER, "ceph", "vm"), on_hosts("site_deploy_cloud_one_machine"), labs=1),
    Proof("cloud-life", (*CLOUD, *CLUSTER, "ceph", "vm", "maintenance"), on_hosts("site_restore_one_machine"), labs=1),
    Proof(
        "cloud-notebook",
        (*CLOUD, "vm", "storage"),
        on_hosts("site_deploy_cloud_notebook"),
        labs=1,
        data=("inventory/notebook-cloud",),
    ),
)
