"""Aodh: alarms on measured values. The library does not install Aodh."""

from nornir_stack.tasks.openstack.services.service_definition import RestartRule, Service

AODH = Service(
    name="aodh",
    restart_rules=(
        RestartRule(
            ("/etc/aodh/aodh.conf",),
            ("aodh-api|apache2", "aodh-evaluator", "aodh-listener", "aodh-notifier"),
            ("openstack-aodh-api|httpd", "openstack-aodh-evaluator", "openstack-aodh-listener", "openstack-aodh-notifier"),
        ),
    ),
)
