"""One command for many hosts by other launchers than ssh: real pdsh, mpirun and srun, each starting every agent."""
import json
import os
import re
import shutil
import signal

import pytest

from harness.fixtures import need
from harness.launching import wait_for_workers
from harness.procfs import assert_nothing_left, command, from_starter, marked, read
from harness.ssh import PORT
from harness.waiting import wait_until

SECRET = "blanks  'quotes' \"double\" $HOME\nand a second line"
SLEEP = ["--no-python", "/bin/sleep", "300"]
SHOW = """\
import os, pathlib
def line(path):
    try:
        return path.read_bytes()
    except OSError:
        return b''  # it has just ended
seen = any(b'second' + b' line' in line(p) for p in pathlib.Path('/proc').glob('[0-9]*/cmdline'))
words = [os.environ['RANK'], repr(os.environ['MY_SECRET']), os.getcwd(), str(seen), 'x' * 3000 + '\\n']
print(' '.join(words), end='')
"""


class InSlurm:
    """The same within `salloc`, where the hosts are Slurm's."""

    def __init__(self, slurm, ddlaunch):
        self.slurm = slurm
        self.command = ["salloc", "-N2", "-Q", ddlaunch, "--launcher=srun", "--num-gpus=2"]
        self.names = ["n1", "n2"]

    def start(self, *words, env=None):
        return self.slurm([*self.command, *words], env=env)

    def assert_nothing_left(self, seconds=5.0):
        wait_until(lambda: not from_starter([self.slurm.cluster.machine.holder]), "no agent is left", seconds)


@pytest.fixture(params=["pdsh", "mpirun", "mpirun.mpich", "srun"])
def many(request):
    """A job on two hosts, two workers each."""
    need(request.param)
    if request.param == "srun":
        return InSlurm(request.getfixturevalue("slurm"), request.getfixturevalue("ddlaunch"))
    two = request.getfixturevalue("hosts")(launcher=request.param)
    two.names = ["h0", "h1"]
    return two


def starter_pid(mark):
    """Not salloc's, whose command line holds ours."""
    found = [pid for pid in marked(mark) if b"--launcher=" in read(f"/proc/{pid}/cmdline")
             and b"ddlaunch" in read(f"/proc/{pid}/cmdline").split(b"\0")[0]]
    assert len(found) == 1, [command(pid) for pid in found]
    return found[0]


def test_ranks_variables_and_output(many, tmp_path):
    """Long lines whole, each with its host's name; no value in any process's command line."""
    (tmp_path / "show.py").write_text(SHOW)
    done = many.start("--export=MY_SECRET", "show.py", env={"MY_SECRET": SECRET}).expect(0, 60)
    expected = [f"{many.names[rank // 2]}: {rank} {SECRET!r} {tmp_path} False {'x' * 3000}" for rank in range(4)]
    assert sorted(done.out.splitlines()) == expected, done.describe()
    many.assert_nothing_left()
    assert not list(tmp_path.glob(".ddlaunch-*"))


def test_exit_code_of_a_worker_ends_all(many, mark):
    done = many.start("--no-python", "/bin/sh", "-c", "test $RANK = 3 && exit 7; exec sleep 300").expect(7, 60)
    assert done.err.count(f"first failure: rank 3 on {many.names[1]}") == 1, f"one line for all\n{done.describe()}"
    many.assert_nothing_left()


def test_a_signal_ends_all_in_order(many, mark):
    """Workers may say their last words, and these are heard."""
    starter = many.start("--no-python", "/bin/sh", "-c",
                         "trap 'echo last words; exit 0' TERM INT; echo set; while :; do sleep 0.1; done")
    wait_until(lambda: starter.out.count("set") == 4, f"all traps are set\n{starter.describe()}", 30)
    os.kill(starter_pid(mark), signal.SIGINT)
    assert starter.wait(30) == 66, starter.describe()
    assert starter.out.count("last words") == 4, starter.describe()
    many.assert_nothing_left()


def test_starter_is_killed(many, mark):
    starter = many.start(*SLEEP)
    wait_for_workers(mark, 4, 30)
    os.kill(starter_pid(mark), signal.SIGKILL)
    starter.wait()
    many.assert_nothing_left(10)
    assert_nothing_left(mark, 10)


def test_deepspeed_reaches_its_hosts(hosts, ddlaunch):
    """By pdsh, as nothing else is said; the workers are DeepSpeed's on every host."""
    need("pdsh")
    two = hosts(launcher="pdsh")
    two.command = [ddlaunch, "deepspeed", "-H", two.hostfile, f"--ssh_port={PORT}", "--include=h0@h1:1", "--no_python",
                   "--no_local_rank"]
    done = two.start("/bin/sh", "-c", "echo $RANK $LOCAL_RANK/$LOCAL_SIZE $CROSS_RANK/$CROSS_SIZE $MASTER_ADDR:$MASTER_PORT "
                     "$CUDA_VISIBLE_DEVICES $TORCHELASTIC_RUN_ID").expect(0, 60)
    assert sorted(done.out.splitlines()) == ["h0: 0 0/2 0/2 h0:29500 0,1", "h0: 1 1/2 0/2 h0:29500 0,1",
                                             "h1: 2 0/1 1/2 h0:29500 1"], done.describe()
    two.assert_nothing_left()


