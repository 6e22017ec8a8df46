"""A worker that the kernel killed for want of memory is told from one that somebody killed."""
import json

from harness import messages
from harness.launching import agent

# The kernel kills the group's largest process, which may be a sanitized launcher unless another offers itself.
GREEDY = "os.write(os.open('/proc/self/oom_score_adj', os.O_WRONLY), b'1000'); b'x' * (1 << 30)"


def python(text):
    return ["--no-python", "/usr/bin/python3", "-c", "import os, signal, time\n" + text]


def test_it_is_named_as_the_cause(small, ddlaunch, tmp_path):
    result = tmp_path / "result"
    text = f"if os.environ['RANK'] == '1': {GREEDY}\ntime.sleep(60)"
    process = small(agent(ddlaunch, python(text), f"--result-file={result}")).expect(137, 30)
    assert "rank 1" in process.err and "memory ran out" in process.err, process.describe()
    told = json.loads(result.read_text())
    assert (told["exit_code"], told["origin"]) == (137, "worker")
    assert [(death["kind"], death["rank"], death["status"]) for death in told["deaths"][:1]] == [("out_of_memory", 1, 9)]


def test_a_worker_that_gives_up_because_its_helper_was_killed_says_so(small, ddlaunch):
    """As with PyTorch's data loaders: the worker itself only raises an error."""
    text = f"""if os.fork() == 0: {GREEDY}
os.wait()
raise SystemExit(3)"""
    process = small(agent(ddlaunch, python(text), "--max-restarts=1", workers_here=1)).expect(3, 30)
    assert "exited with code 3 (perhaps related: memory had run out" in process.err, process.describe()
    assert messages.OOM_KILL_NEARBY in process.err, process.describe()


def test_a_later_kill_by_others_is_not_taken_for_it(small, ddlaunch, tmp_path):
    """Two rounds end for want of memory (no crash loop: the next one may have more), one by a kill."""
    result = tmp_path / "result"
    text = f"if os.environ['TORCHELASTIC_RESTART_COUNT'] < '2': {GREEDY}\nos.kill(os.getpid(), signal.SIGKILL)"
    process = small(agent(ddlaunch, python(text), "--max-restarts=2", f"--result-file={result}", workers_here=1))
    process.expect(137, 30)
    restarts = [line for line in process.err.splitlines() if "of 2" in line and "restart" in line]
    assert len(restarts) == 2 and all("memory ran out" in line for line in restarts), process.describe()
    assert [death["kind"] for death in json.loads(result.read_text())["deaths"]] == ["signalled"]
