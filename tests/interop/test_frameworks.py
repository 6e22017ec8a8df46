"""Real frameworks on the CPU, launched by the command line that their users type: DeepSpeed, Megatron-core, accelerate."""
import json
import re
from pathlib import Path

import pytest
from harness.preloading import await_preloader, preloaded
from harness.waiting import wait_until

SCRIPTS = Path(__file__).parent / "scripts"
RESTARTS = "--max-restarts=1"
LIMIT_S = 240  # most of it for imports
# PyTorch's own Adam: DeepSpeed's is compiled first, which takes minutes.
CONFIG = {"train_micro_batch_size_per_gpu": 8, "optimizer": {"type": "Adam", "params": {"lr": 0.1, "torch_adam": True}},
          "zero_optimization": {"stage": 1}}
# As sitecustomize: the first round's workers stay until the test says "fail", and then rank 0 is killed.
FAILS_ONCE_AT_EXIT = """
import atexit, os, time
@atexit.register
def fail():
    while not os.path.exists("failed") and open(f"/proc/{os.getppid()}/comm").read() == "ddlaunch\\n":
        if os.path.exists("fail") and os.environ["RANK"] == "0":
            os.rename("fail", "failed")
            os.kill(os.getpid(), 9)
        time.sleep(0.02)
"""


def said_by_ranks(processes):
    lines = [line for process in processes for line in process.out.splitlines() if line.startswith("{")]
    return sorted((json.loads(line) for line in lines), key=lambda told: told["rank"])


def deepspeed_command(ddlaunch, folder, *flags):
    (folder / "ds.json").write_text(json.dumps(CONFIG))
    return [ddlaunch, "deepspeed", *flags, str(SCRIPTS / "deepspeed_train.py"), "--deepspeed", "--deepspeed_config",
            str(folder / "ds.json")]


def assert_trained(told, local_ranks):
    assert [(one["rank"], one["local_rank"], one["world"]) for one in told] == [
        (rank, local_rank, 2) for rank, local_rank in enumerate(local_ranks)]
    assert told[0]["weights"] == told[1]["weights"]
    for one in told:
        assert one["losses"][1] < 0.1 * one["losses"][0]


@pytest.fixture
def both_ways(run, tmp_path, mark):
    """What two ranks say as forks of the preloader, and what they said in the first round, as fresh workers."""

    def launch(command, **variables):
        (tmp_path / "sitecustomize.py").write_text(FAILS_ONCE_AT_EXIT)
        process = run(command, env={**variables, "DDL_EVENTS": str(tmp_path / "events"), "PYTHONPATH": str(tmp_path)})
        wait_until(lambda: len(said_by_ranks([process])) == 2 or not process.running, "the first round", LIMIT_S)
        await_preloader(process, mark, LIMIT_S)
        (tmp_path / "fail").touch()
        told = said_by_ranks([process.expect(0, LIMIT_S)])
        assert preloaded(tmp_path / "events") == [0, 0, 1, 1], process.describe()
        assert re.search(r"preloaded .*torch", process.err), process.err
        return told[1::2], told[::2]

    return launch


@pytest.mark.tier("release")
def test_ddp_trains_and_draws_its_own_numbers(both_ways, ddlaunch, torch_python):
    forks, usual = both_ways([ddlaunch, RESTARTS, "--nproc-per-node=2", SCRIPTS / "ddp_draws.py"],
                             PYTHON_EXEC=torch_python, OMP_NUM_THREADS="2")
    assert len({number for told in forks + usual for number in told.pop("unseeded")}) == 12
    assert forks == usual


@pytest.mark.tier("release")
def test_accelerate_trains(both_ways, ddlaunch, accelerate_python):
    forks, usual = both_ways([ddlaunch, RESTARTS, "--nproc-per-node=2", SCRIPTS / "accelerate_train.py"],
                             PYTHON_EXEC=accelerate_python)
    assert [told["rank"] for told in forks] == [0, 1]
    assert forks == usual


