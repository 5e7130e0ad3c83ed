"""The door of `ceph`: other domains import from here, and from no other module of it.

Other domains use these to deploy and judge Ceph, and to get their pools and keys.
"""

lazy from nornir_stack.tasks.ceph.cluster.noout import has_noout, set_noout
lazy from nornir_stack.tasks.ceph.cluster.upkeep import CEPH_UPKEEP
lazy from nornir_stack.tasks.ceph.deploy import check_disks, deploy
lazy from nornir_stack.tasks.ceph.health.problems import (
    cluster_problems,
    cluster_warnings,
    is_full,
    osd_problems,
    service_problems,
)
lazy from nornir_stack.tasks.ceph.health.state import CephState, cluster_state, read_state
lazy from nornir_stack.tasks.ceph.osds.plan import FREE_PERCENT
lazy from nornir_stack.tasks.ceph.pools import pool
lazy from nornir_stack.tasks.ceph.replace import replace_host
lazy from nornir_stack.tasks.ceph.settings import CEPH, FULL, PORTS, SMALLEST_OSD, Ceph, count_copies
lazy from nornir_stack.tasks.ceph.users.clients import CONFIG, ceph_user, install_client
lazy from nornir_stack.tasks.ceph.users.identity import derive_key, derive_uuid
