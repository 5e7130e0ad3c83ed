"""Edit the text of Swift's proxy-server.conf: options for Keystone and S3, and the order of the filters."""

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from nornir_stack import RefusedError
from nornir_stack.remote_files import ini
from nornir_stack.tasks.openstack.services.common_options import access_rule_options
from nornir_stack.tasks.openstack.services.old_releases import (
    KEYSTONE_ADMIN_PORT,
    REMOVED_AUTHTOKEN_OPTIONS,
    RENAMED_AUTHTOKEN_OPTIONS,
)
from nornir_stack.tasks.openstack.services.swift import OBJECT_STORE

PIPELINE = "pipeline:main"
# Swift's manual, "Middleware": these filters come last, in this order, after those for authentication.
_LAST = (
    "copy",
    "container-quotas",
    "container_quotas",
    "account-quotas",
    "account_quotas",
    "slo",
    "dlo",
    "versioned_writes",
    "symlink",
    "proxy-logging",
    "proxy-server",
)
_AUTHENTICATION = frozenset({"authtoken", "keystoneauth", "tempauth", "swauth"})
_FILTERS = (*_AUTHENTICATION, "s3api", "s3token", "swift3")
# Entry points and modules that have another name than Swift's manual gives to the filter.
_PROGRAMS = {"auth_token": "authtoken", "s3_token": "s3token"}
_KEYSTONE_PORT = 5000
S3_PACKAGE = "nornir_stack_swift"  # has s3_filter.py and s3_repairs.py on a host
S3_FILTER, S3_REPAIRS = "nornir_stack_s3", "nornir_stack_repairs"  # their names in the pipeline
_MAX_PARTS = "10000"  # as in S3. With Swift's 1000, the parts of 8 MiB that most clients send limit an object to 8 GiB
Sections = dict[str, dict[str, tuple[str, ...]]]


@dataclass(frozen=True)
class KeystoneLogin:
    """The proxy's login to Keystone."""

    url: str
    user: str
    project: str
    password: str
    user_domain: str = "Default"
    project_domain: str = "Default"

    @property
    def options(self) -> dict[str, tuple[str, ...]]:
        """The options in the section of a filter."""
        return {
            "auth_url": (self.url,),
            "auth_type": ("password",),
            "username": (self.user,),
            "password": (self.password,),
            "user_domain_name": (self.user_domain,),
            "project_name": (self.project,),
            "project_domain_name": (self.project_domain,),
        }


def filter_names(text: str) -> dict[str, str]:
    """Return the file's own names for the filters of authentication and S3.

    The program behind `use` defines a filter, not its name: packstack calls Swift's `keystoneauth` `keystone`. If a file has a filter
    several times, the last one in the pipeline decides (swift/common/middleware/keystoneauth.py, __call__).
    """
    pipeline = get_section(text, PIPELINE).get("pipeline", "").split()
    names = [
        section.removeprefix("filter:") for section in ini.parse_ini(text, dialect="paste") if section.startswith("filter:")
    ]
    found = {_program(text, name): name for name in sorted(names, key=lambda n: pipeline.index(n) if n in pipeline else -1)}
    return {known: found.get(known, known) for known in _FILTERS}


def _program(text: str, name: str) -> str:
    """Return the name that Swift's manual gives to the program of a filter."""
    options = get_section(text, f"filter:{name}")
    program = options.get("use") or options.get("paste.filter_factory", "").partition(":")[0] or name
    last = re.split("[#.]", program)[-1]
    return _PROGRAMS.get(last, last)


def get_filter(text: str, name: str) -> dict[str, str]:
    """Return the options of a filter, whatever name it has in the file."""
    return get_section(text, f"filter:{filter_names(text)[name]}")


def keystone_urls(text: str) -> tuple[str, ...]:
    """Return Keystone's URLs in the file: first those of today's options, then those of old ones with today's port."""
    have = get_filter(text, "authtoken")
    found = [have.get(key, "") for key in ("auth_url", "identity_uri", "auth_uri", "www_authenticate_uri")]
    if "auth_host" in have:
        found.append(f"{have.get('auth_protocol', 'http')}://{have['auth_host']}:{have.get('auth_port', KEYSTONE_ADMIN_PORT)}")
    urls = [url.rstrip("/") for url in found if url]
    return tuple(dict.fromkeys(url.replace(f":{KEYSTONE_ADMIN_PORT}", f":{_KEYSTONE_PORT}") for url in urls))