def test_deepspeed_trains(both_ways, ddlaunch, deepspeed_python, tmp_path):
    forks, usual = both_ways(deepspeed_command(ddlaunch, tmp_path, RESTARTS, "--num_gpus", "2"),
                             PYTHON_EXEC=deepspeed_python, DS_ACCELERATOR="cpu")
    assert_trained(forks, [0, 1])
    assert forks == usual


@pytest.mark.tier("release")
def test_deepspeed_trains_on_two_hosts(cluster, ddlaunch, deepspeed_python, tmp_path):
    """By a hostfile; what differs between the hosts comes from the file of variables and the command line."""
    (tmp_path / "hosts").write_text("h0 slots=1\nh1 slots=1\n")
    (tmp_path / "vars").write_text(f"# for all\n\nDS_ACCELERATOR=cpu\nPYTHONPATH={tmp_path}\n")
    variables = {"PYTHON_EXEC": deepspeed_python, "DS_ENV_FILE": str(tmp_path / "vars")}
    agents = [host.run(deepspeed_command(ddlaunch, tmp_path, "-H", str(tmp_path / "hosts"), "--no_ssh",
                                         f"--node_rank={rank}"), env=variables)
              for rank, host in enumerate(cluster(2))]
    for process in agents:
        process.expect(0, LIMIT_S)
    assert_trained(said_by_ranks(agents), [0, 0])


@pytest.mark.tier("release")
def test_megatron_trains_on_its_grid(cluster, ddlaunch, deepspeed_python, tmp_path):
    """On two hosts, with the flags of Megatron-LM's own example scripts. Only the first host preloads.

    The empty variables hide a CUDA toolkit: if PyTorch finds one, Megatron-core's import calls CUDA.
    """
    command = [ddlaunch, "torchrun", "--nproc_per_node", "2", "--nnodes", "2", "--master_addr", "h0",
               "--master_port", "6000"]
    agents = [host.run([*command, "--node_rank", str(rank), str(SCRIPTS / "megatron_train.py")],
                       env={"PYTHON_EXEC": deepspeed_python, "DDL_EVENTS": str(tmp_path / f"{host.name}.events"),
                            "DDL_PRELOAD": "off" if rank else "jit_script,megatron.core",
                            "CUDA_HOME": "", "CUDA_PATH": ""})
              for rank, host in enumerate(cluster(2))]
    for process in agents:
        process.expect(0, LIMIT_S)
    assert [preloaded(tmp_path / f"{name}.events") for name in ("h0", "h1")] == [[1, 1], [0, 0]]
    assert "; stopped preloading because " not in agents[0].err
    told = said_by_ranks(agents)
    trained = [one.pop("trained") for one in told]
    forks, usual = trained[:2], trained[2:]
    assert forks == usual
    assert forks[0]["weights"] != forks[1]["weights"]
    assert forks[0]["losses"] == forks[1]["losses"]
    assert forks[0]["losses"][-1] < 0.1 * forks[0]["losses"][0]
    assert told == [
        {"rank": 0, "joined": True, "tensor": [0, 1], "pipeline": [0, 2]},
        {"rank": 1, "joined": True, "tensor": [1, 1], "pipeline": [0, 4]},
        {"rank": 2, "joined": True, "tensor": [0, 5], "pipeline": [1, 2]},
        {"rank": 3, "joined": True, "tensor": [1, 5], "pipeline": [1, 4]},
    ]


@pytest.mark.parametrize("program, said", [
    ("test_cli", "Successfully ran on"), ("test_ops", "testing reduce_mean"),
    ("test_sync", "with optimizer and scheduler"), ("test_script", "**Breakpoint trigger test**")])
@pytest.mark.tier("release")
def test_accelerates_own_programs(run, ddlaunch, accelerate_python, program, said):
    """What the package brings for trying an installation; they know nothing of the launcher."""
    process = run([ddlaunch, "--nproc-per-node=2", "-m", f"accelerate.test_utils.scripts.{program}"],
                  env={"PYTHON_EXEC": accelerate_python, "ACCELERATE_USE_CPU": "true"}).expect(0, LIMIT_S)
    assert said in process.out, process.describe()
