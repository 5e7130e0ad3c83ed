"""The chains and tasks of the library, by domain. A command has the same name here and on the command line.

    from nornir_stack.tasks import galera, system

    galera.recover(lost=["db3"]).run(nr)        # nornir-stack run galera.recover lost=db3
    nr.run(system.packages, present=["htop"])   # nornir-stack run system.packages present=htop

Each domain offers its commands, its settings, the selectors of its roles and the types of its results. Its `__init__.pyi` lists
them, and each is imported on first use. The modules inside a domain are internal.
"""

import lazy_loader

if __name__ == "tasks":
    msg = "import nornir_stack.tasks: as a top-level `tasks` every class in it would exist twice"
    raise ImportError(msg)

__getattr__, __dir__, __all__ = lazy_loader.attach_stub(__name__, __file__)
