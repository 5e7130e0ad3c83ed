"""`keystone.deploy_ldap`: let the users of LDAP directories log in to Keystone. Each directory is a domain, and is only read."""

from dataclasses import dataclass
from functools import partial
from typing import Any

from nornir.core.inventory import Inventory
from nornir.core.task import Task
lazy from keystoneauth1.exceptions import HttpError
lazy from keystoneauth1.identity.v3 import Password
lazy from openstack.exceptions import HttpException

from nornir_stack import (
    Check,
    Node,
    OpenStackClient,
    RefusedError,
    Result,
    Run,
    Survey,
    UsageError,
    bind,
    chain,
    has_file,
    parses_arguments,
    read_text,
    succeeds,
    write_own_file,
)
from nornir_stack.remote_files.ini import get_values
from nornir_stack.tasks import system
from nornir_stack.tasks.openstack.config.apply import edit_config
from nornir_stack.tasks.openstack.config.operator_options import with_declared, with_options
from nornir_stack.tasks.openstack.config.settings import Sections
from nornir_stack.tasks.openstack.config.values import interpolate
from nornir_stack.tasks.openstack.declared.cloud_host import CLOUD, cloud_settings, skipped_cloud_blockers
from nornir_stack.tasks.openstack.keystone.login_form import ask_for_domain
from nornir_stack.tasks.openstack.keystone.settings import LDAP_CACHE_SECONDS, KeystoneSettings, LdapDomain, TestUser
from nornir_stack.tasks.openstack.keystone.try_directory import find_authority, require_directory
from nornir_stack.tasks.openstack.services.keystone import KEYSTONE_CONF
from nornir_stack.tasks.openstack.settings import Value
from nornir_stack.tasks.openstack.topology import CONTROLLER
from nornir_stack.text import did_you_mean

DOMAIN_FOLDER = "/etc/keystone/domains"  # default of domain_config_dir
_OWNER, _MODE = "root:keystone", "0640"
# Keystone runs as its own unit or in the web server.
_UNITS = ("keystone.service", "openstack-keystone.service", "httpd.service", "apache2.service")
LDAP_PACKAGES = ("python3-ldap", "python3-ldappool")
_TIMEOUT = 60.0


@dataclass(frozen=True)
class DomainCheck:
    """Keystone's answers about a domain.

    Attributes:
        users: The number of users. None: Keystone cannot list them.
        login: Whether the test user can log in. None: the domain has no test user.
        why: The reason for a failure.
    """

    users: int | None
    login: bool | None = None
    why: str = ""


@chain("keystone.deploy_ldap", hosts=CLOUD, needs=[OpenStackClient])
def deploy_ldap(run: Run) -> None:
    """Connect Keystone to the declared LDAP directories.

    Each controller first tries the directories. The chain then creates a domain for each, writes its configuration, and restarts
    Keystone if a file changed. At the end Keystone must list the domain's users, and the declared `test_user` must be able to log
    in. A refused login is never repeated, so a wrong password does not lock that account.
    """
    domains = cloud_settings(run.inventory, KeystoneSettings).ldap_domains
    run.refuse(skipped_cloud_blockers(run.inventory))
    if not domains:
        raise RefusedError("The inventory has no LDAP domain. Declare keystone: ldap_domains: on the host of the role cloud.")
    for name, domain in domains.items():
        if domain.test_user is None:
            run.explain([f"{name} has no test_user, so no login is checked."])

    run.stage("certificates", [bind(check_ca_readable, domain=name) for name in domains], CONTROLLER)
    # One controller after the other, so that only one sends a wrong password.
    run.stage("directories", [bind(try_directory, domain=name) for name in domains], CONTROLLER, serial=1)
    # When Keystone starts, it ignores the file of a domain that does not exist.
    run.stage("domains", [bind(create_domain, domain=name) for name in domains], CLOUD)
    run.stage("keystone", [bind(ldap_domain, domain=name) for name in domains], CONTROLLER, serial=1)
    for name in domains:
        problems = partial(domain_problems, domain=name)
        lists_users = Check(bind(check_ldap, domain=name, login=False), problems, CLOUD, timeout=_TIMEOUT)
        logs_in_once = Check(bind(check_ldap, domain=name), problems, CLOUD, timeout=0)
        run.stage(f"check {name}", [], CLOUD, after=lists_users)
        run.stage(f"log in to {name}", [], CLOUD, after=logs_in_once)
    run.stage("dashboard", [ask_for_domain], CONTROLLER, serial=1)


