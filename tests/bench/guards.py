"""The bounds that keep three benchmarks from getting slower than release 0.5.0. README.md explains the margins.

Each bound is a figure that 0.5.0 reached, widened by a margin for noise. The figures are copied here, because the next
run overwrites the data file. Each figure compares ddlaunch with a peer or a baseline of the same run.
"""
STORE_MARGIN, NCCL_START_MARGIN, LOST_TIME_MARGIN = 0.1, 0.25, 0.25

# For each load of store.py, the store must reach this share of the bare loop's replies.
STORE_TO_BARE_LOOP = {load: share * (1 - STORE_MARGIN) for load, share in {
    "`add`, 1 connection": 0.89,
    "`add`, 64 connections": 0.88,
    "`add`, 512 connections": 0.882,
    "`set` + `get`, 64 connections": 0.85,
}.items()}

# The start of NCCL on 16,384 ranks may take the store these multiples of the CPU time of two other starts: the same
# start on PyTorch's store, and a start with a quarter of the ranks.
NCCL_START_TO_PYTORCH = 0.946 * (1 + NCCL_START_MARGIN)
NCCL_START_TO_QUARTER = 5.19 * (1 + NCCL_START_MARGIN)

# The C++ job must reach this goodput. The margin applies to the share of the time that the job loses.
CPP_GOODPUT = 1 - (1 - 0.934) * (1 + LOST_TIME_MARGIN)
