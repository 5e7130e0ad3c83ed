"""The checklists of the OpenStack Security Guide (docs.openstack.org/security-guide), judged by the values that are in effect.

Three checks never apply: Identity-04 is obsolete, Block-07 is about NAS, and Dashboard-11 about a proxy that ends TLS.
"""

import json
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, replace
from functools import partial

from nornir.core.task import Task

from nornir_stack import Node, Result, join_words, read_script, sh
from nornir_stack.remote_files.ini import get_value
from nornir_stack.tasks.openstack.api.http_probe import BaseUrl, http_get
from nornir_stack.tasks.openstack.security.file_permissions import DASHBOARD_SETTINGS, read_permissions, wanted_permissions
from nornir_stack.tasks.openstack.services.service_definition import Service
from nornir_stack.tasks.openstack.topology import Topology, get_topology
from nornir_stack.tasks.system.door import Finding

Option = Callable[[str, str, str], str]  # section, name and default, to the value in lower case
_LISTS = {"keystone": "Identity", "nova": "Compute", "cinder": "Block", "glance": "Image", "neutron": "Neutron"}
_DASHBOARD = read_script("dashboard_settings.sh")
_REQUEST_BYTES = 114688  # the default of oslo.middleware, which the guide asks for


@dataclass(frozen=True)
class Outcome:
    """The result of a check. `rule` is what it asks for. With an `excuse`, the library cannot make it pass."""

    check: str
    rule: str
    passed: bool
    excuse: str = ""


def run_checklist(task: Task) -> Result[tuple[Outcome, ...]]:
    """Run the checks of the services that this controller has."""
    node, topology = Node(task), get_topology(task.nornir.inventory)
    wanted = wanted_permissions()
    present = read_permissions(node, wanted)
    outcomes = []
    for service in topology.services:
        if title := _LISTS.get(service.name):
            paths = [path for path in present if f"{path}/".startswith(f"/etc/{service.name}/")]
            is_owned = bool(paths) and all(present[path].owner == wanted[path].owner for path in paths)
            is_closed = bool(paths) and not any(present[path].mode & ~wanted[path].mode for path in paths)
            outcomes.append(
                Outcome(f"{title}-01", f"/etc/{service.name} belongs to {service.files_owner}:{service.name}", is_owned)
            )
            outcomes.append(Outcome(f"{title}-02", f"only its service reads /etc/{service.name}", is_closed))
            outcomes += _check_service(node, topology, service, title)
    if DASHBOARD_SETTINGS in present:
        file = present[DASHBOARD_SETTINGS]
        excuse = "Debian runs Horizon as www-data, not as horizon"
        outcomes.append(
            Outcome("Dashboard-01", "local_settings.py belongs to root:horizon", file.owner == "root:horizon", excuse)
        )
        outcomes.append(Outcome("Dashboard-02", "only Horizon reads local_settings.py", not file.mode & ~0o640))
        outcomes += _check_dashboard(node)
    return node.result(tuple(outcomes))