def ldap_domain(task: Task, *, domain: str) -> Result[str]:
    """Write Keystone's configuration for an LDAP domain, and restart Keystone if it changed.

    Returns:
        The path of the domain's file.

    Raises:
        UsageError: The inventory does not declare the domain.
        RefusedError: Keystone cannot read the CA's certificate, or cannot use the directory.
    """
    node = Node(task)
    wanted = get_ldap_domain(task.nornir.inventory, domain)
    conf = node.read_file(KEYSTONE_CONF) or ""
    configured = get_values(conf, "identity", "domain_config_dir") or (DOMAIN_FOLDER,)
    folder = interpolate(conf, "identity", configured[-1], "")
    path = f"{folder}/keystone.{domain}.conf"
    old = read_text(node, path)
    can_filter = try_directory(task, domain=domain).value
    if can_filter is None:  # a dry run could not ask
        can_filter = wanted.enabled_filter in old
    if not node.gate.pending:
        node.make_directory(folder, mode="0750", owner=_OWNER)
    options = domain_options(wanted, authority=find_authority(node, wanted), can_filter=can_filter)
    new = with_options(path, old, with_declared(task.host, path, options))
    write_own_file(node, path, new, mode=_MODE, owner=_OWNER)
    sections: dict[str, dict[str, Value]] = {"identity": {"domain_specific_drivers_enabled": True}}
    for section in ("identity", "token"):
        if not get_values(conf, section, "cache_time"):
            sections.setdefault(section, {})["cache_time"] = LDAP_CACHE_SECONDS
    edit_config(node, KEYSTONE_CONF, sections)
    unit = _find_unit(task, node) if not node.gate.pending else _UNITS[0]
    node.run_task(system.restart_if_stale, unit=unit, files=[KEYSTONE_CONF, path, *([wanted.ca] if wanted.ca else ())])
    return node.result(path)


def try_directory(task: Task, *, domain: str) -> Result[bool | None]:
    """Install Keystone's library for LDAP, and use the directory with it. This does not change Keystone.

    Returns:
        Whether the directory can leave disabled users out of a search. None: a dry run cannot tell.

    Raises:
        RefusedError: Keystone could not use the directory with the declared settings.
    """
    node = Node(task)
    check_ca_readable(task, domain=domain)
    system.packages(task, present=LDAP_PACKAGES)
    if node.gate.pending:
        node.explain([f"The directory of {domain} is tried only after {LDAP_PACKAGES[0]} is installed."])
        return node.result(None)
    return node.result(require_directory(node, domain, get_ldap_domain(task.nornir.inventory, domain)))


def check_ca_readable(task: Task, *, domain: str) -> None:
    """Check that Keystone's user can read the certificate of the directory's CA.

    Raises:
        RefusedError: The file does not exist, or Keystone cannot read it.
    """
    node = Node(task)
    path = get_ldap_domain(task.nornir.inventory, domain).ca
    if path and not has_file(node, path):
        raise RefusedError(
            f"{node.name}: {path} does not exist. Copy the certificate of the directory's CA there (FreeIPA: /etc/ipa/ca.crt)."
        )
    if path and not succeeds(node, "runuser", "-u", "keystone", "--", "test", "-r", path):
        raise RefusedError(
            f"{node.name}: the user keystone cannot read {path}. Set its group to keystone and its mode to 0640, and check the"
            " folders above it."
        )


def create_domain(task: Task, *, domain: str) -> Result[str]:
    """Create a domain in Keystone.

    Returns:
        The domain's ID.

    Raises:
        RefusedError: The domain exists and is disabled.
    """
    node = Node(task)
    cloud = OpenStackClient(node)
    get_ldap_domain(task.nornir.inventory, domain)
    found = cloud.read(f"the domain {domain}", lambda c: _find_domain(c, domain))
    if found is None:
        cloud.change(f"create the domain {domain}", lambda c: c.identity.create_domain(name=domain), idempotent=True)
    elif not found.is_enabled:
        raise RefusedError(f"The domain {domain} is disabled. To enable it: openstack domain set --enable {domain}")
    return node.result(lambda: str(cloud.read(f"the domain {domain}", lambda c: _find_domain(c, domain)).id))


@parses_arguments
def check_ldap(task: Task, *, domain: str, login: bool = True) -> Result[DomainCheck]:
    """Check that Keystone lists a domain's users, and that the test user can log in.

    Args:
        login: False leaves out the login.
    """
    node = Node(task)
    test_user = get_ldap_domain(task.nornir.inventory, domain).test_user if login else None
    return node.result(OpenStackClient(node).read(f"the domain {domain}", lambda c: _check_domain(c, domain, test_user)))


