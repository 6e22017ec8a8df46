"""The launcher as the tasks of real Slurm steps: nodes, order, endpoint and workers without a flag, and how it ends.

All three nodes are one machine, so nothing here is decided by addresses.
"""
import os
import re
import shlex
import signal
import subprocess
from pathlib import Path

import pytest

from harness import messages
from harness.environment import NO_HOME
from harness.fixtures import ROOT
from harness.hooked import HOOKED, write_program
from harness.procfs import assert_nothing_left, command, environment as variables_of, marked, workers
from harness.slurm import GPUS, KILL_WAIT
from harness.waiting import TIME_SCALE, wait_until

SHOW = ["--no-python", "/bin/sh", "-c",
        "echo $SLURMD_NODENAME rank $RANK/$WORLD_SIZE node $GROUP_RANK at $MASTER_ADDR "
        "id $TORCHELASTIC_RUN_ID$DDLAUNCH_RUN_ID"]
SLEEP = ["--no-python", "/bin/sleep", "600"]
ENDED_BY_SRUN = (137, 143)  # --kill-on-bad-exit signals the other tasks, and srun returns the highest code
THREE = ["srun", "-N3", "--ntasks-per-node=1"]


def agents(mark, ddlaunch):
    """{node: pid} of the agents; their guards and workers are other programs or have a spawn id or no own session."""
    found = {}
    for pid in sorted(marked(mark), reverse=True):
        variables = variables_of(pid)
        if command(pid).startswith(ddlaunch) and "SLURM_STEP_ID" in variables and "RANK" not in variables:
            if variables.get("SLURM_TASK_PID") == str(pid):
                found[variables["SLURMD_NODENAME"]] = pid
    return found


def wait_for_workers(mark, count, step):
    return wait_until(lambda: len(workers(mark)) == count and workers(mark), f"{count} workers\n{step.describe()}", 20)


def script(folder, name, *lines):
    path = folder / name
    path.write_text("#!/bin/sh\n" + "\n".join(lines) + "\n", encoding="utf-8")
    path.chmod(0o755)
    return path


@pytest.mark.release_only
def test_the_import_hook_reaches_all_nodes(slurm, ddlaunch, tmp_path):
    write_program(tmp_path)
    assert slurm([*THREE, ddlaunch, "--snapshots", "--nproc-per-node=1", "train.py"]).expect(0).out == 3 * HOOKED


def test_no_flags(slurm, ddlaunch):
    step = slurm([*THREE, ddlaunch, *SHOW]).expect(0)
    number = re.search(r"settings from Slurm step (\d+)\.0: 3 nodes, endpoint n1:(\d+)", step.err)
    assert number and step.err.count("from Slurm step") == 1, step.describe()
    assert int(number[2]) == 20000 + 4 * (int(number[1]) * 31 % 2500)
    expected = [f"n{node + 1} rank {node}/3 node {node} at n1 id {number[1]}.0" for node in range(3)]
    assert sorted(step.out.splitlines()) == expected


def test_nodes_are_tested_first(slurm, ddlaunch):
    step = slurm([*THREE, ddlaunch, "--test-first", *SHOW]).expect(0)
    assert len(step.out.splitlines()) == 3 and step.err.count("checked 3 nodes: 0 errors") == 1, step.describe()
    limited = ["sh", "-c", '[ $SLURMD_NODENAME != n2 ] || ulimit -n 256; exec "$@"', "sh"]
    step = slurm([*THREE, *limited, ddlaunch, "--test-first", "--test-fail-on=warning", *SHOW]).expect(67)
    assert step.out == "" and re.search("warning on n2: .* open files is 256", step.err), step.describe()


def test_a_task_with_several_gpus_is_multiplied_only_for_programs_that_take_one(slurm, ddlaunch, tmp_path):
    launch = [*THREE, "--gpus-per-node=3", ddlaunch]
    refusal = slurm([*launch, *SHOW]).expect(2).err
    assert "--nproc-per-node=gpu" in refusal and "--nproc-per-node=1" in refusal
    assert len(slurm([*launch, "--nproc-per-node=gpu", *SHOW]).expect(0).out.splitlines()) == 3 * GPUS
    (tmp_path / "train.py").write_text("import os; os.write(1, b'%s\\n' % os.environb[b'SLURM_PROCID'])")
    step = slurm([*launch, "train.py"]).expect(0)
    assert sorted(map(int, step.out.split())) == list(range(3 * GPUS))
    assert step.err.count("a worker for each") == 1


