"""Opens pdb on rank 1. The program fails unless the person at the prompt sets `seen.rank` to 1 there."""
import types

import torch.distributed as dist

dist.init_process_group("gloo")
seen = types.SimpleNamespace(rank=None)
dist.breakpoint(rank=1)
assert seen.rank == (1 if dist.get_rank() == 1 else None)
dist.barrier()
dist.destroy_process_group()
