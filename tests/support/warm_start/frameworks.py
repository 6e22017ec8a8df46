"""Which modules a warm interpreter has imported, what those imports depend on, and what each process must reset."""
import importlib.util
import os
import re
import sys

# A test names one of these sets. Each optimizer imports torch._dynamo.
TORCH = ("torch", "torch._dynamo")
MODULES = {
    "torch": TORCH,
    "trainers": (*TORCH, "accelerate", "datasets", "deepspeed", "lightning", "peft", "transformers.trainer"),
}
# The dynamic loader, Python or an import reads the variables that match. Each set of values needs its own image.
READ_AT_START = re.compile(r"(?!PYTHONPATH$|PYTHON_EXEC$|TORCH_NCCL_|TORCH_FR_|TORCH_TCPSTORE_|PYTORCH_NVML_)"
                           r"(LD_|GLIBC_|MALLOC_|PYTHON|LANG|LC_|HOME$|TMPDIR$|G?OMP_|MKL_|OPENBLAS_|"
                           r"(PY)?TORCH(_|DYNAMO)|HF_|TRANSFORMERS_|DS_)")


def can_be_stored(package):
    if not importlib.util.find_spec(package):
        return False
    # The import of DeepSpeed 0.18 duplicates stdout, and an image can hold no descriptor.
    return package != "deepspeed" or importlib.import_module("importlib.metadata").version(package) >= "0.20"


def import_installed(name_of_set):
    for module in MODULES[name_of_set]:
        if can_be_stored(module.partition(".")[0]):
            importlib.import_module(module)


def reset_per_process_state():
    """Gives this process the values that its own imports would have given it. Python reseeds `random` after a fork."""
    modules = sys.modules
    modules["torch"].default_generator.seed()
    if numpy_random := modules.get("numpy.random"):
        numpy_random.set_state(numpy_random.RandomState().get_state())
    for name in modules.keys() & {"multiprocessing.process", "multiprocess.process"}:
        modules[name].ORIGINAL_DIR = os.getcwd()
        modules[name].current_process().authkey = os.urandom(32)
    if rank_zero := modules.get("lightning.fabric.utilities.rank_zero"):
        rank_zero.rank_zero_only.rank = rank_zero._get_rank() or 0
