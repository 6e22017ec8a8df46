"""Workers that stop making progress: who is blamed, when, and what the report tells."""
import os
import re
import signal
import socketserver
import threading
import time

import pytest

from harness import messages
from harness.fixtures import program
from harness.launching import agent, launch_on
from harness.procfs import assert_nothing_left
from harness.simulated_gpu import on_nccl
from harness.waiting import TIME_SCALE, wait_until

pytestmark = pytest.mark.release_only  # sanitizers hold signals back, and cost more than what is measured

LIMIT = 2.0
STOPPED = 128 + signal.SIGSTOP
HUNG = 128 + signal.SIGABRT
DUMPS = [-1, signal.SIGUSR2.value]


@pytest.fixture
def probe():
    return program("HANG_PROBE_BIN", "build/tests/integration/hang_probe")


def pids(processes, ranks):
    """{rank: pid} once all have taken some steps together."""

    def there():
        found = re.findall(r"rank (\d+), pid (\d+): gets on", "".join(process.out for process in processes))
        return {int(rank): int(pid) for rank, pid in found} if len(found) == ranks else None

    return wait_until(there, "\n".join(process.describe() for process in processes), 20)


def stop_and_wait(launcher, pid):
    """Stops a worker; its agent must name it within its limit and a second."""
    os.kill(pid, signal.SIGSTOP)
    begun = time.monotonic()
    launcher.wait_for_text("has been in section", 20)
    taken = time.monotonic() - begun
    print(f"named {taken:.2f} s after SIGSTOP, limit {LIMIT:g} s")
    assert taken <= LIMIT + 1 * TIME_SCALE


def doing(rank, text):
    """What the report says of a rank: ranks that do the same are told once."""
    for who, what in re.findall(r"ranks? ([0-9,-]+) (\(.+(?:\n.*  (?!ranks? )\S.*)*)", text):
        ranges = [list(map(int, part.split("-"))) for part in who.split(",")]
        if any(part[0] <= rank <= part[-1] for part in ranges):
            return re.sub(r"\n.*  ", " ", what)
    raise AssertionError(f"nothing about rank {rank}:\n{text}")


def test_a_stopped_rank_is_named_with_its_stack(run, ddlaunch, probe, mark):
    """The others wait for it in the same section, and miss the limit at the same time."""
    launcher = run(agent(ddlaunch, ["--no-python", probe, int(LIMIT * 1000), *DUMPS], workers_here=4))
    stop_and_wait(launcher, pids([launcher], 4)[3])
    launcher.expect(STOPPED)
    assert re.search(rf"first failure: rank 3 on \S+ \(pid \d+\) {messages.HUNG}.*: in section 'step' for "
                     rf"\d\.\d s, limit 2 s; .*{messages.STOPPED_BY_SIGNAL}", launcher.err), launcher.describe()
    for rank in range(4):
        assert re.match(r"\(native stack\).*main \(hang_probe\)", doing(rank, launcher.err))
    assert_nothing_left(mark)


def test_on_another_host(cluster, ddlaunch, probe, mark):
    """Both hosts end with the same words about the one rank, and with the stacks of all four."""
    launchers = launch_on(cluster(2), ddlaunch, ["--no-python", probe, int(LIMIT * 1000), *DUMPS])
    stop_and_wait(launchers[1], pids(launchers, 4)[2])
    for launcher in launchers:
        launcher.expect(STOPPED)
        assert "first failure: rank 2 on h1" in launcher.err, launcher.describe()
        for rank in range(4):
            assert "main (hang_probe)" in doing(rank, launcher.err), launcher.describe()
    assert_nothing_left(mark)


def test_the_odd_one_out(run, ddlaunch, probe, mark):
    """All miss the limit; the stack of the one that nobody stopped says what it does instead of waiting."""
    launcher = run(agent(ddlaunch, ["--no-python", probe, 1000, 1, DUMPS[1]], workers_here=4))
    launcher.expect(HUNG)
    assert "lost_in_thought (hang_probe)" in doing(1, launcher.err)
    assert "barrier (hang_probe)" in doing(2, launcher.err)
    assert_nothing_left(mark)


def test_without_the_handler(run, ddlaunch, probe, mark):
    launcher = run(agent(ddlaunch, ["--no-python", probe, 1000], workers_here=1))
    os.kill(pids([launcher], 1)[0], signal.SIGSTOP)
    launcher.expect(STOPPED)
    assert re.match(r"\(native stack\).*main", doing(0, launcher.err))
    assert_nothing_left(mark)


@pytest.mark.parametrize(("words", "stack"), [([1], r"\(state from /proc\):.* hang_probe, state S"),
                                              ([1, DUMPS[1]], r"\(stack reported by the worker\).*lost_in_thought")])
def test_where_ptrace_is_forbidden(words, stack, run, ddlaunch, probe, without_ptrace):
    launcher = run([without_ptrace, *agent(ddlaunch, ["--no-python", probe, 1000, *words], workers_here=3)])
    launcher.expect(HUNG)
    assert launcher.err.count("ptrace is forbidden") == 1, launcher.describe()
    assert re.match(stack, doing(1, launcher.err)), launcher.describe()


