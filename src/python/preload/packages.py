"""Lists exceptions for particular third-party and standard modules, found by reading their source.

These modules can be preloaded although they do something that hazards.py reports. For some, each worker has to renew a
value, such as a random seed. docs/reference/preloading.md lists the effects that a program can still notice.
"""
from __future__ import annotations

import os
import sys
import time

from . import TYPE_CHECKING, namespace
from .hazards import CLOCK, LISTS_VARIABLES, PID, RANDOM_NAME, RANDOM_SEED, WRITES

if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import Any

# This module gives the generators of a training their seeds. In a fork it must follow all other renewals.
SEED_MODULE = "ddlaunch._seed"
WITH_SESSION = ("transformers.utils.hub", "diffusers.utils.hub_utils")
WITH_AUTHENTICATION = ("multiprocessing.process", "multiprocess.process")

# For each hazard, these are the modules in which it is harmless. A name covers all its submodules too.
HARMLESS = {
    PID: ("tempfile", "logging", "asyncio", "uuid", "psutil", "filelock",  # These modules do not store the pid.
          "multiprocessing", "multiprocess", "fsspec"),  # These store the pid only to detect a fork.
    LISTS_VARIABLES: ("tqdm", "networkx", "fsspec",  # These modules pick out their own variables.
                      "platform", "subprocess", "ctypes"),  # These pass the variables to a short-lived program.
    RANDOM_SEED: ("numpy.random",  # Each worker reseeds this generator; see RENEWALS.
                  "scipy.stats._new_distributions"),  # This generator only serves examples in docstrings.
    RANDOM_NAME: (*WITH_SESSION, *WITH_AUTHENTICATION,  # Each worker draws new values; see RENEWALS.
                  "torch.distributed._composable.contract", "opentelemetry"),  # These use it in private names.
    CLOCK: ("numpy.f2py.rules",),  # The time only goes into a comment in generated code.
    WRITES: ("matplotlib.font_manager",  # This module writes a cache.
             "torch.distributed.nn"),  # Older releases generate modules in a temporary directory.
}

# These functions, given as module and name, query the GPUs. A process that has called one cannot be forked safely. So
# the preloader calls them in a child process, and each forked worker checks that it gets the same answers.
GPU_QUESTIONS = (("torch._C", "_cuda_getDeviceCount"), ("torch.cuda", "_device_count_nvml"),
                 ("torch.cuda", "get_device_capability"))


def is_harmless(hazard: str, module: str) -> bool:
    return any(module == name or module.startswith(name + ".") for name in HARMLESS.get(hazard, ()))


def ignores_variable(module: str, name: bytes) -> bool:
    """Returns whether `module` is known to read the environment variable `name` without using it.

    networkx reads all variables, but uses only its own. That matters because DeepSpeed sets an unrelated variable
    before it imports networkx.
    """
    return module == "networkx.utils.backends" and b"NETWORKX_" not in name


def renew_numpy(module: Any) -> None:
    was_seeded = module._rand._bit_generator._seed_seq is None
    if not was_seeded:  # Unlike seed(), this leaves the generator marked as unseeded.
        module.set_state(module.RandomState().get_state())


def renew_torch(module: Any) -> None:
    """Reseeds PyTorch's default generator, unless an import has seeded it on purpose.

    PyTorch's own random seeds have 64 bits, so a seed that fits into 32 bits is taken to be a chosen one.
    """
    if (generator := namespace(module).get("default_generator")) and generator.initial_seed() >> 32:
        generator.seed()


def renew_logging(module: Any) -> None:
    module._startTime = time.time_ns() if isinstance(module._startTime, int) else time.time()


RENEWALS: dict[str, Callable[[Any], None]] = {
    "numpy.random.mtrand": renew_numpy,
    "torch": renew_torch,
    "logging": renew_logging,
    SEED_MODULE: lambda module: module.start(),
    "threading": lambda module: setattr(module.main_thread(), "_native_id", os.getpid()),
    **dict.fromkeys(WITH_SESSION, lambda module: setattr(module, "SESSION_ID", os.urandom(16).hex())),
    **dict.fromkeys(WITH_AUTHENTICATION, lambda module: setattr(module.current_process(), "authkey", os.urandom(32))),
}


def renew(name: str, module: Any) -> None:
    """Gives a forked worker its own values for the module's per-process state, such as a seed.

    Errors are ignored, since another release of the package may lack the attribute that is renewed.
    """
    try:
        if name in RENEWALS:
            RENEWALS[name](module)
        if SEED_MODULE in sys.modules:
            sys.modules[SEED_MODULE].on_import(name)
    except (AttributeError, ValueError):
        return
