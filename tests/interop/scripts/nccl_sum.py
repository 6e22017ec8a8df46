"""An ordinary torch.distributed program with the nccl backend. In the first round, the rank in argv[1] kills itself.

It begins when the file in argv[2] exists."""
import os
import signal
import sys
import time

import torch
import torch.distributed as dist

while not os.path.exists(sys.argv[2]):
    time.sleep(0.1)
device = torch.device("cuda", int(os.environ["LOCAL_RANK"]))
torch.cuda.set_device(device)
dist.init_process_group("nccl", device_id=device)
rank, restart = dist.get_rank(), int(os.environ["TORCHELASTIC_RESTART_COUNT"])
for step in range(3):
    if (restart, step, rank) == (0, 1, int(sys.argv[1])):
        os.kill(os.getpid(), signal.SIGKILL)
    numbers = torch.tensor([rank + 1.0], dtype=torch.bfloat16).to(device)
    dist.all_reduce(numbers)
    total = numbers.cpu().item()
dist.destroy_process_group()
sys.stdout.write(f"rank {rank}, restart {restart}: sum {total}\n")
