"""Which programs above the agent get a warning that a stop's SIGTERM will not arrive.

tests/interop/test_slurm_scripts.py shows on a real Slurm what they lose."""
import pytest
from harness import messages, namespaces
from harness.fixtures import PYTHON

pytestmark = pytest.mark.release_only  # the shared library is built without sanitizers

TWO_SNAPSHOTS = """
probe = Probe()
probe.snapshots.resume()
for step in (1, 2):
    probe.snapshots.take(step, b"state")
    assert probe.snapshots.wait()
"""
IN_PYTHON = f"exec {PYTHON} -c 'import signal, subprocess, sys; {{}}; sys.exit(subprocess.call(sys.argv[1:]))' \"$@\""


def warnings(probes, run, script, *prefix, program=TWO_SNAPSHOTS):
    shell = [*prefix, "env", "--default-signal=QUIT", "bash", "-c", script, "bash"]
    probes.launch(program, ranks=1, start=lambda command: run([*shell, *command])).expect(0)
    return probes.lines_with(messages.SHELL_HIDES_SIGNAL)


@pytest.mark.parametrize("script, culprit", [
    ('"$@"; exit', "bash"),
    ('"$@" & wait $!', "bash"),
    ('trap : EXIT; "$@"', "bash"),
    ('trap : TERM; "$@"', "bash"),
    ("""exec timeout 600 sh -c '"$@"; exit' sh "$@" """, "sh"),
    ("""trap 'kill $!; wait' TERM; sh -c '"$@"; exit' sh "$@" & wait $!""", "sh"),
    (IN_PYTHON.format("pass"), "python3"),
    ('exec "$@"', None),
    ('exec timeout 600 "$@"', None),
    ("""trap 'kill $!; wait' TERM; "$@" & wait $!""", None),
    ("""exec bash --norc -ic 'set -m; "$@"; exit' bash "$@" """, None),
    (IN_PYTHON.format("signal.signal(signal.SIGTERM, print)"), None),
    ('SLURM_TASK_PID=99999999 "$@"; exit', None),
])
def test_the_task_of_slurm(probes, run, script, culprit):
    lines = warnings(probes, run, f"export SLURM_TASK_PID=$$; {script}")
    assert len(lines) == bool(culprit)
    assert all(f"because {culprit} (pid" in line and "srun" in line for line in lines)


def test_a_job_without_snapshots_is_not_warned(probes, run):
    assert not warnings(probes, run, 'SLURM_TASK_PID=$$ "$@"; exit', program="print('ran')")
    assert "ran" in probes.agents[0].out


@pytest.mark.tier("full")
@pytest.mark.parametrize("script, count", [('"$@"; exit', 1), ('exec "$@"', 0), (IN_PYTHON.format("pass"), 0)])
def test_the_first_process_of_a_container(probes, run, script, count):
    if reason := namespaces.why_not():
        pytest.skip(reason)
    lines = warnings(probes, run, script, "unshare", "--pid", "--fork", "--mount-proc", "--kill-child")
    assert [line.partition("warning: ")[2] for line in lines] == count * [
        "a stop may lose the last snapshot, because bash (pid 1) does not pass on the SIGTERM of the container's "
        "runtime; write `exec ddlaunch ...`, with no pipe and no other program around it"]
