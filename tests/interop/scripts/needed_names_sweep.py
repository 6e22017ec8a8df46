"""Takes each needed name out of the real frameworks in turn. Prints what the check has got wrong, as a JSON list."""
import contextlib
import functools
import importlib
import json
import sys
from importlib.machinery import SourceFileLoader
from unittest import mock

import lightning.pytorch
from ddlaunch.pytorch import name_lookup, needed_names
from ddlaunch.pytorch.private_names import require
from ddlaunch.pytorch.state import Unsupported
from renamed import renaming_loader

TABLES = (needed_names.STATE, needed_names.LOADERS, needed_names.HUGGING_FACE, needed_names.RUN_ELASTIC,
          needed_names.of_lightning("lightning.pytorch"))
ROWS = [row for table in TABLES for row in table.items() if not row[0].startswith("lightning_fabric")]


class Gone:
    """Hides a class's attribute, also one that is inherited from C++."""

    def __get__(self, *_):
        raise AttributeError


def import_owner(path):
    try:
        importlib.import_module(path)
    except ModuleNotFoundError:  # a class
        module, _, name = path.rpartition(".")
        getattr(importlib.import_module(module), name, None)


@contextlib.contextmanager
def without(owner, package, dotted):
    *parents, name = dotted.split(".")
    owner = functools.reduce(getattr, parents, owner)
    with contextlib.ExitStack() as stack:
        stack.enter_context(mock.patch.object(SourceFileLoader, "get_code", renaming_loader(package, name)))
        if not isinstance(owner, type) and name in vars(owner):
            stack.callback(setattr, owner, name, vars(owner).pop(name))
        elif hasattr(owner, name):
            stack.enter_context(mock.patch.object(owner if isinstance(owner, type) else type(owner), name, Gone()))
        forget_code()
        stack.callback(forget_code)
        yield name


def forget_code():
    name_lookup._code_of.cache_clear()
    name_lookup._is_assigned_in.cache_clear()


def faults_of_row(path, names, trainer):
    owner, package = needed_names.owner_at(path), path.partition(".")[0]
    if owner is None or not needed_names._is_checked(package):
        yield f"{path} is not checked"
    elif missing := needed_names.find_missing({path: names}, trainer=trainer):
        yield f"snapshots do not support {missing}"
    else:
        owner = trainer if owner is type(trainer) else owner
        for dotted in names.split():
            with without(owner, package, dotted) as name:
                missing = needed_names.find_missing({path: dotted}, trainer=trainer) or ""
                if package == "torchdata" and name == "_num_yielded":  # PyTorch's base class has it too
                    continue
                if not (missing.startswith(f"{package} {sys.modules[package].__version__}") and missing.endswith(name)):
                    yield f"without {path}.{dotted}, the check says {missing!r}"
                with contextlib.suppress(Unsupported):
                    require(owner, dotted)
                    yield f"require() does not miss {path}.{dotted}"


def main():
    for path, _ in ROWS:
        import_owner(path)
    trainer = lightning.pytorch.Trainer(accelerator="cpu", logger=False)
    print(json.dumps([fault for row in ROWS for fault in faults_of_row(*row, trainer)]))


main()
