"""How long a snapshot blocks Megatron-LM, beside a local checkpoint of NVIDIA's manager in the same job."""
import json
import os
from pathlib import Path

from measuring import QUICK, ROOT, finish, hosts, launcher, median, sandbox

TURNS = 2 if QUICK else 7
GOAL = 2.5
ARGUMENTS = """--bf16 --use-distributed-optimizer --num-layers 24 --hidden-size 320 --ffn-hidden-size 1024
    --global-batch-size 4 --eval-iters 0 --save out --load out --save-interval 1000 --non-persistent-ckpt-type local"""
METHOD = f"""Two data-parallel ranks train a narrow GPT of 24 layers in Megatron's `pretrain()`, with bfloat16 and the
distributed optimiser. A rank's share is its weights and half of the optimiser's state, 256 MiB. The stall is given as a
multiple of a memcpy of that share into warm memory. Each row has {TURNS} saves, and counts the slower rank. The first
ones, which get new memory, are left out."""
NOTES = ["""The stall is the time of the save after a step, and of the wait before the optimiser's next step. A sleep in
each step leaves the cores to the copy, as a GPU would. NVIDIA's manager writes to `/dev/shm` without `--async-save`,
and splits the weights between the ranks, so it writes less."""]


def measure(flags, arguments):
    """The pairs of a stall and a memcpy, by the way of saving."""
    with sandbox() as (folder, environment), hosts(1, folder, environment) as cluster:
        (host,) = cluster
        host.mount_own_shm()
        command = [launcher(), "--standalone", "--nproc-per-node=2", *flags,
                   f"--python={os.environ['MEGATRON_RESILIENCY_PYTHON']}", ROOT / "tests/bench/megatron_worker.py",
                   *ARGUMENTS.split(), *arguments.split()]
        variables = {"PYTHONPATH": str(ROOT / "tests/interop/scripts"), "PYTHONDONTWRITEBYTECODE": "1",
                     "OMP_NUM_THREADS": "1", "GLOO_SOCKET_IFNAME": "lo", "CUDA_HOME": "", "CUDA_PATH": "",
                     "TURNS": str(TURNS)}
        host.run(command, env=variables).expect(0, 600)
        return json.loads(Path(folder, "samples").read_text())


def main():
    ways = measure(["--snapshots"], "--non-persistent-local-ckpt-dir snapshots")
    ways.update(measure([], "--non-persistent-local-ckpt-dir /dev/shm/local --non-persistent-save-interval 1"))
    rows = [median(way, [stall / memcpy for stall, memcpy in turns], "memcpys",
                   at_most=GOAL if way.startswith("ddlaunch") else None) for way, turns in ways.items()]
    memcpys = [1000 * memcpy for turns in ways.values() for _, memcpy in turns]
    finish("Snapshots of Megatron-LM", METHOD, [median("One memcpy", memcpys, "ms"), *rows], notes=NOTES)


if __name__ == "__main__":
    main()
