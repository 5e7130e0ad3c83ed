"""Remove each safety check of the dangerous modules, and see that a test fails.

    python -m tests.mutation [PATH...]     all modules of the list, or those in a PATH

It uses all cores. `taskset -c 0 python ...` uses one.
The program prints the mutants that survive, and the share of those that were killed. The exit code is 1 if the list does not
explain a survivor, or if it explains a mutant that a test kills.

pytest collects the tests once. Each mutant exists only in the memory of a forked process, which runs the tests that reach its lines.
"""

from __future__ import annotations

import argparse
import gc
import importlib
import inspect
import multiprocessing
import os
import re
import signal
import sys
import time
import traceback
from concurrent.futures import ProcessPoolExecutor
from functools import partial
from pathlib import Path
from types import CodeType
from typing import TYPE_CHECKING, Any, NamedTuple

import coverage
import pytest
from _pytest.runner import runtestprotocol

from nornir_stack.inventory.json_schema import schema_text
from tests import ROOT
from tests.mutation import list_dangerous, list_harmless
from tests.mutation.mutants import list_mutants

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence
    from multiprocessing.connection import Connection

    from tests.mutation import DangerousModule
    from tests.mutation.mutants import Mutant

_HANG_SECONDS = 60  # for one test. A mutant that makes it hang is killed
_CHANGES_A_HOST = re.compile(
    r"\b(change|write_file|write_own_file|write_drop_in|remove_file|edit_lines|edit_ini|run_task|apply_with_rollback)\("
)
_COLLECTED: list[pytest.Item] = []  # forked processes inherit the tests, which cannot be pickled


class _Reach(NamedTuple):
    lines: dict[str, dict[int, list[str]]]  # for each line of each module, the numbers of the tests that reach it
    seconds: dict[int, float]  # of each test


class _Outcome(NamedTuple):
    killed: int
    mutants: int
    problems: list[str]


def _in_child(function: Callable[..., Any], *arguments: Any) -> Any:
    """Call a function in a forked process, and return its result. Return None if the process dies."""

    def call(pipe: Connection) -> None:
        pipe.send(function(*arguments))
        os._exit(0)  # without waiting for threads that a mutant left

    context = multiprocessing.get_context("fork")
    reader, writer = context.Pipe(duplex=False)
    child = context.Process(target=call, args=(writer,))
    child.start()
    writer.close()
    with reader:
        try:
            return reader.recv()
        except EOFError:
            return None
        finally:
            child.join()


def _passes(test: pytest.Item, following: pytest.Item | None) -> bool:
    signal.alarm(_HANG_SECONDS)
    return not any(report.failed for report in runtestprotocol(test, log=False, nextitem=following))


def _measure(file: str, paths: Sequence[str]) -> _Reach | str:
    """Run the tests of a file on the unchanged modules. Return what they reach, or the test that fails."""
    numbers = [number for number, test in enumerate(_COLLECTED) if test.path == ROOT / file]
    tests = [_COLLECTED[number] for number in numbers]
    meter = coverage.Coverage(data_file=None, config_file=False, include=[str(ROOT / path) for path in paths])
    meter.set_option("run:disable_warnings", ["no-data-collected"])  # some files only test shell scripts
    meter.set_option("run:core", "ctrace")  # the default core cannot tell the tests apart
    seconds = {}
    with meter.collect():
        for number, test, following in zip(numbers, tests, [*tests[1:], None], strict=False):  # a file may have no tests
            meter.switch_context(str(number))
            started = time.process_time()
            if not _passes(test, following):
                return test.nodeid
            seconds[number] = time.process_time() - started
    return _Reach({path: meter.get_data().contexts_by_lineno(str(ROOT / path)) for path in paths}, seconds)


def _choose_tests(path: str, mutant: Mutant, measured: Sequence[_Reach]) -> list[pytest.Item]:
    """Return the tests that reach a mutant. The tests of one file stay together, because they share fixtures."""
    chosen = []
    for reach in measured:
        numbers = {int(number) for line in mutant.lines for number in reach.lines[path].get(line, ()) if number}
        # A test of a refusal ends early, so the fastest tests are also the likeliest to kill the mutant.
        chosen += sorted(numbers, key=reach.seconds.__getitem__)
    return [_COLLECTED[number] for number in chosen]


def _inner_code(code: CodeType, name: str) -> CodeType:
    """Return the code of a function or class in `code`. That of a generic one is inside the code of its type parameters."""
    generic = f"<generic parameters of {name}>"
    found = [inner for inner in code.co_consts if isinstance(inner, CodeType) and inner.co_name in {name, generic}][-1]
    return _inner_code(found, name) if found.co_name == generic else found


def _install(path: str, mutant: Mutant) -> None:
    """Replace the code of the mutant's function, so that all who imported it call the mutant."""
    name = path.removesuffix(".py").removeprefix("nornir_stack/").replace("/", ".")
    function: Any = importlib.import_module(f"nornir_stack.{name}")
    code = compile(mutant.build(), path, "exec", dont_inherit=True)
    for part in mutant.function.split("."):
        function = vars(function)[part]
        code = _inner_code(code, part)
    function = getattr(function, "fget", None) or getattr(function, "func", function)  # a property
    original = inspect.unwrap(function)
    original.__code__ = code.replace(co_filename=original.__code__.co_filename)


def _survives(path: str, mutant: Mutant, tests: Sequence[pytest.Item]) -> bool:
    """Run the tests on a mutant. One that cannot be installed was not tested, so it survives."""
    try:
        _install(path, mutant)
    except Exception:  # noqa: BLE001  the death of this process would count as a kill
        traceback.print_exc()
        return True
    return all(_passes(test, following) for test, following in zip(tests, [*tests[1:], None], strict=True))


