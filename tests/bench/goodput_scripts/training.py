"""The training that all scripts of goodput.py run. Its step waits, as for a GPU, and changes little of its large state.

The arguments are the seconds of a step, of a collective's timeout and of the start-up's timeout, and three sizes in
bytes: the whole state, the part of it that each rank has for itself, and the gradients.
"""
import datetime
import os
import socket
import sys
import time
from pathlib import Path

import torch
import torch.distributed as dist
from transformers import Trainer, TrainerCallback, TrainingArguments

OUTPUT = Path("shared/output")
TIMEOUT, START_TIMEOUT = (datetime.timedelta(seconds=float(seconds)) for seconds in sys.argv[2:4])
LAYERS = 21  # with AdamW's two moments, 63 large tensors


def note(file, *words):
    with open(file, "a", encoding="ascii") as log:
        line = [f"{time.monotonic():.3f}", os.environ["RANK"], socket.gethostname(), os.getpid(), *words]
        log.write(" ".join(map(str, line)) + "\n")


class Data(torch.utils.data.Dataset):
    def __len__(self):
        return 20_000

    def __getitem__(self, index):
        data = bytearray(Path(f"{socket.gethostname()}.data").read_bytes())
        return {"inputs": torch.frombuffer(data, dtype=torch.uint8).view(-1, 64) / 255}


class Model(torch.nn.Module):
    def __init__(self, step_seconds, state_bytes, own_bytes, gradient_bytes):
        super().__init__()
        self.step_seconds = step_seconds
        self.small = torch.nn.Linear(64, 64)
        self.large = torch.nn.ParameterList(
            torch.nn.Parameter(torch.ones((state_bytes - own_bytes) // (3 * 4 * LAYERS) + 1), requires_grad=False)
            for _ in range(LAYERS))
        self.register_buffer("own", torch.ones(own_bytes // 4))  # snapshots copy buffers to the next node
        self.gradients = torch.zeros(gradient_bytes // 4)  # real ones would keep the cores busy with AdamW

    def forward(self, inputs):
        time.sleep(self.step_seconds)
        dist.all_reduce(self.gradients)
        return {"loss": torch.nn.functional.mse_loss(self.small(inputs), inputs)}


class Steps(TrainerCallback):
    """Logs each step, and whether the large tensors are those of that step: each counts the steps in its last value."""

    def on_train_begin(self, args, state, control, **_):
        note("phases", "loaded", state.global_step)

    def on_pre_optimizer_step(self, args, state, control, model, optimizer, **_):
        if state.global_step == 0:
            for weights in model.large:
                weights[-1] = 0
                optimizer.state[weights].update(moments(weights, torch.zeros_like))

    def on_optimizer_step(self, args, state, control, model, optimizer, **_):
        counts = set()
        for weights in model.large:
            for tensor in weights, optimizer.state[weights]["exp_avg"], optimizer.state[weights]["exp_avg_sq"]:
                counts.add(tensor[-1].add_(1).item())
        note("steps", state.global_step + 1, int(counts == {state.global_step + 1}))


class SaveSteps(TrainerCallback):
    """Trainer's `save_steps`, which goodput.py sets once it has measured a save. Each line has a first step."""

    def on_step_end(self, args, state, control, **_):
        lines = [tuple(map(int, line.split())) for line in Path("save_steps").read_text(encoding="ascii").splitlines()]
        _, every = max(line for line in lines if line[0] <= state.global_step)
        control.should_save |= state.global_step % every == 0


class ShortTimeout(TrainerCallback):
    """The start-up is over when the process has made a step."""

    def on_step_end(self, args, state, control, **_):
        dist.set_timeout(TIMEOUT)


def moments(weights, make):
    return {"step": torch.tensor(0.0), "exp_avg": make(weights), "exp_avg_sq": make(weights)}


def make_trainer(kind=Trainer):
    note("phases", "imported")
    dist.init_process_group("gloo", timeout=START_TIMEOUT)
    note("phases", "connected")
    arguments = TrainingArguments(OUTPUT, use_cpu=True, ddp_backend="gloo", ddp_find_unused_parameters=False,
                                  max_steps=10**6, per_device_train_batch_size=1, lr_scheduler_type="constant",
                                  save_strategy="no", save_total_limit=2, logging_strategy="no", disable_tqdm=True,
                                  dataloader_pin_memory=False, report_to="none", ddp_broadcast_buffers=False)
    model = Model(float(sys.argv[1]), *map(int, sys.argv[4:]))
    return kind(model, arguments, train_dataset=Data(), callbacks=[Steps, SaveSteps, ShortTimeout],
                optimizers=(torch.optim.AdamW(model.parameters()), None))


def checkpoints():
    """Newest first."""
    return sorted(OUTPUT.glob("checkpoint-*"), key=lambda path: -int(path.name.partition("-")[2]))


def last_complete():
    """Trainer's own choice is the newest folder, even if a fault has cut its save short."""
    names = ["trainer_state.json", *(f"rng_state_{rank}.pth" for rank in range(dist.get_world_size()))]
    return next((str(path) for path in checkpoints()
                 if all((path / name).exists() and (path / name).stat().st_size for name in names)), None)