@pytest.mark.parametrize("name, launcher", [("openmpi", "mpirun"), ("mpich", "mpirun.mpich"), ("impi", "mpirun.mpich"),
                                            ("mvapich", "mpirun.mpich")])
def test_deepspeed_by_mpirun(hosts, ddlaunch, name, launcher):
    need(launcher)
    two = hosts(launcher=launcher)
    arguments = [word for word in two.command if word.startswith("--launcher-args")]
    two.command = [ddlaunch, "deepspeed", "-H", two.hostfile, f"--launcher={name}", *arguments, "--no_python",
                   "--no_local_rank"]
    done = two.start("/bin/sh", "-c", "echo $RANK/$WORLD_SIZE $MASTER_ADDR").expect(0, 60)
    assert sorted(done.out.splitlines()) == ["h0: 0/4 h0", "h0: 1/4 h0", "h1: 2/4 h0", "h1: 3/4 h0"], done.describe()
    two.assert_nothing_left()


def test_accelerate_reaches_its_machines(hosts, ddlaunch, tmp_path):
    """By what its file says; the workers find its variables, and those of the shell."""
    need("pdsh")
    two = hosts(launcher="pdsh")
    two.environment["PDSH_SSH_ARGS_APPEND"] += f" -p {PORT}"
    (tmp_path / "c.json").write_text(json.dumps({
        "distributed_type": "DEEPSPEED", "num_machines": 2, "num_processes": 2, "machine_rank": 0, "mixed_precision": "bf16",
        "deepspeed_config": {"zero_stage": 3, "deepspeed_multinode_launcher": "pdsh",
                             "deepspeed_hostfile": str(two.hostfile)}}))
    two.command = [ddlaunch, "accelerate", "launch", f"--config_file={tmp_path / 'c.json'}", "--no_python"]
    done = two.start("/bin/sh", "-c", "echo $RANK/$WORLD_SIZE $MASTER_ADDR $ACCELERATE_MIXED_PRECISION "
                     "$ACCELERATE_DEEPSPEED_ZERO_STAGE $HF_HOME", env={"HF_HOME": "/a b"}).expect(0, 60)
    assert sorted(done.out.splitlines()) == ["h0: 0/2 h0 bf16 3 /a b", "h1: 1/2 h0 bf16 3 /a b"], done.describe()
    two.assert_nothing_left()


@pytest.mark.parametrize("launcher", ["pdsh", "mpirun"])
def test_host_that_is_not_reached(hosts, launcher):
    need(launcher)
    three = hosts(3, launcher=launcher)
    three.hostfile.write_text("h0 slots=2\nh1 slots=2\nh2 slots=2\n")
    done = three.start(*SLEEP).expect(65, 30)
    said = [line for line in done.err.splitlines() if "was not reached" in line]
    assert len(said) == 1 and re.search("host h2 was not reached: .*refused", said[0]), done.describe()
    three.assert_nothing_left()


def test_host_that_mpich_does_not_reach(hosts, mark):
    """MPICH 4 stays after the ssh that it has started failed: the reason is said, and a signal ends all."""
    need("mpirun.mpich")
    three = hosts(3, launcher="mpirun.mpich")
    three.hostfile.write_text("h0 slots=2\nh1 slots=2\nh2 slots=2\n")
    starter = three.start(*SLEEP)
    wait_until(lambda: re.search("host h2 (has not joined yet|was not reached|cannot take part): .*refused",
                                 starter.err),
               "the reason is said", 30)
    if "yet" in starter.err:
        os.kill(starter_pid(mark), signal.SIGTERM)
    assert starter.wait(30) in (2, 65, 66, 143), starter.describe()
    three.assert_nothing_left()


@pytest.mark.parametrize("failures, status", [(2, 0), (3, 2)])
def test_open_mpi_that_loses_its_session_directory_is_started_again(hosts, tmp_path, failures, status):
    """Several of them start at once here, and one may remove the directory that another has just made."""
    need("mpirun")
    two = hosts(launcher="mpirun")
    wrapper = tmp_path / "bin" / "mpirun"
    wrapper.parent.mkdir()
    wrapper.write_text(f"""#!/bin/sh
case "$*" in *"-host h1"*)
    echo >> starts
    [ $(wc -l < starts) -gt {failures} ] || export OMPI_MCA_orte_tmpdir_base=/proc/none
esac
exec {shutil.which("mpirun")} "$@"
""")
    wrapper.chmod(0o755)
    two.start("--no-python", "/bin/true", env={"PATH": f"{wrapper.parent}:{os.environ['PATH']}"}).expect(status, 60)
    assert (tmp_path / "starts").read_text() == "\n" * 3
    two.assert_nothing_left()
