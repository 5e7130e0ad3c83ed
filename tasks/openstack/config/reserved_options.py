"""Options that only the deployment may set, because the cloud does not work or is not safe with another value."""

from fnmatch import fnmatchcase

_SERVICES = tuple(
    f"/etc/{name}/*"
    for name in ("keystone", "glance", "placement", "nova", "neutron", "cinder", "gnocchi", "ceilometer", "octavia", "swift")
)
_TOKEN_CHECKS = ("keystone_authtoken", "filter:authtoken")
_LOGINS = ("filter:s3token", "service_user", "service_auth", "service_credentials", "nova", "neutron", "placement", "cinder")
_LOGIN = ("auth_url", "auth_type", "username", "password", "project_name", "*_domain_name")
# Shell patterns of files, sections and options. Each row covers all files of a service, since a later file overrides an earlier one.
_RESERVED = (
    (_SERVICES, ("database", "api_database", "placement_database"), ("connection",)),
    (_SERVICES, ("indexer",), ("url",)),
    (_SERVICES, ("DEFAULT",), ("transport_url", "core_plugin")),
    (_SERVICES, ("oslo_messaging_rabbit",), ("ssl", "ssl_ca_file", "rabbit_quorum_queue", "rabbit_transient_quorum_queue")),
    (_SERVICES, (*_TOKEN_CHECKS, *_LOGINS), _LOGIN),
    (_SERVICES, _TOKEN_CHECKS, ("service_type", "service_token_roles*", "include_service_catalog")),
    (_SERVICES, ("service_user",), ("send_service_user_token",)),
    (_SERVICES, ("DEFAULT", "api"), ("auth_strategy", "auth_mode")),
    (_SERVICES, ("DEFAULT", "neutron"), ("metadata_proxy_shared_secret",)),
    (_SERVICES, ("DEFAULT",), ("bind_host", "bind_ip")),  # only HAProxy, which has TLS, may reach an API
    (_SERVICES, ("ceph", "libvirt"), ("rbd_user", "rbd_store_user", "rbd_secret_uuid")),
    (_SERVICES, ("ml2",), ("mechanism_drivers",)),
    (_SERVICES, ("ovn",), ("ovn_?b_connection", "ovn_?b_private_key", "ovn_?b_certificate", "ovn_?b_ca_cert")),
    (("/etc/keystone/*", "/etc/nova/*", "/etc/neutron/*", "/etc/cinder/*"), ("uwsgi",), ("threads",)),  # see `Service.threads`
    (("/etc/glance/*",), ("paste_deploy", "app:apiv2app"), ("flavor", "paste.app_factory")),
    (("/etc/octavia/*",), ("certificates", "health_manager"), ("*_passphrase", "heartbeat_key")),
    (("/etc/octavia/octavia.conf.d/nornir-stack.conf",), ("*",), ("*",)),  # it is written as a whole
    (("/etc/swift/proxy-server.conf",), ("pipeline:main",), ("pipeline",)),
    (("/etc/swift/proxy-server.conf",), ("filter:nornir_stack_*",), ("*",)),
    (("/etc/swift/swift.conf",), ("swift-hash",), ("*",)),
    (("/etc/ceph/ceph.conf",), ("global", "mon.*", "mgr.*", "osd"), ("fsid", "mon_host", "public_addr", "cluster_addr")),
)


def is_reserved(path: str, section: str, option: str) -> bool:
    """Tell whether only the deployment may set an option.

    >>> is_reserved("/etc/nova/nova.conf", "database", "connection"), is_reserved("/etc/nova/nova.conf", "DEFAULT", "debug")
    (True, False)
    """
    name = section if section == "DEFAULT" else section.lower()
    return any(
        _matches(path, files) and _matches(name, sections) and _matches(option, options)
        for files, sections, options in _RESERVED
    )


def _matches(name: str, patterns: tuple[str, ...]) -> bool:
    return any(fnmatchcase(name, pattern) for pattern in patterns)
