"""The digits job on four nodes under random faults, one at a time, so that three nodes are always alive: it ends with
the loss of a run that nobody disturbed, and leaves nothing.

    DDLAUNCH_CHAOS_SECONDS   how long faults go on (24; CI's short form)
    DDLAUNCH_CHAOS_EVERY     seconds from one fault to the next (3)
    DDLAUNCH_CHAOS_SEED      of the faults, printed; replays their order, though not their exact times
"""
import os
import random
import signal
import time

from harness.elastic import Job
from harness.fixtures import Training, assert_same_curve, result_of
from harness.procfs import assert_nothing_left, kill_all, workers
from harness.waiting import wait_until

NODES = 4
STEP_MS = 2
EPOCHS_PER_SECOND = 7  # more than a run that is disturbed reaches
LAST_EPOCHS = 20  # about a second without new faults: one after the last epoch would lose or repeat the result line


class Chaos:
    """One fault after another, each mended after half of the time until the next."""

    def __init__(self, job, mark, seed):
        self.job, self.mark = job, mark
        self.random = random.Random(seed)
        self.done = []

    def strike(self):
        """Does harm to one node; returns what mends it."""
        kind = self.random.choice(["worker", "agent", "agent, back at once", "cut", "pause", "term"])
        index = self.random.randrange(NODES)
        self.done.append(f"{kind} h{index}")
        agent = self.job.agents[index]
        if kind == "worker":
            living = sorted(workers(self.mark).values())
            if living:
                kill_all([self.random.choice(living)])  # it may have ended since
            return lambda: None
        if kind == "cut":
            self.job.hosts[index].link("down")
            return lambda: self.job.hosts[index].link("up")
        if kind == "pause":
            agent.signal(signal.SIGSTOP)
            return lambda: agent.signal(signal.SIGCONT)
        agent.signal(signal.SIGTERM if kind == "term" else signal.SIGKILL)
        if kind == "agent, back at once":
            self.job.start(index)
            return lambda: None
        return lambda: self.job.start(index)

    def go_on_for(self, seconds, every, is_over):
        end = time.monotonic() + seconds
        while time.monotonic() < end and not is_over():
            mend = self.strike()
            time.sleep(every / 2)
            mend()
            time.sleep(every / 2)


def test_digits_under_chaos(cluster, ddlaunch, tmp_path, mark, digits, reference):
    seconds = float(os.environ.get("DDLAUNCH_CHAOS_SECONDS", 24))
    every = float(os.environ.get("DDLAUNCH_CHAOS_EVERY", 3))
    seed = int(os.environ.get("DDLAUNCH_CHAOS_SEED", random.randrange(1_000_000)))
    epochs = int(seconds * EPOCHS_PER_SECOND)
    print(f"seed {seed}, {epochs} epochs, a fault every {every:g} s for {seconds:g} s", flush=True)
    training = Training(tmp_path, digits, epochs=epochs, step_delay_ms=STEP_MS, timeout_ms=2000)
    job = Job(cluster(NODES), ddlaunch, tmp_path, "2:4", "--crash-loop-window=0", "--max-restarts=10000", workers=1,
              program=["--no-python", *training.command])
    job.wait_for_round(NODES)
    chaos = Chaos(job, mark, seed)
    try:
        chaos.go_on_for(seconds, every, lambda: training.epochs_done() >= max(epochs - LAST_EPOCHS, epochs // 2))
        wait_until(lambda: all(not agent.running for agent in job.agents.values()),
                   f"the job ends (epoch {training.epochs_done()} of {epochs})\n{job.said()[-4000:]}", 60 + seconds)
    finally:
        print(f"{len(chaos.done)} faults: {', '.join(chaos.done)}; {len(job.rounds())} rounds", flush=True)
        job.end()
    codes = {f"h{index}": agent.wait(1) for index, agent in job.agents.items()}
    away = chaos.done[-1][-2:]  # whoever was away when the job ended finds nobody any more
    wrong = {host: code for host, code in codes.items() if code != 0 and not (host == away and code == 65)}
    assert not wrong, f"{codes}\n{job.said()[-8000:]}"
    curve, alone = reference(epochs=epochs)
    assert_same_curve(training.losses(), curve)
    text = next(agent.out for agent in job.agents.values() if "accuracy=" in agent.out)
    assert abs(result_of(text)["loss"] - alone["loss"]) < 1e-4
    assert_nothing_left(mark)
