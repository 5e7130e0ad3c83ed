"""Settings of Keystone: the key `keystone` of the host of the role `cloud`."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from typing import Annotated, ClassVar

from nornir.core.inventory import Inventory

from nornir_stack import Secret
from nornir_stack.settings import AbsolutePath, SettingsProblem, Text, matching

# The name is part of a file name.
DomainName = Annotated[str, matching(r"[A-Za-z0-9][A-Za-z0-9_.-]{0,63}", "the name of a domain, such as people")]
Url = Annotated[str, matching(r"ldaps?://[^\s/,]+(,ldaps?://[^\s/,]+)*", "ldap://HOST or ldaps://HOST, several with commas")]
Attribute = Annotated[str, matching(r"[A-Za-z][A-Za-z0-9-]*", "the name of an attribute, such as uid")]
# Keystone caches a user for so long after the directory has disabled it, and then a token for as long again. The default is 600.
LDAP_CACHE_SECONDS = 60


@dataclass(frozen=True, kw_only=True)
class TestUser:
    """A user of the LDAP directory. `keystone.deploy_ldap` logs in as this user, and never repeats a refused login."""

    user: Text
    password: Secret


@dataclass(frozen=True, kw_only=True)
class LdapDomain:
    """A domain of Keystone whose users and groups are in an LDAP directory. The defaults are those of FreeIPA."""

    url: Url
    suffix: Annotated[str, matching(r"[^=,\n]+=[^\n]+", "a DN, such as dc=example,dc=net")]
    user: Text  # the DN with which Keystone reads the directory
    password: Secret
    ca: AbsolutePath | None = (
        None  # a file on the controller that verifies the server's certificate. None: the CAs of the system
    )
    tls: bool = True  # false: ldap:// does not change to TLS, and sends all passwords in clear text
    users: Text | None = None  # None: cn=users,cn=accounts below the suffix
    user_class: Attribute = "inetOrgPerson"
    user_id: Attribute = "uid"
    user_name: Attribute = "uid"
    user_filter: Text | None = None
    # It is true for a disabled account. Keystone then also refuses the tokens and credentials of that user. null: none
    user_enabled_attribute: Attribute | None = "nsAccountLock"
    groups: Text | None = None  # None: cn=groups,cn=accounts below the suffix
    group_class: Attribute = "groupOfNames"
    group_name: Attribute = "cn"
    test_user: TestUser | None = None

    @property
    def user_tree(self) -> str:
        """The DN below which the users are."""
        return self.users or f"cn=users,cn=accounts,{self.suffix}"

    @property
    def enabled_filter(self) -> str:
        """The filter that leaves out disabled users, or an empty text."""
        return f"(!({self.user_enabled_attribute}=TRUE))" if self.user_enabled_attribute else ""

    @property
    def starts_tls(self) -> bool:
        """Whether a plain connection changes to TLS (STARTTLS)."""
        return self.tls and not self.url.startswith("ldaps:")

    @property
    def is_encrypted(self) -> bool:
        return self.tls or self.url.startswith("ldaps:")


@dataclass(frozen=True, kw_only=True)
class KeystoneSettings:
    """LDAP domains by name."""

    key: ClassVar[str] = "keystone"

    ldap_domains: Mapping[DomainName, LdapDomain] = field(default_factory=dict)

    def __post_init__(self) -> None:
        for name in self.ldap_domains:
            if name.lower() == "default":
                raise ValueError(f"ldap_domains.{name}: this domain has the users of the services. Choose another name")

    @staticmethod
    def check(mine: Mapping[str, KeystoneSettings], _inventory: Inventory) -> Iterator[SettingsProblem]:
        """Check that the connections to the directories can work, and warn if they are not encrypted."""
        for host, settings in mine.items():
            for name, domain in settings.ldap_domains.items():
                plain = [url for url in domain.url.split(",") if url.startswith("ldap:")]
                if any(url.endswith(":636") for url in plain):
                    yield SettingsProblem(
                        host, f"ldap_domains.{name}.url", "port 636 expects TLS from the start. Write ldaps://"
                    )
                elif plain and "ldaps:" in domain.url:
                    yield SettingsProblem(
                        host, f"ldap_domains.{name}.url", "Keystone cannot mix ldap:// and ldaps://. Choose one"
                    )
                elif not domain.is_encrypted:
                    text = "the passwords of all users travel in clear text. Remove 'tls: false'"
                    yield SettingsProblem(host, f"ldap_domains.{name}.url", text, warning=True)
