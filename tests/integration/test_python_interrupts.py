"""Ctrl-C ends a Python rank that waits in the library for a rank that never comes."""
import signal

import pytest
from harness.fixtures import PYTHON, python_package
from harness.waiting import wait_until

pytestmark = pytest.mark.release_only

PROGRAM = """
import ddlaunch, os, signal, threading, time
store = ddlaunch.World.from_environment().connect_store()
{before}
ddlaunch.barrier()
if os.environ["RANK"] == "1":
    time.sleep({delay})
else:
    threading.Timer(0.2, open, ["waits", "w"]).start()
try:
    {call}
    print("returned")
except KeyboardInterrupt:
    print("interrupted", store.add("usable", 1))
"""


@pytest.fixture
def interrupt(run, ddlaunch, tmp_path):
    """Returns what the ranks have printed."""

    def launch(call, before="", delay=600):
        agent = run([ddlaunch, "--nproc-per-node=2", "--shutdown-timeout=600", "--no-python", PYTHON, "-B", "-c",
                     PROGRAM.format(call=call, before=before, delay=delay)], env={"PYTHONPATH": python_package()})
        wait_until((tmp_path / "waits").exists, agent.describe)
        agent.signal(signal.SIGINT)
        agent.expect(66)
        return agent.out

    return launch


@pytest.mark.parametrize("call", ["ddlaunch.barrier()", "store.get('never')", "ddlaunch.Snapshots('state').resume()"])
def test_a_wait_raises_keyboard_interrupt(interrupt, call):
    assert interrupt(call) == "interrupted 1\n"


def test_a_program_with_its_own_handler_finishes_the_call(interrupt):
    printed = interrupt("ddlaunch.barrier()", before="signal.signal(signal.SIGINT, lambda *_: None)", delay=2)
    assert printed.count("returned") == 2
