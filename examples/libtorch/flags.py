"""Prints the compiler flags for the libtorch in this Python's PyTorch wheel, with NCCL if the wheel has it."""
from importlib.util import find_spec
from pathlib import Path

spec = find_spec("torch")
if spec is None:
    raise SystemExit("flags.py: this Python has no PyTorch")
torch = Path(spec.origin).parent
cuda, nccl = torch.parent / "nvidia/cu13", torch.parent / "nvidia/nccl"


def use(folder, *libraries):
    print(f"-isystem {folder}/include -L{folder}/lib -Wl,-rpath,{folder}/lib", *libraries)


print(f"-std=c++20 -pthread -isystem {torch}/include/torch/csrc/api/include")
use(torch, "-ltorch_cpu", "-lc10")
if (torch / "lib/libtorch_cuda.so").exists() and cuda.exists():
    print("-DUSE_C10D_NCCL -ltorch_cuda -lc10_cuda")
    use(cuda, "-l:libcudart.so.13")
    use(nccl, "-l:libnccl.so.2")
    print(f"-idirafter {torch.parent}/triton/backends/nvidia/include")  # CUDA's crt/ headers are only there
