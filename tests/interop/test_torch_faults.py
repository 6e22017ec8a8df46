"""Faults under PyTorch's NCCL backends on simulated GPUs, on two hosts and a spare: who is blamed, and who runs next.

DDLAUNCH_FAULT_RUNS repeats each row."""
import contextlib
import json
import os
import pickle
import signal
import time
from dataclasses import dataclass
from pathlib import Path

import pytest
from harness.fuse import SlowDevice
from harness.infiniband import Adapter
from harness.simulated_gpu import on_nccl
from harness.waiting import wait_until

SCRIPT = Path(__file__).parent / "scripts" / "faulty_steps.py"
RUNS = int(os.environ.get("DDLAUNCH_FAULT_RUNS", "1"))
UNDECIDED = "the evidence blames no node"

pytestmark = [on_nccl("installed"), pytest.mark.parametrize("torch_python", ["newest"], indirect=True)]


@dataclass(frozen=True)
class Row:
    fault: str
    blamed: str | tuple  # how each restart's line begins; empty: the line must say that it is undecided
    sign: str  # in that line
    rounds: int = 1  # that fail; the second one on a node excludes it
    replaced: bool = False  # h1, by the spare
    times_out: bool = False
    flags: tuple = ()
    older: bool = False
    tier: str = "release"


RANK_3 = "rank 3 on h1"
ROWS = {
    "killed": Row("kill", RANK_3, "SIGKILL"),
    "killed_and_slow_to_die": Row("slow_kill", RANK_3, "SIGKILL"),
    "segfault": Row("segfault", RANK_3, "SIGSEGV"),
    "exception": Row("exception", RANK_3, "shard 17"),
    "refused_upload": Row("upload", RANK_3, "ConnectionRefusedError"),
    "illegal_address_xid_31": Row("illegal_address", RANK_3, "illegal memory access"),
    "own_access_to_peer_memory": Row("peer_memory", RANK_3, "peer GPU memory"),
    "hung_driver": Row("driver", RANK_3, "unknown error"),
    "suspended": Row("suspend", RANK_3, "suspended", times_out=True),
    "stuck_loader": Row("loader", RANK_3, "load_batch", rounds=2, replaced=True, times_out=True),
    "stuck_loader_older_backend": Row("recorded_loader", RANK_3, "load_batch", times_out=True, older=True),
    "stuck_in_backward": Row("backward", RANK_3, "load_batch", times_out=True),
    "stuck_until_hang_timeout": Row("loader", RANK_3, "load_batch", flags=("--hang-timeout=6",)),
    "ranks_wait_for_each_other": Row("deadlock", "", UNDECIDED, rounds=2, times_out=True),
    "double_bit_ecc": Row("ecc", RANK_3, "ECC", replaced=True, tier="full"),
    "gpu_fallen_off_the_bus": Row("lost", RANK_3, "is lost", replaced=True),
    "gpu_asks_for_reset": Row("reset", RANK_3, "reset", replaced=True),
    "infiniband_port_down": Row("port", ("rank 2 on h1", RANK_3), "mlx5_0:1", replaced=True, times_out=True),
    "node_lost": Row("node", "node h1 was lost", "", replaced=True),
}