def domain_problems(clouds: Survey[DomainCheck], *, domain: str) -> list[str]:
    """Return what does not work in a domain."""
    problems = clouds.missing_problems()
    for found in clouds.values():
        if found.users is None:
            problems.append(f"Keystone cannot list the users of {domain}: {found.why}")
        elif not found.users:
            problems.append(f"Keystone finds no users in {domain}. Check the settings users (DN) and user_class.")
        elif found.login is False:
            problems.append(f"The test user of {domain} cannot log in: {found.why}")
    return problems


def domain_options(wanted: LdapDomain, *, authority: str | None, can_filter: bool = False) -> Sections:
    """Return the options of the domain's file (Keystone's configuration reference, [ldap]).

    Since Ocata Keystone only reads directories, so no option is necessary for that.
    """
    user_filter = wanted.user_filter
    if can_filter and wanted.enabled_filter:
        # Keystone accepts the token of a disabled user, but not that of a user whom it cannot find (TokenModel.mint).
        user_filter = f"(&{user_filter or ''}{wanted.enabled_filter})"
    has_lock = wanted.user_enabled_attribute is not None
    lock: dict[str, Value] = {
        "user_enabled_attribute": wanted.user_enabled_attribute,
        "user_enabled_default": "False" if has_lock else None,
        "user_enabled_invert": True if has_lock else None,
    }
    return {
        "identity": {"driver": "ldap"},
        "ldap": {
            "url": wanted.url,
            "suffix": wanted.suffix,
            "user": wanted.user,
            "password": wanted.password,
            "user_tree_dn": wanted.user_tree,
            "user_objectclass": wanted.user_class,
            "user_id_attribute": wanted.user_id,
            "user_name_attribute": wanted.user_name,
            "user_filter": user_filter,
            **lock,
            "group_tree_dn": wanted.groups or f"cn=groups,cn=accounts,{wanted.suffix}",
            "group_objectclass": wanted.group_class,
            "group_id_attribute": wanted.group_name,
            "group_name_attribute": wanted.group_name,
            "group_member_attribute": "member",
            "use_tls": wanted.starts_tls,
            "tls_cacertfile": authority,
            "tls_req_cert": "demand",
            # Without time limits a lost directory blocks Keystone's processes for ever.
            "connection_timeout": 10,
            "pool_connection_timeout": 10,
            # The pool tries a wrong password on each idle connection, so one typing error could lock an account.
            "use_auth_pool": False,
        },
    }


def get_ldap_domain(inventory: Inventory, name: str) -> LdapDomain:
    """Return the settings of an LDAP domain.

    Raises:
        UsageError: The inventory does not declare the domain.
    """
    domains = cloud_settings(inventory, KeystoneSettings).ldap_domains
    if name not in domains:
        raise UsageError(f"keystone.ldap_domains: unknown domain {name!r}{did_you_mean(name, domains)}")
    return domains[name]


def _find_unit(task: Task, node: Node) -> str:
    for unit in _UNITS:
        if system.service_status(task, unit=unit).value.running:
            return unit
    raise RefusedError(f"{node.name}: Keystone is not running. Start one of {', '.join(_UNITS)}.")


def _check_domain(cloud: Any, name: str, test_user: TestUser | None) -> DomainCheck:
    found = _find_domain(cloud, name)
    if found is None:
        return DomainCheck(None, why="the domain does not exist")
    try:
        users = len(list(cloud.identity.users(domain_id=found.id)))
    except HttpException as error:
        return DomainCheck(None, why=f"HTTP {error.status_code}. Read Keystone's log")
    if test_user is None:
        return DomainCheck(users)
    why = log_in(cloud, name, test_user)
    return DomainCheck(users, not why, why)


def log_in(cloud: Any, domain: str, user: TestUser) -> str:
    """Log in as a user of a domain, and return Keystone's error, or an empty text."""
    url = str(cloud.config.config["auth"]["auth_url"]).rstrip("/").removesuffix("/v3")
    login = Password(
        f"{url}/v3",
        username=user.user,
        user_domain_name=domain,
        password=user.password.reveal(),
        unscoped=True,
    )
    try:
        login.get_token(cloud.session)
    except HttpError as error:
        return f"HTTP {error.http_status}"
    return ""


def _find_domain(cloud: Any, name: str) -> Any:
    return next(iter(cloud.identity.domains(name=name)), None)
