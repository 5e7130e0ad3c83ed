"""S3-compatible storage as a place for backups."""

from dataclasses import dataclass
from typing import Annotated

from nornir_stack import Secret
from nornir_stack.settings import Text, matching


@dataclass(frozen=True, kw_only=True)
class BackupBucket:
    """A bucket of S3-compatible storage for backups."""

    url: Annotated[str, matching(r"https?://[^\s/]+", "the URL of the server, such as https://s3.example.org")]
    name: Annotated[str, matching(r"[a-z0-9][a-z0-9.-]{1,61}[a-z0-9]", "the name of a bucket")]
    access_key: Text
    secret_key: Secret
    region: Text = "us-east-1"
