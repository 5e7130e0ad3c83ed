"""The door of `networking`: other domains import from here, and from no other module of it.

Other domains use these to read the network of a host, and to give it links, uplinks and tables that deny traffic.
"""

lazy from nornir_stack.tasks.networking.deny_tables import (
    PRIVATE_RANGES,
    format_chain as format_nft_chain,
    format_names as format_nft_names,
    format_set as format_nft_set,
    format_tables as format_nft_tables,
    has_tables as has_nft_tables,
    reload_drop_in as nft_reload_drop_in,
)
lazy from nornir_stack.tasks.networking.devices.ovs_bridge import open_vswitch, ovs_bridge
lazy from nornir_stack.tasks.networking.links import (
    links as apply_links,
    check_settings as check_network_settings,
    configure_links,
)
lazy from nornir_stack.tasks.networking.planning.dns import DnsConfig
lazy from nornir_stack.tasks.networking.planning.nic_check import nic_blockers
lazy from nornir_stack.tasks.networking.settings import NetworkSettings
lazy from nornir_stack.tasks.networking.state.observe import NetworkState, RouteState, read_network
lazy from nornir_stack.tasks.networking.static_routes import static_routes
lazy from nornir_stack.tasks.networking.uplink_settings import Uplink, UplinkMode, UplinkSettings, list_wireless_nics
