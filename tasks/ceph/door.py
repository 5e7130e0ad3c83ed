"""The door of `ceph`: other domains import from here, and from no other module of it.

Other domains use these to deploy and judge Ceph, and to get their pools and keys.
"""

lazy from nornir_stack.tasks.ceph.cluster.keys import (
    change_keys as change_ceph_keys,
    check_key_change as check_ceph_key_change,
    check_lone_ceph,
)
lazy from nornir_stack.tasks.ceph.cluster.maintenance_hooks import CEPH_UPKEEP
lazy from nornir_stack.tasks.ceph.cluster.noout import has_noout, set_noout
lazy from nornir_stack.tasks.ceph.cluster.units import list_units as list_ceph_units
lazy from nornir_stack.tasks.ceph.deploy import check_disks as check_ceph_disks, deploy as deploy_ceph
lazy from nornir_stack.tasks.ceph.health.problems import (
    redundancy_problems as ceph_redundancy_problems,
    service_problems as ceph_service_problems,
    cluster_problems as find_ceph_problems,
    cluster_warnings as find_ceph_warnings,
)
lazy from nornir_stack.tasks.ceph.health.state import CephState, cluster_state as ceph_state
lazy from nornir_stack.tasks.ceph.pools import pool as ceph_pool
lazy from nornir_stack.tasks.ceph.replace import replace_host as replace_ceph_host
lazy from nornir_stack.tasks.ceph.settings import CEPH, PORTS as CEPH_PORTS, Ceph, count_copies as count_ceph_copies
lazy from nornir_stack.tasks.ceph.space_limits import FREE_PERCENT as CEPH_FREE_PERCENT, FULL as CEPH_FULL_RATIO, SMALLEST_OSD
lazy from nornir_stack.tasks.ceph.users.clients import (
    CONFIG as CEPH_CONF,
    keyring_path as ceph_keyring_path,
    ceph_user,
    install_client as install_ceph_client,
)
lazy from nornir_stack.tasks.ceph.users.derived_keys import (
    ceph_secret,
    derive_key as derive_ceph_key,
    derive_user as derive_ceph_user,
    derive_uuid as derive_ceph_uuid,
    list_earlier_keys as list_earlier_ceph_keys,
)
lazy from nornir_stack.tasks.ceph.users.service_users import (
    service_keys as ceph_service_keys,
    connected_users as connected_ceph_users,
    revoke_users as revoke_ceph_users,
)
