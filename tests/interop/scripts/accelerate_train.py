"""A few steps with Accelerate on the CPU. Prints the weights of each rank."""
import json
import sys

import torch
from accelerate import Accelerator
from accelerate.utils import set_seed

accelerator = Accelerator(cpu=True)
set_seed(0)
model = torch.nn.Linear(4, 1)
batches = torch.utils.data.DataLoader(torch.randn(64, 4), batch_size=8, shuffle=True, num_workers=1)
wrapped, optimizer, batches = accelerator.prepare(model, torch.optim.Adam(model.parameters(), lr=0.1), batches)
for batch in batches:
    optimizer.zero_grad()
    accelerator.backward(wrapped(batch).square().mean())
    optimizer.step()
sys.stdout.write(json.dumps({"rank": accelerator.process_index, "weights": model.weight.tolist()}) + "\n")
accelerator.wait_for_everyone()
accelerator.end_training()
