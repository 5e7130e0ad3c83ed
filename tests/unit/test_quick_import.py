"""The pause of the garbage collector leaves it as the program has set it."""

import subprocess
import sys

import pytest

# In a process of its own, because the tests have frozen their objects.
PROGRAM = """
import gc, sys, weakref
from nornir_stack.quick_import import paused_garbage_collector

class Cycle:
    def __init__(self):
        self.me = self

{before}
with paused_garbage_collector():
    assert not gc.isenabled()
    garbage = weakref.ref(Cycle())
    {block}
print(gc.isenabled(), bool(gc.get_freeze_count()), end=" ")
gc.collect(1)
print("old" if garbage() else "young")
gc.collect()
assert garbage() is None
"""


@pytest.mark.parametrize(
    ("before", "block", "printed"),
    [
        ("", "import colorsys", "True False old"),
        ("", "", "True False young"),
        ("gc.freeze()", "import colorsys", "True True young"),
        ("gc.disable()", "import colorsys", "False False young"),
    ],
)
def test_only_an_import_makes_objects_old(before, block, printed):
    """A full collection finds them in any case."""
    program = PROGRAM.format(before=before, block=block)
    assert subprocess.check_output([sys.executable, "-c", program], text=True).strip() == printed
