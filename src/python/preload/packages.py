"""What is known of particular modules, from their source: why forks may share them although they do something that
hazards.py reports, and what each worker then has to draw for itself.

docs/reference/preloading.md names what stays visible."""
from __future__ import annotations

import os
import time

from . import TYPE_CHECKING, namespace
from .hazards import CLOCK, LISTS_VARIABLES, PID, RANDOM_NAME, RANDOM_SEED, WRITES

if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import Any

WITH_SESSION = ("transformers.utils.hub", "diffusers.utils.hub_utils")
WITH_AUTHENTICATION = ("multiprocessing.process", "multiprocess.process")

# A name stands for all modules below it, too.
HARMLESS = {
    PID: ("tempfile", "logging", "asyncio", "uuid", "psutil", "filelock",  # do not keep it
          "multiprocessing", "multiprocess", "fsspec"),  # keep it to notice a fork
    LISTS_VARIABLES: ("tqdm", "networkx", "fsspec",  # pick their own
                      "platform", "subprocess", "ctypes"),  # pass them to a short-lived program
    RANDOM_SEED: ("numpy.random",  # renewed
                  "scipy.stats._new_distributions"),  # for the examples in its docstrings
    RANDOM_NAME: (*WITH_SESSION, *WITH_AUTHENTICATION,  # renewed
                  "torch.distributed._composable.contract", "opentelemetry"),  # names of private attributes
    CLOCK: ("numpy.f2py.rules",),  # for a comment in generated code
    WRITES: ("matplotlib.font_manager",  # a cache
             "torch.distributed.nn"),  # older releases generate modules in a temporary directory
}

# Questions about the GPUs, after which a process cannot be forked. A child of the preloader gets the answers,
# and each fork asks again. Each is a module and a function.
GPU_QUESTIONS = (("torch._C", "_cuda_getDeviceCount"), ("torch.cuda", "_device_count_nvml"),
                 ("torch.cuda", "get_device_capability"))


def is_harmless(hazard: str, module: str) -> bool:
    return any(module == name or module.startswith(name + ".") for name in HARMLESS.get(hazard, ()))


def ignores_variable(module: str, name: bytes) -> bool:
    """networkx reads all variables, and uses only its own. DeepSpeed sets another one before it imports networkx."""
    return module == "networkx.utils.backends" and b"NETWORKX_" not in name


def renew_numpy(module: Any) -> None:
    was_seeded = module._rand._bit_generator._seed_seq is None
    if not was_seeded:
        module.seed()


def renew_torch(module: Any) -> None:
    """PyTorch draws 64 bits. A seed of 32 bits is one that an import has chosen."""
    if (generator := namespace(module).get("default_generator")) and generator.initial_seed() >> 32:
        generator.seed()


def renew_logging(module: Any) -> None:
    module._startTime = time.time_ns() if isinstance(module._startTime, int) else time.time()


RENEWALS: dict[str, Callable[[Any], None]] = {
    "numpy.random.mtrand": renew_numpy,
    "torch": renew_torch,
    "logging": renew_logging,
    "threading": lambda module: setattr(module.main_thread(), "_native_id", os.getpid()),
    **dict.fromkeys(WITH_SESSION, lambda module: setattr(module, "SESSION_ID", os.urandom(16).hex())),
    **dict.fromkeys(WITH_AUTHENTICATION, lambda module: setattr(module.current_process(), "authkey", os.urandom(32))),
}


def renew(name: str, module: Any) -> None:
    """In a worker, when it gets the module. Another release of the package may lack what is to be renewed."""
    try:
        RENEWALS[name](module)
    except (AttributeError, ValueError):
        return
