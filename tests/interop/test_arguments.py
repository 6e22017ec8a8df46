"""A program gets the arguments that torchrun, torch.distributed.launch, accelerate and deepspeed would give it.

Their side is real_tools/arguments.py, one process for all lines. Ours is --dry-run.
"""
import json
import re
import shlex
import subprocess
from pathlib import Path

import pytest
from harness.waiting import TIME_SCALE

ORACLE = Path(__file__).parent / "real_tools" / "arguments.py"
DASHES = ["", "--", "-- --depth=12", "-- -- a", "-- -- -- a", "-- -- -- -- a", "a '' -- b"]
EMPTY_FIRST = ["'' -- ''", "-- '' --"]
DOLLARS = ["'${local_rank}' '$local_rank' '5$$' '$$local_rank' '${other}'"]
QUOTES = [r"""'{"a":1}' '{\"a\":1}' "'(1,2)'" 'a "b" c' "it's so" 'a\n b' 'a\nb'"""]
HOSTS = "-H hosts --no_ssh_check --master_addr=w0"
BY_DEEPSPEED = ("accelerate launch --use_deepspeed --num_machines=2 --num_processes=2 --deepspeed_hostfile=hosts "
                "--main_process_ip=w0 --machine_rank=0 --deepspeed_multinode_launcher=")
TORCHRUN = ["t.py", "-- t.py", "--standalone -m t", "-m -- t", "--run-path t.py", "./t"]
# Each line up to its program, with what may follow besides DASHES and QUOTES. A remote shell would expand DOLLARS.
LINES = {
    **{f"torchrun {line}": DOLLARS for line in [*TORCHRUN, "--no-python ./t"]},
    **{f"torch.distributed.launch {line}": DOLLARS for line in ["t.py", "-- t.py", "--use-env -m t"]},
    **{f"accelerate launch {line}": DOLLARS
       for line in ["--cpu t.py", "--cpu -- t.py", "--cpu -m t", "--cpu --no_python ./t",
                    "--multi_gpu --num_processes=2 t.py", "--multi_gpu --num_processes=2 --no_python ./t"]},
    BY_DEEPSPEED + "nossh t.py": DOLLARS,
    **{f"deepspeed {line}": DOLLARS
       for line in ["--num_gpus=1 t.py", "--num_gpus=1 -- t.py", "--num_gpus=1 --no_local_rank --module t",
                    "--num_gpus=1 --no_python ./t", f"{HOSTS} --no_ssh --node_rank=0 t.py"]},
    **{f"deepspeed {HOSTS} --launcher={name} t.py": DOLLARS for name in ["slurm", "openmpi", "mpich", "impi"]},
    f"deepspeed {HOSTS} t.py": [],
    BY_DEEPSPEED + "pdsh t.py": [],
}


def lines_of(start):
    empty = [] if "--multi_gpu" in start else EMPTY_FIRST  # there Accelerate fails with a TypeError
    return [shlex.split(f"{start} {tail}") for tail in [*DASHES, *empty, *QUOTES, *LINES[start]]]


@pytest.fixture(scope="module")
def folder(tmp_path_factory):
    path = tmp_path_factory.mktemp("arguments")
    (path / "hosts").write_text("w0 slots=1\nw1 slots=1\n")
    for name in ("t.py", "t", "srun", "sinfo", "mpirun", "ompi_info", "pdsh"):  # none is started
        (path / name).write_text("#!/usr/bin/env python3\n")
        (path / name).chmod(0o755)
    return path


def environment(folder):
    return {"PATH": f"{folder}:/usr/bin:/bin", "HOME": str(folder), "DS_ACCELERATOR": "cpu"}


@pytest.fixture(scope="module")
def theirs(folder, accelerate_python):
    lines = [line for start in LINES for line in lines_of(start)]
    asked = subprocess.run([accelerate_python, ORACLE], input=json.dumps(lines), cwd=folder, env=environment(folder),
                           capture_output=True, text=True, timeout=180 * TIME_SCALE, check=False)
    assert asked.returncode == 0, asked.stderr[-3000:]
    return dict(zip(map(tuple, lines), json.loads(asked.stdout), strict=True))


def ours(folder, command):
    """Of the first worker; for other hosts, what their agents are sent."""
    allocation = {"SLURM_JOB_ID": "7"} if "--launcher=slurm" in command else {}
    shown = subprocess.run(command, cwd=folder, env=environment(folder) | allocation, capture_output=True, text=True,
                           timeout=30 * TIME_SCALE, check=False)
    assert shown.returncode == 0, (command, shown.stderr)
    line = re.search(r"^(?:worker 0:|  program:) +(.*)", shown.stdout, re.MULTILINE)
    words = shlex.split(line[1] if line[0].startswith("worker") else line[1].replace("_rank=${local_rank}", "_rank=0"))
    return words[next(at for at, word in enumerate(words) if word in ("t", "t.py", "./t")) + 1:]


@pytest.mark.parametrize("start", LINES)
def test_the_same_arguments_under_the_launchers_name(start, theirs, folder, ddlaunch):
    for line in lines_of(start):
        assert ours(folder, [ddlaunch, "--dry-run", *line]) == theirs[tuple(line)], line


@pytest.mark.parametrize("flags", [[], ["run"], ["--python=python3", "torchrun"]], ids=str)
def test_torchruns_arguments_under_our_own_name(flags, theirs, folder, ddlaunch):
    for line in (line for start in TORCHRUN if start != "./t" for line in lines_of(f"torchrun {start}")):
        assert ours(folder, [ddlaunch, *flags, "--dry-run", *line[1:]]) == theirs[tuple(line)], line