def parse_login(text: str, keystone: str, password: str = "") -> KeystoneLogin:
    """Return the login in the file, from today's or old options.

    Args:
        text: The file.
        keystone: Keystone's URL.
        password: Replaces the password in the file.

    Raises:
        RefusedError: The password is missing.
    """
    have = get_filter(text, "authtoken")
    have = {**{new: have[old] for old, new in RENAMED_AUTHTOKEN_OPTIONS.items() if old in have}, **have}
    secret = password or have.get("password")
    if not secret:
        raise RefusedError(
            "proxy-server.conf does not have the password of Swift's user. Set it in the inventory: swift: password: !secret ..."
        )
    return KeystoneLogin(
        keystone,
        have.get("username") or "swift",
        have.get("project_name") or "service",
        secret,
        have.get("user_domain_name", "Default"),
        have.get("project_domain_name", "Default"),
    )


def with_keystone(text: str, login: KeystoneLogin, public: str) -> str:
    """Return the file with today's options for Keystone. `public` is the URL at which users get a token."""
    have, roles = get_filter(text, "authtoken"), get_filter(text, "keystoneauth")
    token: dict[str, tuple[str, ...]] = {
        **({} if "use" in have else {"paste.filter_factory": ("keystonemiddleware.auth_token:filter_factory",)}),
        **{key: () for key in REMOVED_AUTHTOKEN_OPTIONS if key in have},
        "www_authenticate_uri": (public,),
        **login.options,
        # Without this option, public containers, temporary URLs and S3 do not work.
        "delay_auth_decision": ("True",),
    }
    # An ID of a domain replaces its name.
    for name in ("user_domain", "project_domain"):
        if f"{name}_id" in have and f"{name}_name" not in have:
            del token[f"{name}_name"]
    access: dict[str, tuple[str, ...]] = {}
    if "use" not in roles and "paste.filter_factory" not in roles:
        access["use"] = ("egg:swift#keystoneauth",)
    if "operator_roles" not in roles:
        access["operator_roles"] = ("admin, member",)
    text = _with_filters(text, {"authtoken": token, "keystoneauth": access})
    return _with_pipeline(text, keystone_pipeline(get_pipeline(text)))


def with_defaults(text: str, address: str, workers: int | None) -> str:
    """Return the file with the proxy's address and processes, and with versions. Swift creates an account at its first request."""
    common: dict[str, tuple[str, ...]] = {"bind_ip": (address,)}
    if workers is not None:
        common["workers"] = (str(workers),)
    wanted: Sections = {"DEFAULT": common, "app:proxy-server": {"account_autocreate": ("true",)}}
    if "versioned_writes" in get_pipeline(text):
        # Otherwise Swift accepts the headers that turn on versions, and still overwrites objects.
        wanted["filter:versioned_writes"] = {"allow_versioned_writes": ("true",), "allow_object_versioning": ("true",)}
    sections = ini.parse_ini(text, dialect="paste")
    for section, option in (("filter:s3api", "max_upload_part_num"), ("filter:slo", "max_manifest_segments")):
        if section in sections and option not in sections[section]:
            wanted[section] = {option: (_MAX_PARTS,)}
    return _edited(text, wanted)


def with_access_rules(text: str) -> str:
    """Return the file with the options for application credentials that have access rules."""
    options = {**access_rule_options(OBJECT_STORE), "include_service_catalog": "true"}  # Swift's manual turns the catalog off
    return _with_filters(text, {"authtoken": {name: (value,) for name, value in options.items()}})


def without_container_sync(text: str) -> str:
    """Return the file without the filter that announces the synchronization of containers with other clouds."""
    return _with_pipeline(text, [name for name in get_pipeline(text) if name != "container_sync"])


def with_s3(text: str, login: KeystoneLogin) -> str:
    """Return the file with Swift's own filters for S3, and without the old filter swift3."""
    url = login.url.rstrip("/")
    old = get_filter(text, "s3token")
    known = {"use", "set log_name", "log_name", "reseller_prefix", "http_timeout", "secret_cache_duration"}
    token: dict[str, tuple[str, ...]] = {key: () for key in old if key not in known}
    token |= {
        "use": ("egg:swift#s3token",),
        "auth_uri": (url if url.endswith("/v3") else f"{url}/v3",),
        # Since the fix of its s3tokens API (USN-7857-1), Keystone only checks signatures for logged-in services.
        **login.options,
    }
    if "delay_auth_decision" in old:
        token["delay_auth_decision"] = (old["delay_auth_decision"],)
    old_filter = f"filter:{filter_names(text)['swift3']}"
    text = _with_filters(text, {"s3api": {"use": ("egg:swift#s3api",)}, "s3token": token})
    return without_section(_with_pipeline(text, s3_pipeline(get_pipeline(text))), old_filter)


