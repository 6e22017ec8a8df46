"""The signal that stops or warns a job also ends its `tee`. That must not kill a worker that is saving."""
import os
import signal
import time

import pytest
from harness.fixtures import PYTHON
from harness.waiting import wait_until

# It prints once the file "print" exists. Its save prints more than a pipe holds, for longer than a second.
WORKER = """
import os, signal, time
asked = []
for number in (signal.SIGTERM, signal.SIGHUP, signal.SIGUSR1):
    signal.signal(number, lambda *_: asked.append(True))
signal.signal(signal.SIGPIPE, signal.SIG_DFL)
open("ready", "w")
while not (asked and os.path.exists("print")):
    if os.path.exists("print"):
        print("step", flush=True)
    time.sleep(0.01)
for _ in range(15):
    print(100_000 * "s", flush=True)
    time.sleep(0.1)
open("saved", "w")
"""
pytestmark = [pytest.mark.alone, pytest.mark.tier("full")]


@pytest.fixture(params=["", "2>&1"], ids=["stdout", "both streams"])
def piped(request, run, ddlaunch, tmp_path):
    """Returns the agent, and a function that ends the reader of its stdout."""
    os.mkfifo(tmp_path / "pipe")
    reader = os.open(tmp_path / "pipe", os.O_RDONLY | os.O_NONBLOCK)
    agent = run(["/bin/sh", "-c", f'exec "$@" >pipe {request.param}', "sh", ddlaunch, "--standalone", "--no-python",
                 PYTHON, "-c", WORKER])
    wait_until((tmp_path / "ready").exists, agent.describe)

    def end_reader():
        os.close(reader)
        time.sleep(0.1)
        (tmp_path / "print").touch()

    return agent, end_reader


@pytest.mark.parametrize(("number", "code"), [(signal.SIGHUP, 66), (signal.SIGUSR1, 0)])
def test_the_signal_comes_first(piped, tmp_path, number, code):
    agent, end_reader = piped
    agent.signal(number)
    end_reader()
    agent.expect(code)
    assert (tmp_path / "saved").exists()


def test_the_reader_ends_first(piped, tmp_path):
    agent, end_reader = piped
    end_reader()
    time.sleep(0.1)
    agent.signal(signal.SIGTERM)
    agent.expect(66)
    assert (tmp_path / "saved").exists()


def test_an_earlier_warning_does_not_keep_the_pipe_open(piped, tmp_path):
    agent, end_reader = piped
    agent.signal(signal.SIGUSR1)
    time.sleep(1.2)
    end_reader()
    agent.expect(128 + signal.SIGPIPE)


def test_a_program_with_much_output_fails_behind_head(run, ddlaunch):
    pipeline = '"$0" --nproc-per-node=2 --no-python seq 1000000 2>&1 | head -n1'
    run(["/bin/bash", "-o", "pipefail", "-c", pipeline, ddlaunch]).expect(128 + signal.SIGPIPE)
