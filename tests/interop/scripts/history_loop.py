"""ddlaunch.Training; see history_calls.py. All ranks read the same data, so one process has their result."""
import os

import ddlaunch
import torch
from history_calls import BATCH, EPOCH_STEPS, EPOCHS, RANK, RANKS, main


def train(call, net):
    model = torch.nn.parallel.DistributedDataParallel(net) if RANKS > 1 else net
    optimizer = torch.optim.AdamW(model.parameters(), call.rate)
    path, step = f"{call.output}/checkpoint.pt", 0
    if os.path.exists(path):
        checkpoint = torch.load(path)
        net.load_state_dict(checkpoint["model"])
        optimizer.load_state_dict(checkpoint["optimizer"])
        step = checkpoint["step"]
    loader = torch.utils.data.DataLoader(call.data(readers=1), BATCH, shuffle=call.is_random)
    data = ddlaunch.Batches(loader, epoch=step // EPOCH_STEPS)
    training = ddlaunch.Training(f"{call.output}/snapshots", step=step, identity=call.identity, model=model,
                                 optimizer=optimizer, data=data, total_loss=0.0)
    for epoch in () if training.finished else range(data.epoch, EPOCHS):
        for batch in data:
            loss = model(**batch)["loss"]
            loss.backward()
            optimizer.step()
            optimizer.zero_grad()
            training.total_loss += loss.item()
            call.reach(training.step + 1)
            training.step_done()
        if call.kind == "saves" and RANK == 0:
            os.makedirs(call.output, exist_ok=True)
            torch.save({"model": net.state_dict(), "optimizer": optimizer.state_dict(), "step": training.step}, path)
        if call.kind == "early" and epoch == 1:
            break
    training.finish()
    return training.total_loss


if RANKS > 1:
    torch.distributed.init_process_group("gloo")
main(train)
