"""How long a snapshot blocks a sharded Trainer or Lightning, whose script runs under --snapshots."""
import json
import os
from pathlib import Path

from measuring import QUICK, ROOT, finish, hosts, launcher, median, sandbox

TURNS = 2 if QUICK else 7
SETUPS = {"fsdp2": "Trainer, FSDP2", "zero2": "Trainer, ZeRO-2", "zero3": "Trainer, ZeRO-3",
          "lightning": "Lightning, FSDP2"}
GOAL = 2.5
METHOD = f"""Two ranks train a narrow Llama with AdamW under `--snapshots`. It has the 291 parameter tensors of one with
8B, and a rank's share of the weights and moments is 255 MiB. The stall is given as a multiple of a memcpy of that share
into warm memory. Each row has {TURNS} snapshots, and counts the slower rank. The first ones, which get new memory, are
left out."""
NOTES = ["""The stall is all time between two steps, with the trainer's own work there, and the wait before the
optimiser's step. A sleep in each step leaves the cores to the copy, as a GPU would. The first snapshot, and those
beside a checkpoint or at the end, are copied at once.""",
         """ZeRO trains in bfloat16. ZeRO-2 also copies those weights, which the share leaves out. Accelerate shards
only on accelerators, so it is patched to take the CPU for one."""]


def measure(setup):
    """The pairs of a stall and a memcpy, by the way of copying."""
    with sandbox() as (folder, environment), hosts(1, folder, environment) as cluster:
        (host,) = cluster
        command = [launcher(), "--standalone", "--nproc-per-node=2", "--snapshots",
                   f"--python={os.environ['FINETUNING_PYTHON']}", ROOT / "tests/bench/sharded_worker.py", TURNS, setup]
        variables = {"PYTHONPATH": str(ROOT / "tests/interop/scripts"), "PYTHONDONTWRITEBYTECODE": "1",
                     "OMP_NUM_THREADS": "1", "GLOO_SOCKET_IFNAME": "lo", "HF_HUB_OFFLINE": "1"}
        host.run(command, env=variables).expect(0, 300)
        return json.loads(Path(folder, "samples").read_text())


def main():
    rows, memcpys = [], []
    for setup, name in SETUPS.items():
        for way, turns in measure(setup).items():
            rows.append(median(f"{name}, {way}", [stall / memcpy for stall, memcpy in turns], "memcpys", at_most=GOAL))
            memcpys += [1000 * memcpy for _, memcpy in turns]
    finish("Snapshots of sharded trainers", METHOD, [median("One memcpy", memcpys, "ms"), *rows], notes=NOTES)


if __name__ == "__main__":
    main()
