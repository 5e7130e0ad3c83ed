"""Who opens the folder of a storage host."""

import subprocess

import pytest

from nornir_stack.tasks.site.backups.store import _AS_KEEPER

# Without these capabilities, root has the rights that a share with root_squash gives it.
SQUASHED = ("setpriv", "--bounding-set=-dac_override,-dac_read_search")


@pytest.mark.heavy
@pytest.mark.parametrize(("prefix", "expected"), [((), "root\n"), (SQUASHED, "nobody\n")])
def test_the_user_of_the_store_takes_over_where_root_is_refused(tmp_path, prefix, expected):
    subprocess.run(["install", "--directory", "--mode=700", "--owner=nobody", tmp_path / "store"], check=True)
    command = [*prefix, "sh", "-c", _AS_KEEPER, "sh", tmp_path / "store", "nobody", "id", "-un"]
    assert subprocess.check_output(command, text=True) == expected
