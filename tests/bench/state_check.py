"""The worker of state.py that times the check of a resume in a training at the default pace: `tiny|large SECONDS`.

It prints a line of JSON with the seconds of the check and of the training, and the numbers of steps and snapshots.
"""
import json
import sys
import time

import ddlaunch
import torch
from ddlaunch.pytorch.check import ResumeCheck

totals = {"check": 0.0, "between_steps": 0, "on_update": 0, "on_snapshot": 0}


def time_calls(name):
    plain = getattr(ResumeCheck, name)

    def timed(*arguments):
        totals[name] += 1
        began = time.perf_counter()
        result = plain(*arguments)
        totals["check"] += time.perf_counter() - began
        return result

    setattr(ResumeCheck, name, timed)


def main():
    if sys.argv[1] == "tiny":
        model = torch.nn.Sequential(torch.nn.Linear(256, 64), torch.nn.ReLU(), torch.nn.Linear(64, 10))
    else:
        model = torch.nn.Sequential(*(torch.nn.TransformerEncoderLayer(256, 4, 1024) for _ in range(12)))
    optimizer = torch.optim.AdamW(model.parameters())
    for name in ("between_steps", "on_update", "on_snapshot"):
        time_calls(name)
    training = ddlaunch.Training("snapshots", model=model, optimizer=optimizer)
    began = time.perf_counter()
    while (seconds := time.perf_counter() - began) < float(sys.argv[2]):
        model(torch.randn(64, 2, 256)).sub(1).square().mean().backward()
        optimizer.step()
        optimizer.zero_grad()
        training.step_done()
    print(json.dumps({"check": totals["check"], "training": seconds, "steps": training.step,
                      "snapshots": totals["on_snapshot"]}))
    training.finish()


if __name__ == "__main__":
    main()
