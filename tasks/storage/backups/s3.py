"""Single requests to a bucket, by curl on a host."""

import base64
import hashlib
import json
import re
from dataclasses import dataclass
from urllib.parse import quote

from nornir_stack import Command, Node, Output, RefusedError, Secret, read_script, sh
from nornir_stack.tasks.storage.backups.bucket_settings import BackupBucket

_REQUEST = read_script("s3_request.sh")
_TIMEOUT_SECONDS = 90.0


@dataclass(frozen=True)
class Answer:
    """What the server has answered. `version` is that of the object, or '' in a bucket without versions."""

    status: int
    version: str
    server: str
    body: str

    @property
    def ok(self) -> bool:
        return self.status // 100 == 2  # noqa: PLR2004  HTTP's class for success

    def values(self, element: str) -> list[str]:
        """Return the text of each XML element with this name."""
        return re.findall(rf"<{element}>([^<]*)</{element}>", self.body)

    def __str__(self) -> str:
        return " ".join([str(self.status), *self.values("Code")])


def request(bucket: BackupBucket, method: str, path: str, *, body: str = "", label: str) -> Command:
    """Build the command for a request. `path` follows the name of the bucket. Its parameters are sorted, and each has a `=`."""
    data = body.encode()
    md5 = base64.b64encode(hashlib.md5(data, usedforsecurity=False).digest()).decode()
    words = ["--request", method, "--header", f"x-amz-content-sha256: {hashlib.sha256(data).hexdigest()}"]
    if method == "PUT":
        words += ["--header", f"Content-MD5: {md5}", "--header", "Content-Type: application/xml", "--data-raw", body]
    login = json.dumps(f"{bucket.access_key}:{bucket.secret_key.reveal()}", ensure_ascii=False)
    url = f"{bucket.url}/{bucket.name}{path}"
    return sh(_REQUEST, bucket.region, *words, "--url", url, stdin=Secret(literal=f"user = {login}\n"), label=label)


def parse_answer(output: Output) -> Answer:
    """Parse what a request has printed. A proxy, and `100 Continue`, put their own headers first."""
    head, body = "", output.stdout.replace("\r\n", "\n")
    while body.startswith("HTTP/"):
        head, _, body = body.partition("\n\n")
    version = re.search(r"^x-amz-version-id: *(?!null$)(\S+)$", head, re.IGNORECASE | re.MULTILINE)
    server = re.search(r"^server: *(\S+)", head, re.IGNORECASE | re.MULTILINE)
    status = int(head.split()[1]) if head else 0
    return Answer(status=status, version=version[1] if version else "", server=server[1] if server else "", body=body)


def read_answer(node: Node, bucket: BackupBucket, path: str, *, label: str) -> Answer:
    """Send a request that only reads."""
    return parse_answer(node.read(request(bucket, "GET", path, label=label), timeout=_TIMEOUT_SECONDS))


def list_names(node: Node, bucket: BackupBucket, prefix: str) -> list[str]:
    """List the first 1000 objects and folders whose names begin with a prefix, without the contents of these folders.

    Raises:
        RefusedError: The server has refused.
    """
    path = f"?delimiter=%2F&list-type=2&prefix={quote(prefix, safe='')}"
    answer = read_answer(node, bucket, path, label="list the bucket")
    if not answer.ok:
        raise RefusedError(f"{node.name}: cannot list {bucket.url}/{bucket.name}: {answer}. Check its name and its keys.")
    return [name for name in (*answer.values("Key"), *answer.values("Prefix")) if name != prefix]