def test_a_hang_uses_a_restart(run, ddlaunch, probe, mark):
    launcher = run(agent(ddlaunch, ["--no-python", probe, 1000, *DUMPS], "--max-restarts=1", workers_here=2))
    os.kill(pids([launcher], 2)[1], signal.SIGSTOP)
    launcher.wait_for_text("restart 1 of 1", 20)
    pids([launcher], 4)
    launcher.signal(signal.SIGTERM)
    launcher.expect(66)
    assert_nothing_left(mark)


SILENT = 'echo "rank $RANK begins"; exec sleep 1000'
# Rank 2 prints for longer than the limit. The other host finishes a second after it.
TALKATIVE = (f'for step in $(seq {15 * TIME_SCALE:.0f}); do [ "$RANK" != 2 ] || echo "step $step"; sleep 0.2; done; '
             '[ "$RANK" -ge 2 ] || sleep 1')


def test_a_silent_job(cluster, ddlaunch, mark):
    """Without the library: no rank is blamed, both hosts tell the same, and what all four ranks were doing."""
    begun = time.monotonic()
    launchers = launch_on(cluster(2), ddlaunch, ["--no-python", "/bin/sh", "-c", SILENT], "--hang-timeout=2",
                          "--max-restarts=1")
    for launcher in launchers:
        launcher.expect(HUNG)
        assert re.search(rf"first failure: the job {messages.HUNG}.* --hang-timeout of 2 s",
                         launcher.err), launcher.describe()
        assert "restart 1 of 1" in launcher.err
        assert "before the restart: rank" in launcher.err
        for rank in range(4):
            assert "sleep" in doing(rank, launcher.err.split("first failure")[1]), launcher.describe()
    assert "rank 3 begins" in "".join(launcher.out for launcher in launchers)
    assert time.monotonic() - begun >= 4, "two rounds of 2 s"
    assert_nothing_left(mark)


def test_a_stopped_rank_of_a_silent_job_is_blamed(run, ddlaunch, mark):
    script = f'[ "$RANK" != 1 ] || kill -STOP $$; {SILENT}'
    launcher = run(agent(ddlaunch, ["--no-python", "/bin/sh", "-c", script], "--hang-timeout=2"))
    launcher.expect(STOPPED)
    assert re.search(rf"first failure: rank 1 on .*{messages.STOPPED_BY_SIGNAL}", launcher.err), launcher.describe()
    assert_nothing_left(mark)


def test_one_rank_that_writes_is_enough(cluster, ddlaunch):
    """Most jobs log on one rank only. The other host is silent for longer than the limit, and blamed for nothing."""
    for launcher in launch_on(cluster(2), ddlaunch, ["--no-python", "/bin/sh", "-c", TALKATIVE],
                              f"--hang-timeout={2 * TIME_SCALE:g}"):
        launcher.expect(0)
        assert "hung" not in launcher.err, launcher.describe()


class Ras(socketserver.StreamRequestHandler):
    """Answers like NCCL's service while it waits for a frozen peer: later than any worker."""

    def handle(self):
        if self.rfile.readline() + self.rfile.readline() == b"timeout 1\nverbose status\n":
            self.wfile.write(b"OK\nNCCL version 2.28.9\n\n")
            time.sleep(2.5)
            self.wfile.write(b"Errors\n======\n\nINCOMPLETE\n  Missing communicator data\n")


def test_nccl_is_asked(run, ddlaunch, probe):
    with socketserver.TCPServer(("127.0.0.1", 0), Ras) as ras:
        threading.Thread(target=ras.serve_forever, daemon=True).start()
        launcher = run(agent(ddlaunch, ["--no-python", probe, 500, 0, DUMPS[1]], workers_here=1),
                       env={"NCCL_RAS_ADDR": f"localhost:{ras.server_address[1]}"})
        launcher.expect(HUNG)
        ras.shutdown()
    table = r"(.*)NCCL's RAS service:\n\1  NCCL version 2.28.9\n\1  Errors\n\1  INCOMPLETE\n\1    Missing"
    assert re.search(table, launcher.err), launcher.describe()


@pytest.mark.alone  # NCCL answers half a second before the launcher stops waiting
@on_nccl("installed", "newest")  # the oldest has no such service
def test_the_real_nccl_names_a_frozen_rank_in_the_report(cluster, ddlaunch, gpus, tmp_path):
    """The frozen rank is alone on h1, so that host's service is frozen too."""
    chatter = f'while [ ! -e {tmp_path}/quiet ]; do echo; sleep 0.1; done & exec "$0" 1 600000'
    command = ["--no-python", "sh", "-c", chatter, gpus.program("tests/integration/nccl_elastic")]
    agents = launch_on(cluster(2), ddlaunch, command, f"--hang-timeout={2 * TIME_SCALE}", workers_per_host=[2, 1],
                       env=gpus.environment())
    wait_until(lambda: sum(one.out.count("at step 0") for one in agents) == 3, "all ranks have a communicator", 60)
    frozen = int(re.search(r"pid (\d+)", agents[1].out)[1])
    os.kill(frozen, signal.SIGSTOP)
    (tmp_path / "quiet").touch()
    report = agents[0].expect(128 + signal.SIGSTOP, 60).err
    assert report.count("NCCL's RAS service:\n") == 1, report
    assert re.search(rf"^ddlaunch: +Rank 2 -- GPU 0 managed by process {frozen} ", report, re.MULTILINE), report