class Trial:
    def __init__(self, row, hosts, gpus, folder):
        self.row, self.hosts, self.gpus, self.folder, self.agents = row, hosts, gpus, folder, []
        self.adapter = Adapter(hosts[1]) if row.fault == "port" else None

    def launch(self, index, ddlaunch, python):
        env = {**self.gpus.environment(exchange=True), "TORCH_FR_DUMP_TEMP_FILE": f"{self.folder}/dump_",
               "TORCH_FR_WAIT_TIMEOUT_DUMP_MILSEC": "300", "TORCH_NCCL_WAIT_TIMEOUT_DUMP_MILSEC": "300",
               **({"NCCL_IB_DISABLE": "0"} if self.adapter else {}),
               **({"COLLECTIVE_TIMEOUT": "2"} if self.row.times_out else {})}
        self.agents.append(self.hosts[index].run(
            [ddlaunch, "--nnodes=2", "--rdzv-endpoint=h0:29400", "--nproc-per-node=2", f"--python={python}",
             "--preload=torch", "--max-restarts=3", "--restart-backoff=0", "--node-failure-limit=2",
             f"--events={self.folder}/events{index}", *self.row.flags, SCRIPT, self.row.fault, str(self.row.rounds)],
            env=env))

    def until(self, pattern, count):
        wait_until(lambda: len([*self.folder.glob(pattern)]) == count, self.said, 90)

    def until_round_stops(self):
        events = self.folder / "events0"
        wait_until(lambda: events.exists() and '"round_stopping"' in events.read_text(), self.said, 60)

    def said(self):
        return "\n".join(agent.describe() for agent in self.agents)

    def events(self, kind):
        lines = (self.folder / "events0").read_text().splitlines()
        return [event for event in map(json.loads, lines) if event["event"] == kind]

    def strike_from_outside(self, slow):
        if self.row.fault == "slow_kill":
            self.until_round_stops()
            time.sleep(1)
            slow.release()
        elif self.row.fault == "driver":  # NCCL cannot start while NVML hangs
            self.agents[0].wait_for_text("restart 1", 60)
            self.gpus.repair(self.hosts[1], 1, "hung")
        elif self.row.fault in ("port", "node"):
            self.until("waits.*", 4)
            if self.row.fault == "node":
                self.agents[1].signal(signal.SIGKILL)
            else:
                self.adapter.wait_until_seen_in_use()
                self.adapter.set_port("1: DOWN")
                self.gpus.stall()
            (self.folder / "struck").touch()
            self.until_round_stops()
            self.gpus.stall_file.unlink(missing_ok=True)


@pytest.mark.parametrize("run_number", range(RUNS))
@pytest.mark.parametrize("row", [pytest.param(row, id=name, marks=pytest.mark.tier(row.tier))
                                 for name, row in ROWS.items()])
def test_the_blame_and_the_action(row, run_number, gpus, torch_python, cluster, ddlaunch, tmp_path, request):
    python = request.getfixturevalue("older_python") if row.older else torch_python
    with SlowDevice(tmp_path / "devices") if row.fault == "slow_kill" else contextlib.nullcontext() as slow:
        trial = Trial(row, cluster(3), gpus, tmp_path)
        for host in trial.hosts:
            host.mount_own_shm()  # NCCL's files outlive a rank that is killed
        gpus.inject(trial.hosts[0], 0, "ecc", 7)  # an old count
        for index in (0, 1):
            trial.launch(index, ddlaunch, python)
        trial.agents[0].wait_for_text("round 1 begins", 60)
        trial.launch(2, ddlaunch, python)
        trial.agents[2].wait_for_text("spare", 60)
        for number in range(row.rounds + 1):
            trial.until(f"up.{number}.*", 4)
            (tmp_path / f"go.{number}").touch()
            if number == 0:
                trial.strike_from_outside(slow)
        trial.agents[0].expect(0, 120)

    restarts = [event["text"] for event in trial.events("restart")]
    assert len(restarts) == row.rounds, trial.said()
    for text in restarts:
        assert text.startswith(row.blamed) and row.sign in text, trial.said()
        assert (UNDECIDED in text) == (not row.blamed), trial.said()
    last_hosts = {path.read_text() for path in tmp_path.glob(f"up.{row.rounds}.*")}
    assert last_hosts == {"h0", "h2" if row.replaced else "h1"}, trial.said()
    excluded = [event["host"] for event in trial.events("node_excluded")]
    assert excluded == (["h1"] if row.replaced and row.fault != "node" else []), trial.said()
    if row.flags:
        assert f"dumped to {tmp_path}/dump_RANK" in trial.agents[0].err, trial.said()
        entries = [len(pickle.loads((tmp_path / f"dump_{rank}").read_bytes())["entries"]) for rank in range(4)]
        assert entries == [5, 5, 5, 4], "rank 3 has not entered the last collective"