def test_a_refusal_on_one_node_with_gpus_ends_the_others(slurm, ddlaunch):
    step = slurm(["srun", "-N1", "--gpus-per-node=1", ":", "-N1", "--gpus-per-node=2", ddlaunch, *SLEEP])
    assert "--nproc-per-node=gpu" in step.expect(2, 20).err


def test_a_stripped_program_with_the_library_gets_a_worker_for_each_gpu(slurm, ddlaunch, tmp_path):
    """One copy has only the note. The other has only the text by which programs of release 0.7.0 are known."""
    build = Path(ddlaunch).resolve().parent
    (tmp_path / "main.cpp").write_text("#include <ddlaunch/worker.hpp>\n"
                                       "int main() { return ddlaunch::World::from_environment().rank; }\n")
    subprocess.run(["c++", "main.cpp", f"-I{ROOT}/include", build / "src/worker/libddlaunch_bootstrap.a", "-s",
                    "-Wl,--gc-sections", "-o", "new"], cwd=tmp_path, check=True)
    subprocess.run(["strip", "--remove-section=.note.ddlaunch", "-o", "old", "new"], cwd=tmp_path, check=True)
    (tmp_path / "new").write_bytes((tmp_path / "new").read_bytes().replace(b"unset them all", b"unset them ALL"))
    for program in ("./new", "./old", build / "examples/plain_c/plain_c"):
        step = slurm(["srun", "-n1", "--gpus-per-node=3", ddlaunch, "--dry-run", program]).expect(0)
        assert "task has 3 GPUs" in step.out + step.err


def test_the_shell_of_salloc_does_not_train_on_the_login_node(slurm, ddlaunch):
    assert slurm(["salloc", "-N1", "-w", "n2", ddlaunch, *SHOW]).expect(0).out.startswith("n2 rank 0/1")
    two = [ddlaunch, "--nproc-per-node=2", *SHOW]
    on_purpose = re.search(r"put (env .*) in front", slurm(["salloc", "-N1", *two]).expect(2).err)[1]
    assert len(slurm(["salloc", "-N1", *on_purpose.split(), *two]).expect(0).out.splitlines()) == 2


def test_a_stop_ends_a_step_that_waits_for_its_nodes(slurm, ddlaunch, tmp_path):
    job = script(tmp_path, "job", "srun --exclusive -N2 sh -c 'touch busy; exec sleep 600' &",
                 "until [ -e busy ]; do sleep 0.05; done",
                 f"{ddlaunch} --no-python touch trained & waiting=$!",
                 "until [ -n \"$(ps -o pid= --ppid $waiting)\" ]; do sleep 0.05; done; sleep 1",
                 "kill $waiting; wait $waiting; echo ended with $?")
    assert "ended with" in slurm(["salloc", "-N2", "--exclusive", job]).expect(0, 30).out
    assert not (tmp_path / "trained").exists()


def test_heterogeneous_components_are_one_job(slurm, ddlaunch):
    step = slurm(["srun", "-N1", "--gpus-per-node=3", ":", "-N2", "--gpus-per-node=1", "--ntasks-per-node=1", ddlaunch,
                  "--nproc-per-node=gpu", *SHOW]).expect(0)
    ranks = sorted((line.split()[2], line.split()[0]) for line in step.out.splitlines())
    assert ranks == [("0/5", "n1"), ("1/5", "n1"), ("2/5", "n1"), ("3/5", "n2"), ("4/5", "n3")], step.describe()


def test_nodes_of_a_switch_are_neighbours(slurm, ddlaunch):
    """With what Slurm's tree plugin tells each node; here it is off, as it would choose other nodes for other tests."""
    told = ('[ $SLURMD_NODENAME = n2 ] && leaf=leaf2 || leaf=leaf1; export SLURM_TOPOLOGY_ADDR=core.$leaf.$SLURMD_NODENAME '
            f'SLURM_TOPOLOGY_ADDR_PATTERN=switch.switch.node; exec {ddlaunch} "$@"')
    step = slurm([*THREE, "sh", "-c", told, "sh", "--nproc-per-node=1", *SHOW]).expect(0)
    assert sorted((line.split()[2], line.split()[0]) for line in step.out.splitlines()) == [
        ("0/3", "n1"), ("1/3", "n3"), ("2/3", "n2")], step.describe()


