"""Let a bucket keep what a host deletes or overwrites. Root on a host that sends backups has the key of the bucket."""

from http import HTTPStatus
from urllib.parse import quote
from xml.sax.saxutils import escape

from nornir.core.task import Task

from nornir_stack import Node, Result, Run, bind, hosts
from nornir_stack.tasks import system
from nornir_stack.tasks.storage.backups.bucket_settings import BackupBucket
from nornir_stack.tasks.storage.backups.s3 import Answer, parse_answer, read_answer, request
from nornir_stack.tasks.storage.settings import DELETED_BACKUP_DAYS

_NAMESPACE = 'xmlns="http://s3.amazonaws.com/doc/2006-03-01/"'
_ENABLE = f"<VersioningConfiguration {_NAMESPACE}><Status>Enabled</Status></VersioningConfiguration>"
_TEST = "/{prefix}.version-test"
_SURVIVOR = "This version could not be deleted."
_RIGHTS = "s3:DeleteObjectVersion, s3:PutBucketVersioning and s3:PutLifecycleConfiguration"
_RULES_END = "</LifecycleConfiguration>"
_NO_RULES = f"<LifecycleConfiguration {_NAMESPACE}>{_RULES_END}"
_RULE = (
    "<Rule><ID>nornir-stack {prefix}</ID><Filter><Prefix>{prefix}</Prefix></Filter><Status>Enabled</Status>"
    "<Expiration><ExpiredObjectDeleteMarker>true</ExpiredObjectDeleteMarker></Expiration>"
    "<NoncurrentVersionExpiration><NoncurrentDays>{days}</NoncurrentDays></NoncurrentVersionExpiration></Rule>"
)


def keep_versions(run: Run, host: str, bucket: BackupBucket, *, prefix: str, has_rclone: bool) -> None:
    """Let a host switch on the versions of a bucket, and try whether they are safe from its key. The backups begin with `prefix`.

    Only the owner of the bucket can take rights from that key. A backup is better than none, so what is missing is a warning.

    Args:
        has_rclone: rclone uses this bucket too. With versions, SeaweedFS answers for a folder as for a file, and rclone fails.
    """
    set_up = bind(set_up_versions, bucket=bucket, prefix=prefix, has_rclone=has_rclone)
    run.stage("versions of the bucket", [set_up], hosts(host))
    if run.dry_run:
        return
    problems = run.read(bind(version_problems, bucket=bucket, prefix=prefix), hosts(host), name="safety of the bucket")
    problems.require_all()
    run.warn(problems[host])


def set_up_versions(task: Task, *, bucket: BackupBucket, prefix: str, has_rclone: bool) -> None:
    """Switch on versions and their expiry, as far as the key may. Then write a version of a small object, and try to delete it."""
    node = Node(task)
    system.packages(task, present=("ca-certificates", "curl"))
    test = _TEST.format(prefix=quote(prefix))
    first = _change(node, bucket, "PUT", test, label="write a test object to the bucket")
    if node.dry_run:
        return
    if not first.version and not (has_rclone and first.server.startswith("SeaweedFS")):
        _change(node, bucket, "PUT", "?versioning=", body=_ENABLE, label="switch on the versions of the bucket")
    second = _change(node, bucket, "PUT", test, body=_SURVIVOR, label="write a version of the test object")
    if not second.version:
        return
    _change(node, bucket, "DELETE", f"{test}?versionId={quote(second.version, safe='')}", label="try to delete that version")
    if rules := _missing_rules(node, bucket, prefix):
        _change(node, bucket, "PUT", "?lifecycle=", body=rules, label="let old versions in the bucket expire")


def version_problems(task: Task, *, bucket: BackupBucket, prefix: str) -> Result[list[str]]:
    """Show what the test of `set_up_versions` has found."""
    node, where = Node(task), f"{bucket.url}/{bucket.name}"
    test = read_answer(node, bucket, _TEST.format(prefix=quote(prefix)), label="read the test object")
    if test.body == _SURVIVOR and not test.version:
        return node.result(
            [f"{where} keeps no versions, so root on a host can delete the backups. Use a bucket with versions."]
        )
    problems = []
    if not test.ok:
        problems.append(f"{where} has not kept a test object: {test}. Check the rights of its key.")
    elif test.body != _SURVIVOR:
        problems.append(f"The key of {where} can delete versions, and so can root on a host. Deny it {_RIGHTS}.")
    if _missing_rules(node, bucket, prefix):
        problems.append(f"{where} keeps deleted backups for good. Give it a rule that lets old versions expire.")
    return node.result(problems)


def _missing_rules(node: Node, bucket: BackupBucket, prefix: str) -> str:
    """Return the rules of the bucket with one more, by which old versions below the prefix expire.

    Return '' if they already do, or if only the owner of the bucket may read its rules.
    """
    answer = read_answer(node, bucket, "?lifecycle=", label="read the rules of the bucket")
    if not answer.ok and answer.status != HTTPStatus.NOT_FOUND:
        return ""
    rules = answer.body if answer.ok and _RULES_END in answer.body else _NO_RULES
    prefix = escape(prefix)
    for rule in rules.split("</Rule>"):
        scope = rule.partition("<Prefix>")[2].partition("</Prefix>")[0]
        if "<NoncurrentDays>" in rule and prefix.startswith(scope):  # a second rule could shorten the owner's
            return ""
    return rules.replace(_RULES_END, _RULE.format(prefix=prefix, days=DELETED_BACKUP_DAYS) + _RULES_END)


def _change(node: Node, bucket: BackupBucket, method: str, path: str, *, body: str = "", label: str) -> Answer:
    return parse_answer(node.change(request(bucket, method, path, body=body, label=label), idempotent=True))