def _check_service(node: Node, topology: Topology, service: Service, title: str) -> Iterator[Outcome]:
    text = node.read_file(f"/etc/{service.name}/{service.private_files[0]}") or ""
    option = partial(_option, text)
    if title == "Identity":
        yield Outcome("Identity-03", "Keystone answers only with TLS", _has_only_tls(node, topology, service))
        yield Outcome("Identity-05", "requests have a limit", _has_size_limit(option))
        yield Outcome("Identity-06", "[DEFAULT] admin_token is not set", not option("DEFAULT", "admin_token", ""))
        yield Outcome(
            "Identity-07", "[DEFAULT] insecure_debug is false", option("DEFAULT", "insecure_debug", "false") == "false"
        )
        yield Outcome("Identity-08", "[token] provider is fernet", option("token", "provider", "fernet") == "fernet")
        return
    strategy = option("api", "auth_strategy", option("DEFAULT", "auth_strategy", "keystone"))
    flavor = option("paste_deploy", "flavor", "") if title == "Image" else strategy
    yield Outcome(f"{title}-03", f"{service.name} checks logins with Keystone", flavor.startswith("keystone"))
    uses_tls = all(_uses_tls(option, "keystone_authtoken", name) for name in ("auth_url", "www_authenticate_uri"))
    yield Outcome(f"{title}-04", f"{service.name} reaches Keystone with TLS", uses_tls)
    if title == "Compute":
        yield Outcome("Compute-05", "nova reaches Glance with TLS", _uses_tls(option, "glance", "api_servers"))
    elif title == "Block":
        yield Outcome("Block-05", "cinder reaches Nova with TLS", _uses_tls(option, "nova", "auth_url"))
        uses_tls = _uses_tls(option, "DEFAULT", "glance_api_servers", insecure="glance_api_insecure")
        yield Outcome("Block-06", "cinder reaches Glance with TLS", uses_tls)
        yield Outcome("Block-08", "requests have a limit", _has_size_limit(option))
        has_keys = bool(option("key_manager", "backend", "")) and bool(option("barbican", "barbican_endpoint", ""))
        yield Outcome("Block-09", "volumes can be encrypted", has_keys, "encrypted volumes need Barbican")
    elif title == "Image":
        methods = option("DEFAULT", "enabled_import_methods", "web-download")
        yield Outcome("Image-05", "[DEFAULT] enabled_import_methods has no download", "download" not in methods)
    else:
        yield Outcome("Neutron-05", "Neutron answers only with TLS", _has_only_tls(node, topology, service))


def _option(text: str, section: str, name: str, default: str) -> str:
    return get_value(text, section, name, default).lower()


def _uses_tls(option: Option, section: str, name: str, *, insecure: str = "insecure") -> bool:
    return option(section, name, "").startswith("https://") and option(section, insecure, "false") == "false"


def _has_size_limit(option: Option) -> bool:
    limit = option("oslo_middleware", "max_request_body_size", str(_REQUEST_BYTES))
    return limit.isdigit() and 0 < int(limit) <= _REQUEST_BYTES


def _has_only_tls(node: Node, topology: Topology, service: Service) -> bool:
    base = BaseUrl("https", topology.on(node.name).address, service.catalog_entry.port if service.catalog_entry else 0)
    return bool(http_get(node, base).status) and not http_get(node, replace(base, scheme="http")).kind


def _check_dashboard(node: Node) -> Iterator[Outcome]:
    settings = json.loads(node.read(sh(_DASHBOARD, label="read the settings of Horizon")).lines[-1])
    switches = {3: "DISALLOW_IFRAME_EMBED", 4: "CSRF_COOKIE_SECURE", 5: "SESSION_COOKIE_SECURE", 6: "SESSION_COOKIE_HTTPONLY"}
    switches |= {8: "disable_password_reveal", 9: "ENFORCE_PASSWORD_CHECK"}
    for number, name in switches.items():
        yield Outcome(f"Dashboard-{number:02}", f"{name} is True", settings[name] is True)
    yield Outcome("Dashboard-07", "password_autocomplete is off", settings["password_autocomplete"] == "off")  # noqa: S105
    yield Outcome("Dashboard-10", "a password_validator is set", settings["password_validator"] not in {None, ".*"})


def find_problems(host: str, outcomes: Sequence[Outcome]) -> list[Finding]:
    """Return a warning for each failed check that an operator can repair."""
    remedy = "Remove your own value, if you have set one. Run openstack.deploy."
    return [
        Finding("warning", host, outcome.check, f"The Security Guide asks that {outcome.rule}. {remedy}")
        for outcome in outcomes
        if not outcome.passed and not outcome.excuse
    ]


def describe_score(outcomes: Sequence[Outcome]) -> str:
    """Say how many checks pass, and why the library cannot pass the others."""
    excused: dict[str, list[str]] = {}
    for outcome in outcomes:
        if not outcome.passed and outcome.excuse:
            excused.setdefault(outcome.excuse, []).append(outcome.check)
    passed = [outcome for outcome in outcomes if outcome.passed]
    lines = [f"{len(passed)} of {len(outcomes)} checks of the OpenStack Security Guide pass."]
    return "\n".join([*lines, *(f"  {join_words(checks)}: {excuse}." for excuse, checks in excused.items())])
