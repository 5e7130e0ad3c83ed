"""Nova: instances, on the controller and on compute nodes, and their SPICE consoles."""

from nornir_stack.tasks.ceph.door import CEPH_CONF, CEPH_FULL_RATIO
from nornir_stack.tasks.openstack.ceph import pools
from nornir_stack.tasks.openstack.services.account_names import DELEGATE
from nornir_stack.tasks.openstack.services.common_options import (
    AUTHORITY,
    BEHIND_PROXY,
    ONE_THREAD,
    authtoken,
    keystone_login,
    merge_sections,
    messaging,
    notifications,
    workers,
)
from nornir_stack.tasks.openstack.services.service_definition import (
    CatalogEntry,
    Database,
    Files,
    MigrationCommand,
    Port,
    Purge,
    PurgeCommand,
    RestartRule,
    Section,
    Service,
)
from nornir_stack.tasks.openstack.services.topology_values import CephStorage, ConsoleProxy, TopologyValues
from nornir_stack.tasks.openstack.settings import CEPH_SHARE, Value

_API = CatalogEntry("compute", "https://{}:8774/v2.1")
NOVA_CONF, COMPUTE_CONF = "/etc/nova/nova.conf", "/etc/nova/nova-compute.conf"
COMPUTE_ID = "/var/lib/nova/compute_id"  # a known node does not start without it
RESUME = "resume_guests_state_on_host_boot"
# `live_migration_scheme = ssh` would log in as root.
_MIGRATION_URI = "qemu+ssh://nova@%s/system"
METADATA_PORT = 8775
MIGRATION_PORT = 8022  # of the second sshd, as in Kolla Ansible
# Until then the scheduler still chooses a dead node. A node reports every 10 s, so it may miss one report. Nova's default is 60.
_DOWN_SECONDS = 25
# For up to three minutes, Neutron still leaves a third of OVN's events to a dead controller (neutron/common/ovn/constants.py,
# HASH_RING_*). The port of a new or evacuated instance then works, but Nova gets no event. It would wait five minutes, and fail.
_WITHOUT_PORT_EVENT: Section = {"vif_plugging_is_fatal": False, "vif_plugging_timeout": 15}
# Nova creates config drives with genisoimage, and consoles need QEMU's module for SPICE. The other packages only recommend both.
COMPUTE_PACKAGES = ("nova-compute", "nova-compute-qemu", "genisoimage", "qemu-system-modules-spice")
# A template, so that no password is on a command line or twice in a database (Nova's manual, "Template URLs for cell mappings").
_CELL_URL = "{scheme}://{username}:{password}@{hostname}:{port}/{path}"
_QUERY = "?{query}"  # it has the options for TLS
_CELL = ("nova-manage", "cell_v2")
# Tables that Nova's code no longer knows and that may still exist (REMOVED_TABLES in nova/db/main/models.py, 26.1.1). Deleted
# rows stay in them.
_UNKNOWN_TABLES = (
    "agent_builds aggregate_hosts aggregate_metadata aggregates allocations bw_usage_cache cells console_pools consoles"
    " dns_domains fixed_ips floating_ips instance_group_member instance_group_policy instance_groups instance_type_extra_specs"
    " instance_type_projects instance_types inventories key_pairs networks provider_fw_rules resource_provider_aggregates"
    " resource_providers security_group_default_rules snapshot_id_mappings snapshots volume_id_mappings"
)


def console_options(proxy: ConsoleProxy, address: str) -> dict[str, Section]:
    """Return the console options of nova.conf on a host with this address."""
    spice: dict[str, Value] = {
        "enabled": True,
        "agent_enabled": True,
        "html5proxy_base_url": proxy.url,
        "html5proxy_host": proxy.address,
        "server_listen": address,
        "server_proxyclient_address": address,
    }
    if proxy.keymap:
        spice["keymap"] = proxy.keymap
    return {"vnc": {"enabled": False}, "spice": spice}


def proxy_tls(proxy: ConsoleProxy) -> dict[str, Section]:
    """Return the further options of nova.conf on the host of the proxy. Without a certificate the proxy must not require TLS."""
    ssl_only = True if proxy.certificate else None
    return {"DEFAULT": {"cert": proxy.certificate, "key": proxy.key, "ssl_only": ssl_only}}


