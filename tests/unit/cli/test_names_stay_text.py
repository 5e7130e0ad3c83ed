"""Names that users choose are text wherever the library writes them."""

import pytest

from nornir_stack import Chain, Node, Stage, all_hosts
from nornir_stack.cli.main import main
from nornir_stack.inventory import load
from nornir_stack.reports.terminal import report_text

CLOUD = ["--cloud", "--memory", "32", "--disk", "200", "--host-name", "elm"]


def look(task):
    return Node(task).result("[/value]")


@pytest.mark.parametrize("name", ["fill [/srv]", "[bold]fill", "fill :smile:"])
@pytest.mark.parametrize("verbose", [False, True])
def test_a_stage_is_not_markup(nr, name, verbose):
    report = Chain(name, Stage(name, [look], all_hosts)).run(nr)
    assert report_text(report, verbose=verbose).count(name) >= 1 + verbose


@pytest.mark.parametrize("options", [[], CLOUD], ids=["template", "cloud"])
@pytest.mark.parametrize("name", ["plum cloud", "a, b: #1 [x] {y}", 'it\'s "x" 100% $y\\', "null", "1e3", "Zürich"])
def test_init_writes_a_valid_inventory_in_any_folder(tmp_path, name, options):
    folder = tmp_path / name
    assert main(["init", str(folder), *options]) == 0
    assert not load(folder / "inventory").problems


def test_init_refuses_a_folder_that_no_file_can_name(tmp_path):
    assert main(["init", str(tmp_path / "a\nb")]) == 2
    assert not (tmp_path / "a\nb").exists()