def with_s3_filter(text: str) -> str:
    """Return the file with our filters around those of S3 and authentication. Without S3, the file stays as it is."""
    filters = [name for name in get_pipeline(text) if name not in {S3_FILTER, S3_REPAIRS}]
    if "s3api" not in filters:
        return text
    places = [index for index, name in enumerate(filters) if name in _FILTERS]
    filters.insert(places[-1] + 1, S3_REPAIRS)
    filters.insert(places[0], S3_FILTER)
    grants = get_filter(text, "s3api").get("s3_acl")
    wanted: Sections = {
        f"filter:{S3_FILTER}": {
            "paste.filter_factory": (f"{S3_PACKAGE}.s3_filter:filter_factory",),
            "s3_acl": (grants,) if grants else (),
        },
        f"filter:{S3_REPAIRS}": {"paste.filter_factory": (f"{S3_PACKAGE}.s3_repairs:filter_factory",)},
    }
    return _with_pipeline(_edited(text, wanted), filters)


def keystone_pipeline(filters: Sequence[str]) -> tuple[str, ...]:
    """Return the filters with `authtoken` and `keystoneauth` instead of other authentication.

    If the pipeline has S3's filters, they go between these two.
    """
    inner = ("s3api", "s3token") if "s3api" in filters else ()
    moved = {*_AUTHENTICATION, *inner}
    rest = [name for name in filters if name not in moved]
    first = next((i for i, name in enumerate(filters) if name in _AUTHENTICATION), None)
    at = _end(rest) if first is None else len([name for name in filters[:first] if name not in moved])
    return (*rest[:at], "authtoken", *inner, "keystoneauth", *rest[at:])


def s3_pipeline(filters: Sequence[str]) -> tuple[str, ...]:
    """Return the filters with those of S3 in the working order: `authtoken s3api s3token keystoneauth`.

    With `s3token` before `authtoken`, Keystone accepts the signature, but the client still gets SignatureDoesNotMatch.

    Raises:
        RefusedError: The proxy does not use Keystone, or a filter that S3 needs comes too early.
    """
    rest = [name for name in filters if name not in {"swift3", "s3api", "s3token"}]
    if "authtoken" not in rest or "keystoneauth" not in rest:
        raise RefusedError("The proxy's pipeline does not have authtoken and keystoneauth.", run="swift.fix_endpoint")
    rest = list(keystone_pipeline(rest))
    at = rest.index("authtoken")
    early = [name for name in rest[:at] if name in {"slo", "dlo", "copy", "versioned_writes", "symlink"}]
    if early:
        raise RefusedError(
            f"The filter {early[0]} comes before authtoken in the proxy's pipeline, but S3 needs it after. Move the filter."
        )
    return (*rest[: at + 1], "s3api", "s3token", *rest[at + 1 :])


def get_pipeline(text: str) -> tuple[str, ...]:
    """Return the proxy's filters. Those of authentication and S3 have the names of Swift's manual, and are there once.

    Raises:
        RefusedError: The file does not have the pipeline of a proxy.
    """
    standard = {name: known for known, name in filter_names(text).items()}
    names = get_section(text, PIPELINE).get("pipeline", "").split()
    filters = tuple(standard.get(name, name) for name in names if name in standard or _program(text, name) not in _FILTERS)
    if not filters or filters[-1] != "proxy-server":
        raise RefusedError("proxy-server.conf has no [pipeline:main] that ends in proxy-server. Reinstall Swift's proxy.")
    return filters


def get_section(text: str, name: str) -> dict[str, str]:
    """Return the options of a section. The last value of an option wins."""
    return {key: several[-1] for key, several in ini.parse_ini(text, dialect="paste").get(name, {}).items() if several}


def without_section(text: str, name: str) -> str:
    """Return the text without a section, including the comments up to the next section."""
    kept, inside = [], False
    for line in text.splitlines(keepends=True):
        inside = line.strip() == f"[{name}]" if line.startswith("[") else inside
        if not inside:
            kept.append(line)
    return "".join(kept)


def _end(filters: Sequence[str]) -> int:
    """Return the index of the filters that must come last."""
    at = len(filters)
    while at and filters[at - 1] in _LAST:
        at -= 1
    return at


def _with_pipeline(text: str, filters: Sequence[str]) -> str:
    names = filter_names(text)
    wanted = [names.get(name, name) for name in filters]
    if get_section(text, PIPELINE)["pipeline"].split() == wanted:
        return text
    return _edited(text, {PIPELINE: {"pipeline": (" ".join(wanted),)}})


def _with_filters(text: str, wanted: Mapping[str, Mapping[str, Sequence[str]]]) -> str:
    names = filter_names(text)
    return _edited(text, {f"filter:{names[name]}": options for name, options in wanted.items()})


def _edited(text: str, wanted: Mapping[str, Mapping[str, Sequence[str]]]) -> str:
    return ini.edit_ini(text, wanted, dialect="paste")