def test_two_steps_at_once(slurm, ddlaunch, tmp_path):
    """Of one job, on the same nodes: each has a port and a name of its own."""
    line = f"srun --overlap --ntasks-per-node=1 {ddlaunch} --nproc-per-node=1 --no-python /bin/sh -c"
    both = script(tmp_path, "both", f"{line} 'sleep 0.5; echo $TORCHELASTIC_RUN_ID' &", "first=$!",
                  f"{line} 'echo $TORCHELASTIC_RUN_ID'", "wait $first")
    job = slurm(["salloc", "-N2", both]).expect(0)
    assert sorted(line.split(".")[1] for line in job.out.split()) == ["0", "0", "1", "1"], job.describe()


def test_token_of_the_batch_script(slurm, ddlaunch, tmp_path):
    """srun hands it on to the agents, and they to nobody."""
    line = f"srun --ntasks-per-node=1 {ddlaunch} --no-python /bin/sh -c 'echo ${{DDLAUNCH_TOKEN-none}}'"
    good = script(tmp_path, "good", "export DDLAUNCH_TOKEN=$(openssl rand -hex 32)", line)
    assert slurm(["salloc", "-N2", good]).expect(0).out.split() == ["none"] * 2
    bad = script(tmp_path, "bad", "export DDLAUNCH_TOKEN=$(no-such-program 2>/dev/null)", line)
    assert "DDLAUNCH_TOKEN: 0 characters" in slurm(["salloc", "-N2", bad]).expect(2).err


@pytest.fixture
def munge(slurm, ddlaunch):
    """The cluster's munged where libmunge looks for it, and beside it a launcher that every user can start."""

    def inside(*command):
        subprocess.run(slurm.cluster.inside(*command), check=True)

    inside("mount", "-t", "tmpfs", "-o", "mode=755", "none", "/run")
    inside("mkdir", "/run/munge")
    inside("mount", "--bind", slurm.cluster.folder / "munge", "/run/munge")
    inside("ln", "-s", "socket", "/run/munge/munge.socket.2")
    inside("cp", ddlaunch, "/run/ddlaunch")
    yield "/run/ddlaunch"
    inside("rm", "/run/munge/munge.socket.2")
    inside("umount", "-l", "/run/munge")
    inside("umount", "-l", "/run")


def test_nodes_on_a_shared_home_make_one_token(slurm, ddlaunch, tmp_path):
    """The token is required, so the nodes have no other way to meet."""
    variables = {"XDG_CONFIG_HOME": str(tmp_path / "config"), "DDLAUNCH_REQUIRE_TOKEN": "1"}
    assert len(slurm([*THREE, ddlaunch, *SHOW], env=variables).expect(0).out.splitlines()) == 3
    assert os.listdir(tmp_path / "config/ddlaunch") == ["token"]


def test_munge_joins_nodes_without_a_shared_home(slurm, munge):
    """The nodes' arguments differ, so they could not meet without MUNGE."""
    step = slurm([*THREE, "sh", "-c", '"$@" $SLURM_PROCID', "sh", munge, *SHOW], env=NO_HOME).expect(0)
    assert len(step.out.splitlines()) == 3 and "token" not in step.err, step.describe()


def test_nodes_meet_without_a_shared_home_or_munge(slurm, ddlaunch):
    assert len(slurm([*THREE, ddlaunch, *SHOW], env=NO_HOME).expect(0).out.splitlines()) == 3


def test_munge_refuses_another_user_whose_task_does_not_end_the_step(slurm, munge, tmp_path):
    start = 'test $SLURM_PROCID != 2 && exec "$@"; exec setpriv --reuid=65534 --regid=65534 --clear-groups "$@"'
    worker = ["--no-python", "/bin/sh", "-c", f"echo $WORLD_SIZE; until [ -e {tmp_path}/go ]; do sleep 0.05; done"]
    step = slurm([*THREE, "--kill-on-bad-exit=1", "sh", "-c", start, "sh", munge, "--nnodes=2:3", "--nproc-per-node=1",
                  "--rdzv-conf=last_call_timeout=1", *worker], env=NO_HOME)
    step.wait_for_text(messages.KEEPS_TRYING, 30)
    step.wait_for_text("2\n2\n", 30, "out")
    (tmp_path / "go").touch()
    assert messages.LACKS_TOKEN in step.expect(0, 60).err


