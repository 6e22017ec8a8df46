"""Which arguments the real launchers would give to a program, found by running their main functions in this process.

usage: arguments.py, under a Python that has them, in a folder with the lines' files. Reads a JSON list of command lines
and prints, for each, the words behind the program `t` or `t.py` as local rank 0 gets them. No worker is started.
"""
import contextlib
import json
import os
import subprocess
import sys
from unittest import mock

with contextlib.redirect_stdout(sys.stderr):
    import accelerate.commands.accelerate_cli
    import accelerate.commands.launch
    import torch.distributed.launch
    import torch.distributed.run
    from deepspeed.launcher import launch, launcher_helper, runner
    from torch.distributed.elastic.utils import macros

POPEN = subprocess.Popen
BY_MPICH = {"PMI_RANK": "0", "MPI_LOCALRANKID": "0"}
MAINS = {
    "torchrun": torch.distributed.run.main,
    "torch.distributed.launch": torch.distributed.launch.main,
    "accelerate": accelerate.commands.accelerate_cli.main,
    "deepspeed": runner.main,
    "deepspeed.launcher.launch": launch.main,
    os.path.realpath(launcher_helper.__file__): launcher_helper.main,
}


class Started(BaseException):
    """Carries the command past the launchers' handlers for errors."""


def start(command, *_, **__):
    raise Started(command)


def elastic_launch(config, entrypoint):
    return lambda *arguments: start([entrypoint, *macros.substitute(arguments, "0")])


def by_remote_shell(pdsh):
    """pdsh joins its words for a shell. The last command in them starts launch.py."""
    text = " ".join(pdsh).partition(" -m ")[2].replace("%n", "0")
    with POPEN(["/bin/sh", "-c", "printf '%s\\0' " + text], stdout=subprocess.PIPE, text=True) as shell:
        return shell.stdout.read().split("\0")[:-1]


def arguments_of(command):
    """Follows the command through each launcher that it passes."""
    command = by_remote_shell(command) if command[0] == "pdsh" else command
    at = next(at for at, word in enumerate(command) if word in MAINS or word in ("t", "t.py", "./t"))
    if command[at] not in MAINS:
        behind = command[at + 1:]
        return behind[:behind.index(":")] if ":" in behind else behind  # Intel MPI's line has a part for each rank
    try:
        with mock.patch.object(sys, "argv", command[at:]), mock.patch.dict(os.environ, BY_MPICH):
            MAINS[command[at]]()
    except Started as started:
        return arguments_of(started.args[0])
    raise AssertionError(f"nothing was started by {command}")


def main():
    subprocess.Popen = accelerate.commands.launch._run_subprocess = start
    torch.distributed.run.elastic_launch = elastic_launch
    accelerate.commands.launch.check_cuda_p2p_ib_support = lambda: True
    runner.get_accelerator().device_count = lambda: 1
    subprocess.check_call = lambda *_, **__: 0  # whether ssh reaches the first host
    with contextlib.redirect_stdout(sys.stderr):
        found = [arguments_of(line) for line in json.load(sys.stdin)]
    print(json.dumps(found))


main()