def _common(topology: TopologyValues, address: str) -> dict[str, Section]:
    volumes: Section = {
        **keystone_login(topology, "nova"),  # for work that no user has requested, such as a start after a power cut
        "region_name": None,
        "os_region_name": topology.region,
        "catalog_info": "volumev3::internalURL",
    }
    return {
        "DEFAULT": {"my_ip": address, "transport_url": topology.transport_url},
        # Neutron gives instances their domain. Nova's own, `novalocal`, does not resolve.
        "api": {"auth_strategy": "keystone", "dhcp_domain": ""},
        "glance": {"api_servers": f"https://{topology.internal_host}:9292", "cafile": AUTHORITY},
        "placement": keystone_login(topology, "nova"),
        "neutron": keystone_login(topology, "nova"),
        "service_user": {**keystone_login(topology, DELEGATE), "send_service_user_token": True, "region_name": None},
        **({"cinder": volumes} if topology.has_volumes else {}),
        **console_options(topology.console, address),
        **messaging(topology),
        **notifications(topology),
    }


def _configuration(topology: TopologyValues) -> Files:
    api: dict[str, Section] = {
        "DEFAULT": {"allow_resize_to_same_host": True},
        "neutron": {"service_metadata_proxy": True, "metadata_proxy_shared_secret": topology.password("metadata")},
    }
    if topology.is_redundant:
        api = merge_sections(api, {"DEFAULT": {"service_down_time": _DOWN_SECONDS}})
    sections: dict[str, Section] = {
        **merge_sections(_common(topology, topology.address), proxy_tls(topology.console), api),
        **BEHIND_PROXY,
        "keystone_authtoken": authtoken(topology, "nova", _API),
        "database": {"connection": topology.database_url("nova")},
        "api_database": {"connection": topology.database_url("nova_api")},
        # Nova finds a new compute node without a command.
        "scheduler": {"discover_hosts_in_cells_interval": 60, **workers(topology, "workers")},
        "conductor": workers(topology, "workers"),
    }
    return {NOVA_CONF: sections}


def compute_configuration(
    topology: TopologyValues, address: str, *, reserved_memory: int = 0, resume: bool = False, migration: bool = False
) -> Files:
    """Return the options of a compute node.

    Args:
        topology: The cloud, from `Topology.for_compute_node`.
        address: The address of the compute node.
        reserved_memory: Bytes that instances cannot use. 0: Nova's default, 512 MiB.
        resume: Instances start again after a power cut. False leaves this to nova.conf.
        migration: Live migration uses the logins of the user nova. False leaves this to nova.conf.
    """
    # The plain FakeDriver does not write the node's identity, so nova-compute would refuse its second start.
    driver = {"fake": "fake.FakeDriverWithoutFakeNodes"}.get(topology.compute_driver, "libvirt.LibvirtDriver")
    compute: dict[str, Section] = {"DEFAULT": {"compute_driver": driver}}
    if topology.compute_driver != "fake":
        compute["libvirt"] = {
            "virt_type": topology.compute_driver,
            "cpu_mode": "none" if topology.compute_driver == "qemu" else None,
        }
    if migration and topology.compute_driver != "fake":
        compute["libvirt"] = {
            **compute["libvirt"],
            "live_migration_uri": _MIGRATION_URI,
            "live_migration_inbound_addr": address,
            "live_migration_with_native_tls": True,
            # QEMU slows an instance down if it changes its memory faster than the network copies it.
            "live_migration_permit_auto_converge": True,
        }
    if topology.ceph and topology.compute_driver != "fake":
        compute = merge_sections(compute, _disks_in_ceph(topology.ceph))
    if topology.is_redundant:
        compute["DEFAULT"] = {**compute["DEFAULT"], **_WITHOUT_PORT_EVENT}
    if resume:
        compute["DEFAULT"] = {**compute["DEFAULT"], RESUME: True}
    if reserved_memory:
        compute["DEFAULT"] = {**compute["DEFAULT"], "reserved_host_memory_mb": reserved_memory >> 20}
    return {NOVA_CONF: _common(topology, address), COMPUTE_CONF: compute}