@pytest.mark.parametrize("tasks, flags", [
    ("-N2 -n2", "--nnodes=1"),
    ("-N2 -n2", "accelerate launch --num_processes=1"),
    ("-N2 -n2", "--master_port=$((6000 + SLURM_PROCID))"),
    ("-N1 -n2", "--nnodes=1 --master_port=$((6000 + SLURM_PROCID))"),
], ids=["nodes", "accelerate", "port", "one node"])
def test_a_job_for_each_task(slurm, ddlaunch, tasks, flags):
    line = f"{ddlaunch} {flags} --no_python /bin/sh -c 'echo shard $0 of ${{WORLD_SIZE-1}}' $SLURM_PROCID"
    step = slurm(["srun", *tasks.split(), "sh", "-c", line]).expect(0)
    assert sorted(step.out.splitlines()) == ["shard 0 of 1", "shard 1 of 1"], step.describe()


@pytest.mark.parametrize("first, meeting", [
    ("srun -N1 -n1 -w n1", "--master_addr=n1 --master_port=6000"),
    ("srun -N1 -n1 -w n1", "--rdzv_backend=c10d --rdzv_endpoint=n1:6000"),
    ("", "--rdzv_endpoint=n1:6000"),
], ids=["static", "c10d", "node 0 in the batch shell"])
def test_an_srun_for_each_node(slurm, munge, tmp_path, first, meeting):
    """Where MUNGE runs, and with arguments that differ."""
    def node(rank):
        return (f"{munge} --nnodes=2 --nproc_per_node=1 --node_rank={rank} {meeting} "
                f"--no-python /bin/sh -c 'echo rank $RANK/$WORLD_SIZE shard {rank}'")

    job = script(tmp_path, "job", f"{first} {node(0)} &", "first=$!", f"srun -N1 -n1 -w n2 {node(1)} && wait $first")
    slurm(["sbatch", "--wait", "-N2", "-w", "n1,n2", "-o", tmp_path / "out", "-e", tmp_path / "err", job]).expect(0, 30)
    assert sorted((tmp_path / "out").read_text().splitlines()) == ["rank 0/2 shard 0", "rank 1/2 shard 1"]


def test_a_step_whose_spare_had_its_own_work_fails(slurm, ddlaunch, tmp_path):
    worker = f"echo $0; until [ -e {tmp_path}/go ]; do sleep 0.05; done"
    line = f"{ddlaunch} --nnodes=2 --nproc-per-node=1 --no-python /bin/sh -c '{worker}' $SLURM_PROCID"
    step = slurm([*THREE, "sh", "-c", line])
    step.wait_for_text("spare", 20)
    (tmp_path / "go").touch()
    assert len(step.expect(2).out.splitlines()) == 2, step.describe()


def test_all_nodes_called_alike(slurm, ddlaunch):
    """As in containers that have no names of their own: the places come from Slurm."""
    inside = f"hostname container && exec {ddlaunch} --nproc-per-node=1 --no-python /bin/sh -c 'echo $SLURMD_NODENAME $RANK'"
    step = slurm([*THREE, "unshare", "--uts", "sh", "-c", inside]).expect(0)
    assert sorted(step.out.splitlines()) == ["n1 0", "n2 1", "n3 2"]


def test_dry_run_names_the_sources(slurm, ddlaunch):
    step = slurm([*THREE, ddlaunch, "--dry-run", "--nnodes=2:3", *SLEEP]).expect(0)
    for text in ("(from SLURM_JOB_ID and SLURM_STEP_ID)", "(from SLURM_STEP_NODELIST)", "(from SLURM_NODEID)",
                 "(from the GPUs of the Slurm task)"):
        assert step.out.count(text) == 3, text
    assert "(from SLURM_STEP_NUM_NODES)" not in step.out


@pytest.mark.parametrize("words, said", [
    (["-N3", "--ntasks-per-node=1", "--nnodes", "2", "--rdzv-endpoint", "localhost:1"], "would make each node"),
    (["-N3", "--ntasks-per-node=1", "--nnodes", "4"], "try srun -N 4"),
    (["-N2", "-n4", "--overcommit", "--nnodes", "2"], "try srun --ntasks-per-node=1"),
], ids=["localhost", "nodes", "tasks"])
def test_what_could_only_wait_is_refused(slurm, ddlaunch, words, said):
    split = next((i for i, word in enumerate(words) if word in ("--nnodes",)), len(words))
    step = slurm(["srun", *words[:split], ddlaunch, *words[split:], *SLEEP]).expect(2, 10)
    assert said in step.err, step.describe()


