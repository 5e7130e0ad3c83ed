"""`swift.deploy_s3`: enable S3 in Swift's proxies, create keys for a user, and check signed requests."""

import re
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any

from nornir.core.task import Task

from nornir_stack import (
    Check,
    Node,
    OpenStackClient,
    RefusedError,
    Result,
    Run,
    Secret,
    Survey,
    bind,
    chain,
    hosts,
    parses_arguments,
)
from nornir_stack.tasks.openstack.api.http_probe import parse_base_url
from nornir_stack.tasks.openstack.declared.cloud_host import CLOUD
from nornir_stack.tasks.openstack.keystone.catalog import catalog
from nornir_stack.tasks.openstack.keystone.endpoints import single_cloud
from nornir_stack.tasks.openstack.swift.endpoint import configure_proxies, probe_keystone
from nornir_stack.tasks.openstack.swift.proxy import proxy_s3
from nornir_stack.tasks.openstack.swift.s3_signature import sign_v4

DEFAULT_REGION = "us-east-1"  # s3api's default location
_REGION = re.compile(r"<Region>([\w-]+)</Region>")
_CODE = re.compile(r"<Code>(\w+)</Code>")
_OK, _FORBIDDEN = 200, 403
_RESTART_ADVICE = (
    "If Keystone's database was restored, or its keys were replaced, Swift's proxy still uses a revoked token."
    " Then restart it on each storage node: system.restart_service unit=swift-proxy --limit HOST"
)


@dataclass(frozen=True)
class S3Keys:
    """Access key and secret key of a user in a project."""

    access: str
    secret: Secret


@dataclass(frozen=True)
class S3Check:
    """Answers to a request with the right secret key, and to one with a false secret key: HTTP status and S3's error code."""

    url: str
    status: int
    code: str
    false_status: int
    false_code: str


@chain("swift.deploy_s3", hosts=CLOUD, needs=[OpenStackClient])
def deploy_s3(run: Run, *, user: str = "", project: str = "", region: str = "", lost: Sequence[str] = ()) -> None:
    """Enable S3 in Swift, create S3 keys for a user, and check them with a signed request.

    Swift's endpoints must be correct: run `swift.fix_endpoint` first.

    Args:
        user: The user. By default the user with which this machine logs in to the cloud.
        project: The project. By default the one of this login.
        region: Needed if the catalog has several regions.
        lost: Hosts that are lost and need not answer.
    """
    cloud, current = single_cloud(run.read(catalog, CLOUD))
    keystone, _ = probe_keystone(run, current, region, lost)
    configure_proxies(run, bind(proxy_s3, keystone=keystone))
    run.stage("keys", [bind(s3_keys, user=user, project=project)], hosts(cloud))
    request = bind(check_s3, user=user, project=project)
    checks_signatures = Check(request, signature_problems, hosts(cloud), timeout=30)
    run.stage("check", [request], hosts(cloud), after=checks_signatures)


@parses_arguments
def s3_keys(task: Task, *, user: str = "", project: str = "") -> Result[S3Keys]:
    """Create S3 keys for a user in a project, or return the existing ones.

    Args:
        task: Nornir's task.
        user: Name or ID. By default the user with which this machine logs in to the cloud.
        project: Name or ID. By default the project of this login.
    """
    node = Node(task)
    cloud = OpenStackClient(node)
    user_id, project_id = cloud.read("user and project", lambda c: _find_ids(c, user, project))
    keys = cloud.read("the user's keys", lambda c: _read_keys(c, user_id, project_id))
    if keys is None:
        cloud.change(
            f"create S3 keys for {_describe_owner(user, project)}",
            lambda c: _raise_for_status(
                c.identity.post(f"/users/{user_id}/credentials/OS-EC2", json={"tenant_id": project_id})
            ),
        )
    return node.result(lambda: keys or _read_new_keys(cloud, user_id, project_id))


def _describe_owner(user: str, project: str) -> str:
    return f"{f'the user {user}' if user else 'the own user'} in {f'the project {project}' if project else 'the own project'}"


