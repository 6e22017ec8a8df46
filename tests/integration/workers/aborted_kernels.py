"""Two ranks of NCCL in one process. Rank 0 starts all-reduces that cannot finish, is aborted, and prints their outputs.

With the argument "stall" the kernels wait because of the stall file, and otherwise because rank 1 does not call."""
import ctypes
import os
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

INT64, SUM = 4, 0
nccl, cuda = ctypes.CDLL("libnccl.so.2"), ctypes.CDLL(None)  # the simulation, which also wraps collectives
assert cuda.cudaGetDeviceCount(ctypes.byref(ctypes.c_int())) == 0  # the simulation notices libnccl in this call
handles = (ctypes.c_void_p * 2)()
assert nccl.ncclCommInitAll(handles, 2, None) == 0
communicators = [ctypes.c_void_p(handle) for handle in handles]


def all_reduce(rank):
    number = ctypes.POINTER(ctypes.c_int64)()
    assert cuda.cudaSetDevice(rank) == 0 and cuda.cudaMalloc(ctypes.byref(number), ctypes.c_size_t(8)) == 0
    number[0] = rank + 1
    assert cuda.ncclAllReduce(number, number, ctypes.c_size_t(1), INT64, SUM, communicators[rank], None) == 0
    return number


def synchronise():
    assert cuda.cudaSetDevice(0) == 0 and cuda.cudaDeviceSynchronize() == 0


assert nccl.ncclGroupStart() == 0
finished, _ = all_reduce(0), all_reduce(1)
assert nccl.ncclGroupEnd() == 0
synchronise()
if sys.argv[1] == "stall":
    Path(os.environ["SIMULATED_GPU_STALL_FILE"]).touch()
running, queued = all_reduce(0), all_reduce(0)
with ThreadPoolExecutor() as thread:  # in a group that stays open, the abort sets its flag and frees nothing
    assert thread.submit(lambda: nccl.ncclGroupStart() or nccl.ncclCommAbort(communicators[0])).result() == 0
later = all_reduce(0)
synchronise()
print(*(f"{number[0]:x}" for number in (finished, running, queued, later)), flush=True)
os._exit(0)