def test_batch_scripts(slurm, ddlaunch, tmp_path):
    """Outside a step: one node is a job of its own, and several get a step."""
    job = script(tmp_path, "job", f"exec {ddlaunch} --max-restarts=1 --no-python /bin/sh -c 'echo $RANK/$WORLD_SIZE'")
    slurm(["sbatch", "--wait", "-N1", "-o", tmp_path / "one.out", job]).expect(0)
    assert (tmp_path / "one.out").read_text() == "0/1\n"
    assert sorted(slurm(["salloc", "-N3", job]).expect(0).out.split()) == ["0/3", "1/3", "2/3"]


def test_exit_codes(slurm, ddlaunch, tmp_path):
    """The worker's own code is the step's and the job's."""
    step = slurm([*THREE, ddlaunch, "--no-python", "/bin/sh", "-c", "[ $RANK = 2 ] && exit 7; sleep 600"]).expect(7)
    number = wait_until(lambda: re.search(r"step (\d+)\.0", step.err), "srun has passed on the first line")[1]
    job = wait_until(lambda: slurm.cluster.job(number).get("JobState") == "FAILED" and slurm.cluster.job(number),
                     "the job has ended")
    assert job["ExitCode"] == "7:0"
    killed = slurm([*THREE, ddlaunch, "--no-python", "/bin/sh", "-c", "[ $RANK = 1 ] && kill -9 $$; sleep 600"])
    killed.expect(137)


def signal_agent(mark, ddlaunch, node, number):
    found = wait_until(lambda: len(agents(mark, ddlaunch)) == 3 and agents(mark, ddlaunch), "three agents")
    os.kill(found[node], number)


STUBBORN = ["--no-python", "/bin/sh", "-c",
            "trap '' TERM; setsid sh -c \"trap '' TERM; while :; do sleep 600; done\" & while :; do sleep 600; done"]


def test_scancel_ends_everything(slurm, ddlaunch, mark):
    step = slurm([*THREE, ddlaunch, "--shutdown-timeout=1", *STUBBORN])
    wait_for_workers(mark, 3, step)
    number = wait_until(lambda: re.search(r"step (\d+)\.0", step.err), "srun has passed on the first line")[1]
    slurm.cluster.ask("scancel", number)
    step.wait(20)
    assert_nothing_left(mark, KILL_WAIT + 3)
    wait_until(lambda: slurm.cluster.job(number)["JobState"] == "CANCELLED", "the job is cancelled")


def test_kill_on_bad_exit(slurm, ddlaunch, mark):
    """An agent is gone: Slurm ends the others, and they their workers."""
    step = slurm([*THREE, "--kill-on-bad-exit=1", ddlaunch, *SLEEP])
    wait_for_workers(mark, 3, step)
    signal_agent(mark, ddlaunch, "n2", signal.SIGKILL)
    assert step.wait(20) == 137, step.describe()
    assert_nothing_left(mark, KILL_WAIT + 3)


class Rounds:
    """An elastic step whose workers write down who they are and then sleep."""

    def __init__(self, slurm, ddlaunch, folder, *flags, more=()):
        self.folder = folder
        self.step = slurm([*THREE, "--kill-on-bad-exit=0", *more, ddlaunch, "--nproc-per-node=1", "--max-restarts=1",
                           f"--rdzv-conf=lease_timeout={4 * TIME_SCALE:g}", *flags, "--no-python", "/bin/sh", "-c",
                           f"echo $RANK/$WORLD_SIZE > {folder}/round.$TORCHELASTIC_RESTART_COUNT.$SLURMD_NODENAME; "
                           "exec sleep 600"])

    def wait_for(self, restarts, expected):
        def members():
            return {path.suffix[1:]: path.read_text().strip()
                    for path in self.folder.glob(f"round.{restarts}.*")} == expected
        wait_until(members, f"round {restarts}: {expected}\n{self.step.describe()}", 20)


@pytest.mark.parametrize("victim", ["n3", "n1"], ids=["node", "first node"])
def test_lost_agent(slurm, ddlaunch, mark, tmp_path, victim):
    """The others go on, also without the node that hosted."""
    rounds = Rounds(slurm, ddlaunch, tmp_path, "--nnodes=2:3")
    rounds.wait_for(0, {"n1": "0/3", "n2": "1/3", "n3": "2/3"})
    signal_agent(mark, ddlaunch, victim, signal.SIGKILL)
    left = [node for node in ("n1", "n2", "n3") if node != victim]
    rounds.wait_for(1, {node: f"{rank}/2" for rank, node in enumerate(left)})


