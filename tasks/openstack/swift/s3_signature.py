"""Sign requests to S3 with Signature Version 4 (Amazon's manual, "Authenticating Requests")."""

import hashlib
import hmac
from datetime import datetime
from urllib.parse import quote, urlsplit

_EMPTY_BODY = hashlib.sha256(b"").hexdigest()


def sign_v4(method: str, url: str, *, access: str, secret: str, region: str, now: datetime) -> dict[str, str]:
    """Return the headers of a signed request without a body. `url` must not have a query, and `now` must be in UTC."""
    parts = urlsplit(url)
    timestamp, day = now.strftime("%Y%m%dT%H%M%SZ"), now.strftime("%Y%m%d")
    headers = {"host": parts.netloc, "x-amz-content-sha256": _EMPTY_BODY, "x-amz-date": timestamp}
    names = ";".join(sorted(headers))
    lines = "".join(f"{name}:{headers[name]}\n" for name in sorted(headers))
    request = "\n".join([method, quote(parts.path or "/", safe="/-_.~"), "", lines, names, _EMPTY_BODY])
    scope = f"{day}/{region}/s3/aws4_request"
    text = "\n".join(["AWS4-HMAC-SHA256", timestamp, scope, hashlib.sha256(request.encode()).hexdigest()])
    key = f"AWS4{secret}".encode()
    for part in (day, region, "s3", "aws4_request"):
        key = _hmac(key, part)
    headers["authorization"] = (
        f"AWS4-HMAC-SHA256 Credential={access}/{scope}, SignedHeaders={names}, Signature={_hmac(key, text).hex()}"
    )
    return headers


def _hmac(key: bytes, text: str) -> bytes:
    return hmac.new(key, text.encode(), hashlib.sha256).digest()
