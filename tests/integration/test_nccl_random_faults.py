"""One rank is killed or stopped at a random moment around NCCL's initialisation, collectives and closing, on the real
library. It must be named, one restart must be enough, and survivors must keep no thread or foreign context.
They keep no socket either, unless NCCL was still connecting.

DDLAUNCH_NCCL_FAULT_RUNS runs on each version of NCCL, with the seeds from DDLAUNCH_FAULT_FIRST on."""
import json
import os
import random
import re
from concurrent.futures import ThreadPoolExecutor
from typing import NamedTuple

import pytest
from harness.launching import agent
from harness.procfs import assert_nothing_left
from harness.repeats import in_release
from harness.waiting import TIME_SCALE

FIRST = int(os.environ.get("DDLAUNCH_FAULT_FIRST", "0"))
SEEDS = range(FIRST, FIRST + int(os.environ.get("DDLAUNCH_NCCL_FAULT_RUNS", "20")))
# The longest delay after each moment, as a power of ten of microseconds. Step 0 makes the connections.
MOMENTS = {"initialising": 5.5, "step 0": 4.7, "closing": 4.7, "step 2": 3.7, "meeting": 4}
CONNECTED = ("step 2", "closing")
SOCKETS_LOST_BY_NCCL = 8  # it does not close those that it was setting up when it was aborted
CAUSES = {"kill": "signalled", "stop": "hung"}


class Fault(NamedTuple):
    seed: int
    kind: str
    noticed_by: str
    restart: str
    workers: tuple  # of each host
    victim: int
    moment: str
    delay_us: int


def draw(seed, version):
    """Twenty seeds in a row have each kind of fault with each kind of restart at each moment."""
    chance = random.Random(seed)
    workers = chance.choice([(2,), (3,), (1, 1), (2, 1)])
    moment = list(MOMENTS)[seed % len(MOMENTS)]
    kind = list(CAUSES)[seed % 2]
    noticed_by = "death" if kind == "kill" else chance.choice(["deadline", "heartbeat"])
    restart = ("in_process", "plain")[seed // 2 % 2]
    if version == "oldest" and moment == "initialising":  # its abort may crash a survivor: see nccl_communicator.hpp
        restart = "plain"
    return Fault(seed, kind, noticed_by, restart, workers,
                 chance.randrange(sum(workers)), moment, int(10 ** chance.uniform(2, MOMENTS[moment])))


def start(fault, hosts, ddlaunch, gpus, folder):
    probe = gpus.program("tests/integration/nccl_random_probe")
    port = 20000 + 2 * (fault.seed % 4000)
    settings = {f"FAULT_{name.upper()}": str(value) for name, value in fault._asdict().items()}
    settings.update(gpus.environment(exchange=True), LIMIT_MS=str(int(5000 * TIME_SCALE)),
                    NCCL_RAS_ADDR=f"127.0.0.1:{port + 1}",
                    NCCL_RAS_ENABLE=str(int(fault.restart == "plain")))  # RAS keeps a thread and sockets for good
    return [host.run(agent(ddlaunch, ["--no-python", probe], "--max-restarts=1", f"--events={folder}/{host.name}",
                           f"--restart-grace={3 * TIME_SCALE}", nodes=len(fault.workers), workers_here=workers,
                           endpoint=f"h0:{port}"),
                     env=settings, name=f"{fault.seed}-{host.name}")
            for host, workers in zip(hosts, fault.workers, strict=False)]


def judge(fault, launchers, folder, version):
    assert [launcher.wait(150) for launcher in launchers] == [0] * len(launchers)
    events = [json.loads(line) for line in (folder / "h0").read_text().splitlines()]
    named = [(event.get("rank"), event.get("cause")) for event in events if event["event"] == "restart"]
    assert named == [(fault.victim, CAUSES[fault.kind])]
    out = "".join(launcher.out for launcher in launchers)
    ranks = sum(fault.workers)
    assert "wrong sum" not in out
    ends = re.findall(r"restart (\d+) ends, other contexts: (\d+)", out)
    of_nccl = 1 if version == "oldest" else 0  # its ncclCommFinalize selects device 0 in a thread of its own
    assert [(restart, int(contexts) & ~of_nccl) for restart, contexts in ends] == [("1", 0)] * ranks
    if fault.restart == "in_process":
        left = re.findall(r"left over: (\S+) threads, (\S+) sockets", out)
        assert [threads for threads, _ in left] == ["0"] * ranks
        assert max(int(sockets) for _, sockets in left) <= (0 if fault.moment in CONNECTED else SOCKETS_LOST_BY_NCCL)
    if fault.restart == "in_process" and fault.noticed_by != "deadline":  # a timeout ends the process that has it
        events = [json.loads(line) for log in folder.iterdir() for line in log.read_text().splitlines()]
        replaced = {event["rank"] for event in events
                    if event["event"] == "worker_reaped" and (event["signalled"] or event["status"] != 0)}
        assert replaced == {fault.victim}, "a survivor has crashed, or has not left its round"


@pytest.mark.parametrize("seeds", [SEEDS[:4], in_release(SEEDS[4:])], ids=["first", "further"])
def test_a_fault_at_a_random_moment(seeds, gpus, cluster, ddlaunch, tmp_path, mark):
    hosts = cluster(2)

    def what_is_wrong(seed):
        fault, folder = draw(seed, gpus.version), tmp_path / str(seed)
        folder.mkdir()
        launchers = start(fault, hosts, ddlaunch, gpus, folder)
        try:
            judge(fault, launchers, folder, gpus.version)
        except AssertionError as error:
            return "\n".join([f"{fault}: {error}", *(launcher.describe() for launcher in launchers)])
        return None

    with ThreadPoolExecutor(6) as pool:
        wrong = list(filter(None, pool.map(what_is_wrong, seeds)))
    print(f"{len(seeds) - len(wrong)} of {len(seeds)} right", *(one.splitlines()[0] for one in wrong), sep="\n")
    assert not wrong, wrong[0]
    assert_nothing_left(mark)
