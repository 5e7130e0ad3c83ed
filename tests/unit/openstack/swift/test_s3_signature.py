"""Signatures equal those of Amazon's own library."""

from datetime import UTC, datetime

import pytest
from botocore.auth import S3SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
from hypothesis import given
from hypothesis import strategies as st

from nornir_stack.reports.survey import Survey
from nornir_stack.tasks.openstack.swift.s3 import S3Check, signature_problems
from nornir_stack.tasks.openstack.swift.s3_signature import sign_v4

WORDS = st.text("abcdefghijklmnopqrstuvwxyzABCDEF0123456789-_.~", min_size=1, max_size=12)


@given(secret=WORDS, path=st.lists(WORDS, max_size=3), method=st.sampled_from(["GET", "HEAD"]))
def test_amazons_library_signs_the_same(secret: str, path: list[str], method: str) -> None:
    """The signatures are equal for any secret and path."""
    url = "http://10.0.0.6:8080/" + "/".join(path)
    now = datetime.now(UTC)
    request = AWSRequest(method, url, headers={"X-Amz-Content-SHA256": ""})
    del request.headers["X-Amz-Content-SHA256"]
    request.context["payload_signing_enabled"] = True
    signer = S3SigV4Auth(Credentials("access", secret), "s3", "us-east-1")
    signer.add_auth(request)
    stamp = request.headers["X-Amz-Date"]
    now = datetime.strptime(stamp, "%Y%m%dT%H%M%SZ").replace(tzinfo=UTC)
    ours = sign_v4(method, url, access="access", secret=secret, region="us-east-1", now=now)
    assert ours["authorization"] == request.headers["Authorization"]


@pytest.mark.parametrize(
    ("proof", "said"),
    [
        (S3Check("http://x", 200, "", 403, "SignatureDoesNotMatch"), []),
        (
            S3Check("http://x", 403, "SignatureDoesNotMatch", 403, "SignatureDoesNotMatch"),
            ["a signed request with HTTP 403", "unit=swift-proxy"],
        ),
        (S3Check("http://x", 200, "", 200, ""), ["a false secret key with HTTP 200"]),
    ],
)
def test_a_server_must_check_signatures(proof: S3Check, said: list[str]) -> None:
    """A server that accepts every signature is as wrong as one that accepts none."""
    problems = signature_problems(Survey({"cloud1": proof}))
    assert len(problems) == len(said)
    assert all(words in problem for words, problem in zip(said, problems, strict=True))