def _disks_in_ceph(ceph: CephStorage) -> dict[str, Section]:
    # Each compute node reports the raw space of the whole Ceph to Placement, with its reserve and all copies.
    ratio = CEPH_SHARE / 100 * CEPH_FULL_RATIO / ceph.copies / ceph.compute_nodes
    return {
        "DEFAULT": {"disk_allocation_ratio": f"{ratio:.4f}"},
        "libvirt": {
            "images_type": "rbd",
            "images_rbd_pool": pools.INSTANCES,
            "images_rbd_ceph_conf": CEPH_CONF,
            "rbd_user": ceph.users["nova"],
            "rbd_secret_uuid": ceph.secrets["nova"],
            "hw_disk_discard": "unmap",  # an instance can give space back
        },
    }


def _ports(topology: TopologyValues) -> tuple[Port, ...]:
    ports = [
        Port("metadata", f"{METADATA_PORT}/tcp", "controller", "nodes"),
        # libvirt gives each instance the first free port from 5900 on. SPICE has no password, and the proxy cannot use TLS to it.
        Port("consoles", "5900-6299/tcp", "compute", "controller"),
        Port("logins for migrations", f"{MIGRATION_PORT}/tcp", "compute", "compute"),
        Port("live migrations", "49152-49215/tcp", "compute", "compute", all_addresses=True),  # libvirt's qemu.conf
    ]
    if topology.is_redundant:  # each HAProxy may use the others
        ports.append(Port("metadata", f"{METADATA_PORT}/tcp", "controller", "controller"))
    return tuple(ports)


NOVA = Service(
    name="nova",
    restart_rules=(
        RestartRule(
            (NOVA_CONF, "/etc/nova/nova.conf.d/*.conf"),
            (
                "nova-api",
                "nova-api-metadata",
                "nova-conductor",
                "nova-scheduler",
                "nova-novncproxy",
                "nova-spicehtml5proxy",
                "nova-serialproxy",
                "nova-compute",
            ),
            (
                "openstack-nova-api",
                "openstack-nova-conductor",
                "openstack-nova-scheduler",
                "openstack-nova-novncproxy",
                "openstack-nova-spicehtml5proxy",
                "openstack-nova-compute",
            ),
        ),
        RestartRule((COMPUTE_CONF,), ("nova-compute",), ("openstack-nova-compute",)),
    ),
    needed=lambda topology: topology.runs_instances,
    packages=("nova-api", "nova-conductor", "nova-scheduler", "nova-consoleproxy"),
    units=("nova-api", "nova-api-metadata", "nova-conductor", "nova-scheduler", "nova-spicehtml5proxy"),
    configuration=_configuration,
    uwsgi=("/etc/nova/nova-api-uwsgi.ini", "/etc/nova/nova-api-metadata-uwsgi.ini"),
    threads=ONE_THREAD,
    catalog_entry=_API,
    ports=_ports,
    private_files=("nova.conf", "api-paste.ini", "rootwrap.conf"),
    databases=(
        Database("nova_api", "nova/db/api/migrations/versions"),
        Database("nova", "nova/db/main/migrations/versions"),
        Database("nova_cell0", "nova/db/main/migrations/versions"),
    ),
    migrations=(
        MigrationCommand(("nova-manage", "api_db", "sync")),
        MigrationCommand((*_CELL, "map_cell0", f"--database_connection={_CELL_URL}_cell0{_QUERY}"), cell="cell0"),
        MigrationCommand(("nova-manage", "db", "sync")),
        MigrationCommand(
            (
                *_CELL,
                "create_cell",
                "--name=cell1",
                f"--database_connection={_CELL_URL}{_QUERY}",
                f"--transport-url={_CELL_URL}",
            ),
            cell="cell1",
        ),
    ),
    # nova/cmd/manage.py, archive_deleted_rows and purge: exit code 1 means that more rows can be archived, 3 that there was
    # nothing to purge. Nova has --all-cells since Train.
    purge=Purge(
        databases="^nova(_cell[0-9a-z_]*)?$",
        commands=(
            PurgeCommand(
                ("nova-manage", "db", "archive_deleted_rows", "--all-cells", "--before={day}", "--max_rows={rows}"),
                repeat_codes=(1,),
            ),
            PurgeCommand(("nova-manage", "db", "purge", "--all-cells", "--before={day}"), exit_codes=(0, 3)),
        ),
        shadow_prefix="shadow_",
        kept_tables=frozenset(_UNKNOWN_TABLES.split()),
    ),
    saved_paths={"compute": ("/etc/nova", COMPUTE_ID, "/var/lib/nova/instances")},
    unsaved_paths=("/var/lib/nova/instances/_base",),  # a cache of images
)
