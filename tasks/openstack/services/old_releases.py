"""Names of files, units and options that old releases have and today's do not. Kilo (2015) is the oldest.

Units of Kilo are those of RDO's openstack-*.service files.
"""

from nornir_stack.tasks.openstack.services.service_definition import RestartRule

OVS_PLUGIN_INI = "/etc/neutron/plugins/openvswitch/ovs_neutron_plugin.ini"
# These rules add to those of the services. A unit that does not run on a host is ignored.
RESTART_RULES = (
    RestartRule(("/etc/glance/glance-registry.conf",), ("glance-registry",), ("openstack-glance-registry",)),
    RestartRule(("/etc/nova/nova.conf",), (), ("openstack-nova-cert", "openstack-nova-consoleauth")),
    RestartRule((OVS_PLUGIN_INI,), ("neutron-openvswitch-agent",), ("neutron-openvswitch-agent",)),
    RestartRule(
        ("/etc/ceilometer/ceilometer.conf",),
        ("ceilometer-api", "ceilometer-collector"),
        (
            "openstack-ceilometer-api",
            "openstack-ceilometer-collector",
            "openstack-ceilometer-alarm-evaluator",
            "openstack-ceilometer-alarm-notifier",
        ),
    ),
)
# l3_agent.ini: a value in one of these options limits the agent to one provider network, as the comments in Kilo's file say.
SINGLE_NETWORK_OPTIONS = ("external_network_bridge", "gateway_external_network_id")
# ceilometer.conf, [database]. Juno renamed the first option to the second and reads both. Kilo added the others.
SAMPLE_TTL_OPTIONS = ("metering_time_to_live", "time_to_live")
OTHER_TTL_OPTIONS = ("event_time_to_live", "alarm_history_time_to_live")
# proxy-server.conf, [filter:authtoken]: Kilo's option, and today's (keystonemiddleware's manual).
RENAMED_AUTHTOKEN_OPTIONS = {"admin_tenant_name": "project_name", "admin_user": "username", "admin_password": "password"}
REMOVED_AUTHTOKEN_OPTIONS = (
    "identity_uri",
    "auth_uri",
    "auth_host",
    "auth_port",
    "auth_protocol",
    "auth_admin_prefix",
    "auth_version",
    "auth_plugin",
    "admin_token",
    *RENAMED_AUTHTOKEN_OPTIONS,
)
# Keystone had a second port, for administrators.
KEYSTONE_ADMIN_PORT = 35357
# Role that Keystone gave to the members of a project. Today's is "member".
MEMBER_ROLE = "_member_"
