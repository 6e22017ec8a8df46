"""PyTorch's own launcher module, and real tools that call it, after `ddlaunch replace-torchrun`."""
import json
import os
import socket

import pytest
from harness.fixtures import ROOT
from harness.venvs import Venv, packages_of

ANNOUNCED = "replace-torchrun --undo"
SUMS = """
import os, torch, torch.distributed as dist
dist.init_process_group("gloo")
total = torch.tensor(dist.get_rank() + 1)
dist.all_reduce(total)
os.write(1, f"sum {total.item()} {'DDLAUNCH_SPAWN_ID' in os.environ}\\n".encode())
dist.destroy_process_group()
"""
CALLER = """
import json, sys
from torch.distributed import launch, run
from torch.distributed.elastic.multiprocessing.errors import ChildFailedError, record
from _ddlaunch_torchrun import arguments_of

for line in json.loads(sys.argv[1]):
    args = run.parse_args(line)
    words = arguments_of(args, run.get_args_parser())
    assert run.parse_args(words) == args, words
    print(*words)
run.run(run.parse_args(["--nproc_per_node=2", "sums.py"]))
launch.main(["shows.py", "a"])
try:
    record(run.run)(run.parse_args(["--no_python", "sh", "-c", "exit 7"]))
except ChildFailedError as error:
    print("caught", error.get_first_failure()[1].exitcode)
"""
LINES = {
    "t.py": "--nnodes=1:1 --nproc_per_node=1 -- t.py",
    "--nnodes 2 t.py --nnodes 3": "--nnodes=2 --nproc_per_node=1 --rdzv_backend=static --node_rank=0 "
                                  "--master_addr=127.0.0.1 -- t.py --nnodes 3",
    "--standalone -m -t 3 --max_restarts 2 t": "--nnodes=1:1 --nproc_per_node=1 --standalone --max_restarts=2 --module "
                                               "--tee=3 -- t",
}


@pytest.fixture
def replaced(run, ddlaunch, tmp_path):
    """replaced(python): a new environment with that Python's packages, whose torchrun starts ddlaunch."""
    (tmp_path / "sums.py").write_text(SUMS)

    def make(python):
        venv = Venv(tmp_path / "venv", python, packages_of(python))
        run(venv.activated(f"{ddlaunch} replace-torchrun")).expect(0)
        return venv

    return make


@pytest.fixture
def tools_python():
    python = os.environ.get("TOOLS_PYTHON") or str(ROOT / ".venvs/tools/bin/python")
    if not os.access(python, os.X_OK):
        pytest.skip(f"no {python} (set TOOLS_PYTHON, or run tests/run --release)")
    return python


def free_port():
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        return probe.getsockname()[1]


def assert_ddlaunch_ran_two_ranks(process):
    process.expect(0, 180)
    assert process.out.count("sum 3 True\n") == 2 and process.err.count(ANNOUNCED) == 1, process.describe()


def test_the_run_function_of_pytorch(run, replaced, torch_python, tmp_path):
    (tmp_path / "shows.py").write_text("import sys; print(*sys.argv[1:])")
    lines = json.dumps([line.split() for line in LINES])
    process = run([replaced(torch_python).python, "-c", CALLER, lines]).expect(0, 120)
    dash = "_" if torch_python == "/usr/bin/python3" else "-"
    assert [line.replace("-", "_") for line in process.out.splitlines()[:3]] == [
        line.replace("-", "_") for line in LINES.values()]
    assert process.out.splitlines()[3:] == ["sum 3 True", "sum 3 True", f"--local{dash}rank=0 a", "caught 7"]
    assert process.err.count(ANNOUNCED) == 3


@pytest.mark.tier("release")
def test_accelerate_launch(run, replaced, accelerate_python):
    accelerate = replaced(accelerate_python).add_script("accelerate", "accelerate.commands.accelerate_cli")
    assert_ddlaunch_ran_two_ranks(run([accelerate, "launch", "--multi_gpu", "--num_processes=2",
                                       f"--main_process_port={free_port()}", "sums.py"], env={"HF_HOME": "none"}))


@pytest.mark.tier("release")
def test_fabric_run(run, replaced, tools_python):
    fabric = replaced(tools_python).add_script("fabric", "lightning_fabric.cli", "_main")
    assert_ddlaunch_ran_two_ranks(run([fabric, "run", "--accelerator=cpu", "--devices=2", f"--main-port={free_port()}",
                                       "sums.py"]))


@pytest.mark.tier("release")
def test_tune_run(run, replaced, tools_python):
    tune = replaced(tools_python).add_script("tune", "torchtune._cli.tune")
    assert_ddlaunch_ran_two_ranks(run([tune, "run", "--nproc_per_node=2", "sums.py", "--config", "none.yaml"]))
