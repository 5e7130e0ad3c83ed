"""The tutorial of the cloud, as a new user types it."""

import re
import subprocess
from functools import partial
from tempfile import TemporaryDirectory

import pytest

from tests import ROOT
from tests.integration.shown_output import shown_blocks, unprinted_lines
from tests.integration.test_tutorial import copy_checkout, new_user_environment

pytestmark = pytest.mark.cloud
PAGE = "docs/tutorial/cloud.md"


def test_tutorial() -> None:
    """One shell runs all commands of the page, and prints what the page shows."""
    script = "".join(re.findall(r"^```sh\n(.*?)^```$", (ROOT / PAGE).read_text(), re.MULTILINE | re.DOTALL))
    with TemporaryDirectory(prefix="nornir-stack-demo-", dir="/var/tmp") as home:
        checkout = copy_checkout(home)
        log = checkout.with_name("output")
        run = partial(subprocess.run, cwd=checkout, env=new_user_environment(home))
        try:
            with log.open("w") as output:
                # The page waits for its instance without a limit.
                done = run(["timeout", "90m", "sh", "-ec", script], stdout=output, stderr=output)
        finally:
            run(["scripts/demo", "--down"])
        printed = log.read_text()
    assert done.returncode == 0, printed
    assert unprinted_lines("".join(shown_blocks()[PAGE]), printed) == [], printed
