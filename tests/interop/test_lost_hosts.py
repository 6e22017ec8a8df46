"""One command for many hosts, some of which are cut off: it ends with the job's own code, soon after the job."""
import re
import signal

import pytest

from harness.fuse import SlowDevice
from harness.launching import wait_for_workers
from harness.procfs import command, read
from harness.waiting import TIME_SCALE, wait_until

pytestmark = pytest.mark.release_only

# Who is left ends well; with all hosts it would go on.
UNTIL_ONE_IS_LOST = ["--no-python", "/bin/sh", "-c", "test $WORLD_SIZE = 2 && exit 0; exec sleep 300"]
LEASE = round(2 * TIME_SCALE)
SHORT_LEASE = f"--rdzv-conf=lease_timeout={LEASE}"


def agents(hosts):
    """Not their sessions, nor their guards."""
    return [pid for pid in hosts.sessions() if command(pid).endswith("ddlaunch --from-starter")
            and "ssh" not in command(pid) and read(f"/proc/{pid}/comm") == b"ddlaunch\n"]


def test_a_cable_is_pulled_for_good(hosts, mark):
    """The verdict is the others', and is printed once."""
    two = hosts()
    starter = two.start(SHORT_LEASE, "--no-python", "/bin/sleep", "300")
    wait_for_workers(mark, 4, 30)
    two.cluster[1].link("down")
    assert starter.wait(40) == 65, starter.describe()
    assert re.search(rf"warning: the job is over, but h1 does not answer; .* lease_timeout \({LEASE} s\)",
                     starter.err), starter.describe()
    assert starter.err.count("exit code 65") == 1, starter.describe()
    two.cluster[1].link("up")
    two.assert_nothing_left(30)


def test_a_host_that_had_lost_the_job_does_not_judge_it(hosts, mark):
    """It comes back when the others have finished, and is told."""
    three = hosts(3, reached=3)
    three.hostfile.write_text("h0 slots=1\nh1 slots=1\nh2 slots=1\n")
    starter = three.start("--nnodes=2:3", "--max-restarts=2", SHORT_LEASE, *UNTIL_ONE_IS_LOST)
    wait_for_workers(mark, 3, 30)
    three.cluster[2].link("down")
    wait_until(lambda: len(agents(three)) == 1, "the others have finished", 30)
    three.cluster[2].link("up")
    assert starter.wait(40) == 0, starter.describe()
    three.assert_nothing_left(30)


def test_the_only_host_is_cut_off(hosts, mark, tmp_path):
    """Nobody is left to say how the job ended: what reaches the host notices."""
    two = hosts()
    two.hostfile.write_text("h1 slots=1\n")
    two.command[-1] += f" -o ServerAliveInterval={round(TIME_SCALE)} -o ServerAliveCountMax=2"
    starter = two.start(f"--events={tmp_path}/events", "--no-python", "/bin/sleep", "300")
    wait_for_workers(mark, 1, 30)
    two.cluster[1].link("down")
    assert starter.wait(40) == 255, starter.describe()
    assert "warning: host h1: the remote session ended with exit code 255" in starter.err, starter.describe()
    assert "the remote session ended" in (tmp_path / "events").read_text()
    two.cluster[1].link("up")


@pytest.mark.tier("release")
@pytest.mark.parametrize("ending, status", [("signal", 66), ("failure", 3)])
def test_the_command_waits_for_a_worker_that_dies_slowly(hosts, tmp_path, ending, status):
    with SlowDevice(tmp_path / "devices") as slow:
        script = (f"cd {tmp_path}; [ $RANK = 3 ] && exec 9<{slow.device} && : >up; "
                  "until [ $RANK = 0 ] && [ -e fail ]; do sleep 0.1 9<&-; done; exit 3")
        starter = hosts().start("--shutdown-timeout=0", "--restart-grace=0", "--no-python", "/bin/sh", "-c", script)
        wait_until((tmp_path / "up").exists, "the workers run", 30)
        starter.signal(signal.SIGTERM) if ending == "signal" else (tmp_path / "fail").touch()
        wait_until(lambda: starter.err.count("(--teardown-timeout)") >= 4, starter.describe, 45)
        slow.release()
        starter.expect(status)