def _mutate(module: DangerousModule, measured: Sequence[Any]) -> _Outcome:
    """Run the tests of a module on each of its mutants. `measured` has the result of `_measure` for each file of tests."""
    for reach in measured:
        if not isinstance(reach, _Reach):
            return _Outcome(0, 0, [f"{module.path}: {reach or 'a test'} fails without a mutant."])
    survivors, problems = [], []
    mutants = list(list_mutants((ROOT / module.path).read_text(), module.rules))
    for mutant in mutants:
        chosen = _choose_tests(module.path, mutant, measured)
        if chosen and not _in_child(_survives, module.path, mutant, chosen):
            continue
        survivors.append(mutant.label)
        if mutant.label not in module.survivors:
            result = "survived" if chosen else "not reached"
            problems.append(f"{module.path}:{mutant.lines.start}: {result}: {mutant.label}")
    problems += [f"{module.path}: remove from the survivors: {label}" for label in module.survivors.keys() - survivors]
    return _Outcome(len(mutants) - len(survivors), len(mutants), problems)


class _Mutation:
    """A plugin of pytest that runs the collected tests on mutants, with one module on each core."""

    def __init__(self, modules: Sequence[DangerousModule]) -> None:
        self.modules = modules
        self.outcomes: list[_Outcome] = []

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtestloop(self, session: pytest.Session) -> bool:
        if session.testsfailed:
            return True
        session.config._tmp_path_factory.getbasetemp()  # one folder for all children
        _COLLECTED.extend(session.items)
        schema_text()  # builds the settings of all domains once, instead of in each child
        gc.freeze()
        files = sorted({file for module in self.modules for file in module.tests})
        paths = [[module.path for module in self.modules if file in module.tests] for file in files]
        with ProcessPoolExecutor(len(os.sched_getaffinity(0)), mp_context=multiprocessing.get_context("fork")) as pool:
            reaches = dict(zip(files, pool.map(partial(_in_child, _measure), files, paths), strict=True))
            measured = [[reaches[file] for file in module.tests] for module in self.modules]
            for module, outcome in zip(self.modules, pool.map(_mutate, self.modules, measured), strict=True):
                self.outcomes.append(outcome)
                counts = f"{module.path}: {outcome.killed} of {outcome.mutants} killed"
                print(counts, *outcome.problems, sep="\n  ", flush=True)  # noqa: T201
        return True


def _protect_this_machine() -> None:
    """Start this program again with read-only system folders. Some tests use a real shell, and a mutant does not refuse."""
    if os.geteuid() == 0 and os.access("/etc", os.W_OK):
        script = 'for folder in /etc /usr /var/lib /run; do mount -o bind,ro "$folder" "$folder" || exit; done; exec "$@"'
        command = ["unshare", "--mount", "--net", "sh", "-c", f"ip link set lo up; {script}", "sh", sys.executable]
        command += ["-m", "tests.mutation", *sys.argv[1:]]
        os.execvp(command[0], command)  # noqa: S606


def _choose_modules(words: Sequence[str]) -> list[DangerousModule]:
    """Return the modules that the command line names. Exit if one of its paths has none."""
    parser = argparse.ArgumentParser("python -m tests.mutation", description=__doc__.partition("\n")[0])
    parser.add_argument("paths", nargs="*", type=Path, help="modules or folders. The default is all modules of tests/mutation")
    paths = parser.parse_args(words).paths or [ROOT]
    chosen: dict[str, DangerousModule] = {}
    for path in paths:
        below = [module for module in list_dangerous() if (ROOT / module.path).is_relative_to(path.resolve())]
        if not below:
            parser.error(f"tests/mutation lists no dangerous module in {path}.")
        chosen |= {module.path: module for module in below}
    return list(chosen.values())


def _require_complete_list() -> None:
    """Exit if a module of tasks/ changes a host, but is listed neither as dangerous nor as harmless."""
    listed = {module.path for module in list_dangerous()} | set(list_harmless())
    unlisted = []
    for file in sorted((ROOT / "tasks").rglob("*.py")):
        path = str(file.relative_to(ROOT))
        if path not in listed and _CHANGES_A_HOST.search(file.read_text()):
            unlisted.append(path)
    if unlisted:
        sys.exit(f"These modules change a host. Add them to a file of tests/mutation: {', '.join(unlisted)}")


def main(words: Sequence[str]) -> int:
    modules = _choose_modules(words)
    if not words:
        _require_complete_list()
    files = sorted({str(ROOT / file) for module in modules for file in module.tests})
    mutation = _Mutation(modules)
    # Only the tests of `scripts/test` count. Forked processes cannot share the files that capture descriptors.
    options = ["-qq", "-p", "no:randomly", "-p", "no:cacheprovider", "--capture=sys", "-m", "not heavy and not campaign"]
    pytest.main([*options, *files], plugins=[mutation])
    if len(mutation.outcomes) < len(modules):
        sys.exit("There is no score, because the tests could not run. See the error above.")
    killed = sum(outcome.killed for outcome in mutation.outcomes)
    total = sum(outcome.mutants for outcome in mutation.outcomes)
    problems = sum(len(outcome.problems) for outcome in mutation.outcomes)
    print(f"{killed} of {total} mutants killed ({killed / max(total, 1):.1%}), {problems} problems")  # noqa: T201
    return bool(problems)


if __name__ == "__main__":
    _protect_this_machine()
    sys.exit(main(sys.argv[1:]))