def test_lost_node(slurm, ddlaunch, mark, tmp_path):
    """Slurm gives a node up: with --no-kill the others go on."""
    rounds = Rounds(slurm, ddlaunch, tmp_path, "--nnodes=2:3", more=["--no-kill"])
    rounds.wait_for(0, {"n1": "0/3", "n2": "1/3", "n3": "2/3"})
    slurm.cluster.ask("scontrol", "update", "NodeName=n3", "State=DOWN", "Reason=test")
    try:
        rounds.wait_for(1, {"n1": "0/2", "n2": "1/2"})
    finally:
        slurm.cluster.ask("scontrol", "update", "NodeName=n3", "State=RESUME")


def test_spare_node_of_a_step(slurm, ddlaunch, mark, tmp_path):
    """--nnodes=2 in a step of three: one waits, and takes the hole that a dead one leaves."""
    rounds = Rounds(slurm, ddlaunch, tmp_path, "--nnodes=2")
    rounds.step.wait_for_text("2 of 2 nodes present")
    wait_until(lambda: len(list(tmp_path.glob("round.0.*"))) == 2, "two workers have said where they are", 20)
    spare = ({"n1", "n2", "n3"} - {path.suffix[1:] for path in tmp_path.glob("round.0.*")}).pop()
    member = "n2" if spare == "n3" else "n3"
    signal_agent(mark, ddlaunch, member, signal.SIGKILL)
    rounds.wait_for(1, {"n1": "0/2", spare: "1/2"})


def test_names_that_only_slurm_knows(slurm, ddlaunch, tmp_path):
    """NodeAddr in slurm.conf, and no such name anywhere else: the nodes meet by address, and so do the workers."""
    hosts = tmp_path / "hosts"
    hosts.write_text("127.0.0.1 localhost\n", encoding="ascii")
    nameless = ["unshare", "--mount", "sh", "-c", f'mount --bind {hosts} /etc/hosts && exec "$@"', "sh"]
    step = slurm([*THREE, *nameless, ddlaunch, "--nproc-per-node=1", *SHOW]).expect(0, 30)
    assert "using the addresses from Slurm, such as n1 at 10.79.0.1" in step.err, step.describe()
    assert [line.split(" id ")[0] for line in sorted(step.out.splitlines())] == [
        f"n{node + 1} rank {node}/3 node {node} at 10.79.0.1" for node in range(3)]
    without = ["env", "PATH=/proc/absent"]  # a container without Slurm's programs
    lost = slurm([*THREE, "--kill-on-bad-exit=1", "--wait=5", *nameless, *without, ddlaunch, *SLEEP])
    assert lost.wait(30) in (2, *ENDED_BY_SRUN), lost.describe()
    assert "the first node of this Slurm step, and scontrol gives no address" in lost.err, lost.describe()


def typed_in_terminal(slurm, words, line):
    """What the interactive shell from "srun --pty" makes of the line; those of the other tasks have nothing to read."""
    shell = " ".join(["srun", *words, "--pty", "bash", "--norc", "-i"])
    typed = shlex.quote(f"{line}; echo code $?; exit")
    return slurm(["sh", "-c", f"printf '%s\\n' {typed} | script -qec '{shell}' /dev/null"]).expect(0, 30).out


def test_shell_of_a_terminal(slurm, ddlaunch):
    """One task, whatever srun was told; on several nodes it runs here and gives the line for all, which works there."""
    show = "--nproc-per-node=2 --no-python /bin/sh -c 'echo $SLURMD_NODENAME $RANK/$WORLD_SIZE'"
    out = typed_in_terminal(slurm, ["-N1", "-n4", "--overcommit"], f"{ddlaunch} {show}")
    assert "n1 0/2" in out and "n1 1/2" in out and "code 0" in out, out
    out = typed_in_terminal(slurm, ["-N2"], f"{ddlaunch} {show}")
    assert all(text in out for text in ("n1 0/2", "n1 1/2", "code 0", "try srun --overlap -N 2 -n 2 ddlaunch")), out
    out = typed_in_terminal(slurm, ["-N2"], f"srun --overlap -N 2 -n 2 {ddlaunch} {show}")
    assert all(text in out for text in ("n1 0/4", "n1 1/4", "n2 2/4", "n2 3/4", "code 0")), out
