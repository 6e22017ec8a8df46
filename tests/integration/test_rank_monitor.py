"""The import hook serves NVIDIA's RankMonitorClient, and Megatron's imports of it, with stand-ins for both packages."""
import json
import signal

import pytest
from harness.fixtures import PYTHON
from harness.launching import agent

pytestmark = pytest.mark.release_only  # a build with sanitizers has no Python package

HUNG = 128 + signal.SIGABRT
RESILIENCY = {
    "nvidia_resiliency_ext/__init__.py": "",
    "nvidia_resiliency_ext/fault_tolerance/__init__.py": "from .rank_monitor_client import RankMonitorClient",
    "nvidia_resiliency_ext/fault_tolerance/rank_monitor_client.py":
        "class RankMonitorClient:\n    def init_workload_monitoring(self):\n        exit('no socket')"}
MEGATRON = {"megatron/training/__init__.py": "from .training import pretrain",
            "megatron/training/training.py": "def pretrain():\n    pass"}
CLIENT = """
import time
import nvidia_resiliency_ext.fault_tolerance as ft
client = ft.RankMonitorClient()
client.init_workload_monitoring()
"""


@pytest.fixture
def launch(run, ddlaunch, tmp_path):
    def start(files, program, *flags, launcher=()):
        for name, text in {**files, "train.py": program}.items():
            (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
            (tmp_path / name).write_text(text)
        command = agent(ddlaunch, ["train.py"], *flags, workers_here=1)
        return run([ddlaunch, *launcher, *command[1:]], env={"PYTHON_EXEC": PYTHON})

    return start


@pytest.mark.parametrize(("flag", "calls", "named"), [
    ("--ft-rank-section-timeouts=setup:100,step:1", "start_section('setup') start_section('step')", "'step'"),
    ("--ft-rank-section-timeouts=load:100,step:1", "start_section('load') start_section('step') end_section('load')",
     "'step'"),
    ("--ft-rank-out-of-section-timeout=1", "start_section('step') end_section('step')", "heartbeat"),
    ("--ft-initial-rank-heartbeat-timeout=1", "state_dict()", "heartbeat"),
    ("--ft-rank-heartbeat-timeout=1", "send_heartbeat()", "heartbeat"),
])
def test_the_timeouts_of_the_line_end_a_hang(launch, flag, calls, named):
    program = CLIENT + "".join(f"client.{call}\n" for call in calls.split()) + "time.sleep(100)"
    job = launch(RESILIENCY, program, flag, "--max-restarts=0", launcher=["ft_launcher"]).expect(HUNG, 40)
    assert named in job.err and "limit 1 s" in job.err, job.describe()


def test_no_limit_holds_after_the_shutdown_or_during_the_warmup(launch):
    program = CLIENT + ("client.start_section('step')\ntime.sleep(2.5)\nclient.shutdown_workload_monitoring()\n"
                        "time.sleep(2.5)\nprint('done')")
    flags = ["--ft-rank-section-timeouts=warmup:100,step:1", "--ft-rank-out-of-section-timeout=1"]
    assert launch(RESILIENCY, program, *flags, launcher=["ft_launcher"]).expect(0, 40).out == "done\n"


def test_a_request_to_shut_down_ends_the_job_without_a_restart(launch):
    program = CLIENT + """
from types import SimpleNamespace as Object
print("began", flush=True)
client.send_workload_control_request(Object(action=Object(name="ShutdownWorkload"), description="the loss is NaN"))
time.sleep(100)
"""
    job = launch(RESILIENCY, program, "--max-restarts=3", launcher=["ft_launcher"]).expect(67, 40)
    assert job.out == "began\n" and "the loss is NaN" in job.err, job.describe()


def test_without_the_flag_the_client_is_nvidias(launch):
    assert "no socket" in launch(RESILIENCY, CLIENT).expect(1).err
    launch(RESILIENCY, CLIENT, "--snapshots").expect(0)


def test_megatron_finds_its_imports_while_the_package_stays_missing(launch):
    program = """
import importlib.util, json, megatron.training
from nvidia_resiliency_ext.fault_tolerance import RankMonitorClient
from nvidia_resiliency_ext.checkpointing.local.ckpt_managers.local_manager import LocalCheckpointManager
print(json.dumps([type(RankMonitorClient()).__module__, LocalCheckpointManager("folder").find_latest(),
                  importlib.util.find_spec("nvidia_resiliency_ext")]))
"""
    assert json.loads(launch(MEGATRON, program, "--snapshots").expect(0).out) == ["ddlaunch._rank_monitor", -1, None]
    assert "ModuleNotFoundError" in launch(MEGATRON, program).expect(1).err