@parses_arguments
def check_s3(task: Task, *, user: str = "", project: str = "") -> Result[S3Check]:
    """List the buckets with the user's keys, and with a false secret key.

    Raises:
        RefusedError: The user does not have S3 keys.
    """
    node = Node(task)
    cloud = OpenStackClient(node)
    user_id, project_id = cloud.read("user and project", lambda c: _find_ids(c, user, project))
    keys = cloud.read("the user's keys", lambda c: _read_keys(c, user_id, project_id))
    if keys is None:
        raise RefusedError(f"There are no S3 keys for {_describe_owner(user, project)}.", run="swift.deploy_s3")
    url = cloud.read("the URL of S3", find_s3_url)
    status, code = cloud.read("list the buckets", lambda c: _list_buckets(c, url, keys.access, keys.secret.reveal()))
    false_key = keys.secret.reveal()[::-1] + "x"
    false_status, false_code = cloud.read(
        "list the buckets with a false secret key", lambda c: _list_buckets(c, url, keys.access, false_key)
    )
    return node.result(S3Check(url, status, code, false_status, false_code))


def signature_problems(checks: Survey[S3Check]) -> list[str]:
    """Return a problem if S3 rejects the right secret key, or does not reject the signature of a false one."""
    problems = checks.missing_problems()
    for host, found in checks.items():
        if found.status != _OK:
            problems.append(f"{host}: {found.url} answers a signed request with HTTP {found.status} {found.code}")
        if (found.status, found.code) == (_FORBIDDEN, "SignatureDoesNotMatch"):
            problems.append(_RESTART_ADVICE)
        if (found.false_status, found.false_code) != (_FORBIDDEN, "SignatureDoesNotMatch"):
            problems.append(f"{host}: {found.url} answers a false secret key with HTTP {found.false_status} {found.false_code}")
    return problems


def _find_ids(cloud: Any, user: str, project: str) -> tuple[str, str]:
    identity = cloud.identity
    user_id = identity.find_user(user, ignore_missing=False).id if user else cloud.session.get_user_id()
    project_id = identity.find_project(project, ignore_missing=False).id if project else cloud.session.get_project_id()
    return str(user_id), str(project_id)


def _read_keys(cloud: Any, user: str, project: str) -> S3Keys | None:
    answer = _raise_for_status(cloud.identity.get(f"/users/{user}/credentials/OS-EC2"))
    found = [one for one in answer.json()["credentials"] if one["tenant_id"] == project]
    return S3Keys(found[0]["access"], Secret(literal=found[0]["secret"])) if found else None


def _read_new_keys(cloud: OpenStackClient, user: str, project: str) -> S3Keys:
    keys = cloud.read("the user's keys", lambda c: _read_keys(c, user, project))
    if keys is None:
        raise RefusedError("Keystone created S3 keys, but does not list them. Read Keystone's log.")
    return keys


def find_s3_url(cloud: Any, interface: str = "") -> str:
    """Return the URL of S3's endpoint, or else the URL of Swift's endpoint without the account.

    Args:
        interface: By default that of clouds.yaml.
    """
    interface = interface or cloud.config.get_interface() or "public"
    found = cloud.session.auth.get_access(cloud.session).service_catalog
    for type_ in ("s3", "object-store"):
        if urls := found.get_urls(service_type=type_, interface=interface, region_name=cloud.config.get_region_name() or None):
            return str(parse_base_url(urls[0]))
    raise RefusedError(
        f"The catalog does not have an endpoint of Swift for the interface '{interface}'.", run="swift.fix_endpoint"
    )


def _list_buckets(cloud: Any, url: str, access: str, secret: str) -> tuple[int, str]:
    status, text = _request(cloud, url, access, secret, DEFAULT_REGION)
    if status != _OK and (region := _REGION.search(text)):
        status, text = _request(cloud, url, access, secret, region[1])
    code = _CODE.search(text)
    return status, code[1] if code else ""


def _request(cloud: Any, url: str, access: str, secret: str, region: str) -> tuple[int, str]:
    headers = sign_v4("GET", f"{url}/", access=access, secret=secret, region=region, now=datetime.now(UTC))
    answer = cloud.session.get(f"{url}/", headers=headers, authenticated=False, raise_exc=False)
    return answer.status_code, answer.text


def _raise_for_status(answer: Any) -> Any:
    from openstack.exceptions import raise_from_response  # noqa: PLC0415  an extra

    raise_from_response(answer)
    return answer
