"""Give a domain the names of its `__init__.pyi`, each imported on first use."""

import sys
from collections.abc import Callable
from types import ModuleType
from typing import Any

import lazy_loader


class _CommandsFirst(ModuleType):
    """A package in which a command wins against its module, such as `galera.deploy` against galera/deploy.py.

    After `lazy from galera.deploy import ...` anywhere, Python answers with the module, and never asks the package's `__getattr__`.
    """

    def __getattribute__(self, name: str) -> Any:
        known = super().__getattribute__("__dict__")
        if name not in known and name in known.get("__all__", ()):
            return known["__getattr__"](name)
        return super().__getattribute__(name)


def attach_face(name: str, file: str) -> tuple[Callable[[str], Any], Callable[[], list[str]], list[str]]:
    """Return `__getattr__`, `__dir__` and `__all__` for the package with this `__name__` and `__file__`."""
    get, list_names, names = lazy_loader.attach_stub(name, file)
    package = sys.modules[name]
    package.__class__ = type("Face", (_CommandsFirst, type(package)), {})  # lazy_loader may have set a class too
    return get, list_names, names
