"""Which training a launch continues, who owns it, the ways back, and `ddlaunch snapshots`.

The program is described as under a trainer, by its model, but needs no PyTorch."""
import functools
import json
import os
import re
import shlex
import shutil
import signal
import subprocess
from pathlib import Path

import pytest
from harness.dialogue import talk
from harness.fixtures import PYTHON, python_package
from harness.snapshots import children, damage, found, holding, mount, parts_on_disk
from harness.waiting import wait_until

pytestmark = pytest.mark.release_only  # the shared library is built without sanitizers

# Adds 10 steps in each round. It prints where it starts, and whose state that is.
TRAIN = """
import os, sys, time
import ddlaunch, net
from ddlaunch._lifecycle import open_training
open("settings.yaml").close()
steering = dict(os.environb)  # These variables steer the test, and are no settings of the training.
directory = steering.get(b"FOLDER", b"snapshots").decode()
directory += os.environ["TORCHELASTIC_RESTART_COUNT"] * (b"NEW_FOLDERS" in steering)
snapshots = open_training(directory, None, "the model")
newest = snapshots.resume()
step, seed = (newest.step, bytes(newest.own.data)) if newest else (0, steering.get(b"SEED", b"1"))
snapshots.mark_loaded()
assert step < int(steering.get(b"NAN_AT", 1000)), "the loss is NaN"
snapshots.take(step + 10, seed)
snapshots.wait()
with open("losses.json", "a") as file:
    print(step, file=file)
print(step, seed.decode(), flush=True)
exec(steering.get(b"THEN", ""))
"""


class Project:
    def __init__(self, folder, ddlaunch, run):
        self.folder, self.ddlaunch, self.run, self.directory = folder, ddlaunch, run, folder / "snapshots"
        (folder / "train.py").write_text(TRAIN)
        for name in ("net.py", "settings.yaml", "more.txt", "losses.json"):
            (folder / name).touch()

    def start(self, *flags, arguments=("--more=more.txt", "losses.json"), on=None, **env):
        alone = [] if "--nnodes=2" in flags else ["--standalone"]
        command = [self.ddlaunch, *alone, "--restart-backoff=0", f"--python={PYTHON}", *flags, "train.py"]
        env = {"PYTHONPATH": python_package(), "PYTHONDONTWRITEBYTECODE": "1", **env}
        self.job = (on.run if on else self.run)([*command, *arguments], env=env)
        return self.job

    def launch(self, *flags, status=0, **options):
        """The step at which each round starts."""
        return [int(line.split()[0]) for line in self.start(*flags, **options).expect(status, 60).out.splitlines()]

    def command(self, *words, status=0):
        return self.run([self.ddlaunch, "snapshots", *words]).expect(status, 60)

    def advised_flags(self):
        """The flags with which the last launch has said that a training can be continued."""
        return shlex.split(re.search(r"pass (--name=.*?|'--name=.*?)(; to delete| to continue it)", self.job.err)[1])

    def files(self):
        return {path.name: path.read_bytes() for path in self.directory.iterdir() if path.name != ".gitignore"}


@pytest.fixture
def project(tmp_path, ddlaunch, run):
    return Project(tmp_path, ddlaunch, run)


@pytest.mark.parametrize("name", ["train.py", "net.py", "settings.yaml", "more.txt"])
def test_an_edit_is_refused_and_the_line_gives_the_way_on(project, name):
    assert project.launch() + project.launch(arguments=["--more=more.txt", "--local-rank=0", "losses.json"]) == [0, 10]
    with open(project.folder / name, "a") as file:
        file.write("edited = True\n")
    before = project.files()
    assert project.launch(status=67) == [] and name in project.job.err and project.files() == before
    assert project.launch("--resume=never") == [0]
    assert before.items() <= project.files().items()
    assert project.launch(*project.advised_flags()) + project.launch() == [20, 30]


def test_comments_and_layout_of_python_are_no_change(project):
    (project.folder / "net.py").write_text("if True:\n    width=[1,2]\n")
    assert project.launch() == [0]
    (project.folder / "net.py").write_bytes(b"# wider\r\n\r\nif True:  # always\r\n  width = [1,\r\n    2]")
    assert project.launch() == [10] and "warning" not in project.job.err


def test_a_launch_with_other_arguments_prints_the_name_that_continues_the_training(project):
    assert project.launch(arguments=["--run=091500"]) + project.launch(arguments=["--run=131742"]) == [0, 0]
    (flag,) = project.advised_flags()
    assert f" {flag.removeprefix('--name=')} " in project.command("list", "snapshots").out
    assert project.launch(flag, arguments=["--run=170000"]) + project.launch(flag, arguments=[]) == [10, 20]
    assert project.launch(arguments=["--run=131742"]) == [10]


def test_a_declared_name_takes_the_place_of_the_arguments(project):
    name = "Ann's run №1"
    assert project.launch(f"--name={name}", arguments=["1"]) == [0]
    assert project.launch("--name", name, arguments=["2"]) == [10]
    assert project.launch("--name=other", arguments=["2"]) == [0]
    assert project.advised_flags() == [f"--name={name}"]
    listed = json.loads(project.command("list", "snapshots", "--json").out)["trainings"]
    assert {one["name"] for one in listed} == {name, "other"}
    (project.folder / "net.py").write_text("edited = True")
    assert project.launch("--name=other", status=67) + project.launch("--name=other", "--resume=latest") == [10]
    project.command("discard", "snapshots", name)
    assert project.launch(f"--name={name}") + project.launch("--name=other") == [0, 20]
    for wrong in ("", "a\nb", "x" * 201):
        assert project.launch(f"--name={wrong}", status=2) == [] and "--name" in project.job.err


def test_latest_accepts_another_job_id_but_no_other_arguments(project):
    def link(job, *arguments, flags=(), status=0):
        return project.launch("--resume=latest", *flags, arguments=arguments, status=status, SLURM_JOB_ID=job)

    assert link("4711", "--run=job4711") + link("4712", "--run=job4712") == [0, 10]
    assert link("4713", "--run=job4713", "--dropout=0.2", status=67) == []
    assert link("4714", "--dropout=0.2", flags=project.advised_flags()) == [20]


@pytest.mark.parametrize("step, begins_at", [("0", 10), ("1", 0)])
def test_a_requeue_with_other_arguments_continues_only_the_training_of_its_step(project, step, begins_at):
    assert project.launch("--env=SLURM_STEP_ID=0", arguments=["otter"], SLURM_JOB_ID="8") == [0]
    requeued = {"SLURM_JOB_ID": "8", "SLURM_RESTART_COUNT": "1"}
    assert project.launch(f"--env=SLURM_STEP_ID={step}", arguments=["badger"], **requeued) == [begins_at]


@pytest.mark.parametrize("first, second", [("runs/otter", "runs/badger"), ("out/mon/23/state", "out/tue/00/state")])
def test_a_requeue_finds_its_training_in_the_folder_that_it_had_before(project, first, second):
    assert project.launch(FOLDER=first, SLURM_JOB_ID="8") == [0]
    assert project.launch(FOLDER=second + "x", SLURM_JOB_ID="9", SLURM_RESTART_COUNT="1") == [0]
    assert project.launch(FOLDER=second, SLURM_JOB_ID="8", SLURM_RESTART_COUNT="1") == [10]


def test_a_requeue_takes_no_training_of_another_launch_in_its_batch_script(project):
    assert [project.launch(arguments=[part, "monday"], SLURM_JOB_ID="8") for part in "ab"] == [[0], [0]]
    assert project.launch(arguments=["a", "tuesday"], SLURM_JOB_ID="8", SLURM_RESTART_COUNT="1") == [0]


def test_an_accepted_edit_stays_accepted_after_ctrl_c_before_the_next_snapshot(project):
    assert project.launch() == [0]
    (project.folder / "net.py").write_text("edited = True")
    project.launch("--resume=latest", status=1, NAN_AT="0")
    assert project.launch() == [10]


@pytest.mark.parametrize("net, then", [("", "import late"), ("import runpy; runpy.run_path('late.py')", ""),
                                       ("exec(open('late.py').read())", "")])
def test_code_counts_however_and_whenever_it_is_loaded(project, net, then):
    (project.folder / "net.py").write_text(net)
    (project.folder / "late.py").touch()
    assert project.launch(THEN=then) + project.launch() == [0, 10]
    (project.folder / "late.py").write_text("edited = True")
    assert project.launch(status=67) == [] and "late.py has changed" in project.job.err


def test_the_suggested_command_works_in_a_folder_with_an_odd_name(tmp_path, ddlaunch, run):
    folder = tmp_path / "Ann's (new) run"
    folder.mkdir()
    project = Project(folder, ddlaunch, lambda command, env=None: run(command, env, cwd=folder))
    assert project.launch() + project.launch("--resume=never") == [0, 0]
    assert "snapshots" in project.command("verify", ".", status=1).out.splitlines()[1]
    command = project.job.err.split("`")[1].replace("ddlaunch", str(ddlaunch), 1)
    assert "Discarded 1 snapshot" in run(["sh", "-c", command]).expect(0, 60).out


def test_a_file_that_is_saved_while_the_job_starts_counts_as_changed(project):
    (project.folder / "net.py").write_text("import os, time\ntime.sleep(0.1)\nos.system('echo > net.py')")
    assert project.launch() + project.launch(status=67) == [0]
    assert project.launch("--resume=latest") + project.launch() == [10, 20]


def test_a_restart_continues_in_spite_of_an_edit_and_a_new_folder(project):
    failing = "os.system('echo >> net.py'); sys.exit(step < 20)"
    assert project.launch("--max-restarts=2", NEW_FOLDERS="1", THEN=failing) == [0, 10, 20]
    assert [path.name for path in project.folder.glob("snapshots*")] == ["snapshots0"]


def test_a_restart_without_rank_0s_node_finds_each_nodes_first_folder(probes, cluster):
    script = holding("identity='a', directory='folder' + os.environ['DDLAUNCH_GENERATION'] + os.environ['RANK']")
    probes.launch_on(cluster(4), script, workers=[2, 2, 2])
    notes = probes.next_round(6)
    probes.add_spare(3)
    probes.lose(int(notes[0]["host"][1:]))
    assert found(probes.next_round(6)) == {("memory", 2)}


def test_the_schedulers_variables_tell_a_requeue_and_the_tasks_of_an_array(project):
    task = {"SLURM_JOB_ID": "8", "SLURM_ARRAY_TASK_ID": "1"}
    assert project.launch(**task) == [0]
    (project.folder / "net.py").write_text("edited = True")
    assert project.launch(**task, SLURM_RESTART_COUNT="1") == [10]
    assert project.launch(SLURM_JOB_ID="9", SLURM_ARRAY_TASK_ID="2", arguments=["2"]) == [0]
    assert project.launch("--resume=latest", SLURM_JOB_ID="10", SLURM_ARRAY_TASK_ID="3") == [20]
    assert project.launch(SLURM_JOB_ID="11", SLURM_ARRAY_TASK_ID="4") == [0]


@pytest.mark.parametrize("end, is_replaced", [("sys.exit(1)", True), ("os.kill(os.getppid(), 2); time.sleep(60)", True),
                                              ("os.kill(os.getppid(), 15); time.sleep(60)", False),
                                              ("os.kill(os.getpid(), 9)", False)])
def test_an_edit_starts_anew_only_after_ctrl_c_or_the_programs_own_error(project, end, is_replaced):
    project.start("--preload=off", THEN=end).wait(60)
    (project.folder / "net.py").write_text("edited = True")
    assert project.launch(status=0 if is_replaced else 67) == [0] * is_replaced


UNSEEDED = """
import random, sys
from ddlaunch._lifecycle import open_training
def train(value, trait="data"):
    snapshots = open_training("snapshots", None, "", lambda: {trait: str(value)})
    print(newest.step if (newest := snapshots.resume()) else 0, flush=True)
    snapshots.take(10, b"")
    snapshots.wait()
"""


def test_an_unseeded_script_is_compared_once_it_has_the_seed_of_its_training(project):
    (project.folder / "train.py").write_text(UNSEEDED + "train([random.random(), open('data').read()])")
    (project.folder / "data").write_text("first\0")
    assert project.launch("--snapshots") + project.launch("--snapshots") == [0, 10]
    (project.folder / "data").write_text("replaced\0")
    assert project.launch("--snapshots", status=67) == [] and "its data" in project.job.err


@pytest.mark.parametrize("wrapper", [[], ["sh", "-c", '"$@"; exit', "sh"]])
@pytest.mark.parametrize("trait, step", [("data", 10), ("optimizer", 0)])
def test_a_launchs_only_training_continues_with_other_data_but_no_other_optimizer(run, ddlaunch, wrapper, trait, step):
    program = (f"import os{UNSEEDED}for _ in range(1): train(os.getpid(), '{trait}')\n"
               "sys.exit(os.environ['TORCHELASTIC_RESTART_COUNT'] == '0')")
    command = [ddlaunch, "--standalone", "--max-restarts=1", "--no-python", *wrapper, PYTHON, "-c", program]
    job = run(command, env={"PYTHONPATH": python_package()}).expect(0, 60)
    assert job.out == f"0\n{step}\n" and f"differs in its {trait[:5]}" in job.err


LATE_GROUPS = """
import os, sys
from ddlaunch._lifecycle import open_training
from ddlaunch._snapshots import Fact
snapshots = open_training("snapshots", None, "")
newest = snapshots.resume()
is_first_round = os.environ["TORCHELASTIC_RESTART_COUNT"] == "0" and not os.path.exists("drawn")
snapshots._describe(Fact.TRAIT, f"groups={dict(os.environb)[b'RATE']}{is_first_round}")
print(newest.step if newest else 0, flush=True)
snapshots.take(10, b"")
snapshots.wait()
open("drawn", "w").close()
sys.exit(is_first_round)
"""


def test_an_optimizer_that_is_built_late_must_have_the_trainings_groups_too(project):
    (project.folder / "train.py").write_text(LATE_GROUPS)
    assert project.launch("--max-restarts=1", RATE="1") + project.launch(RATE="1") == [0, 0, 10]
    assert project.launch(RATE="2", status=67) == [] and "optimiser" in project.job.err
    assert project.launch("--resume=10", RATE="2") == [10]


def test_a_finished_training_is_remembered_and_ends_a_chain(project):
    assert project.launch("--resume=latest") + project.launch("--resume=latest", THEN="snapshots.finish()") == [0, 10]
    assert project.launch("--resume=latest") == [] and not parts_on_disk(project.directory)
    assert "finished" in project.command("list", "snapshots").out
    assert project.launch(THEN="snapshots.finish()") == [0] and "had finished" in project.job.err
    assert len(project.files()) == 1


def test_a_node_that_has_missed_the_end_does_not_bring_the_training_back(tmp_path, ddlaunch, run, loopback_port):
    meeting = ["--nnodes=2", "--master-addr=127.0.0.1", f"--master-port={loopback_port}"]
    nodes = []
    for folder in (tmp_path / "first", tmp_path / "second"):
        folder.mkdir()
        nodes.append(Project(folder, ddlaunch, functools.partial(run, cwd=folder)))

    def launch(**env):
        jobs = [node.start(*meeting, f"--node-rank={rank}", arguments=[], **env) for rank, node in enumerate(nodes)]
        return {int(job.expect(0, 60).out.split()[0]) for job in jobs}

    assert launch() == {0}
    for node in reversed(nodes):  # a node also has copies of another's parts
        shutil.copytree(node.directory, tmp_path / "before the end", dirs_exist_ok=True)
    assert launch(THEN="snapshots.finish()") == {10}
    shutil.rmtree(nodes[0].directory)
    shutil.move(tmp_path / "before the end", nodes[0].directory)
    assert [launch(), launch()] == [{0}, {10}]


def test_a_cpp_program_ends_at_once_after_its_training_has_finished(run, ddlaunch):
    command = [ddlaunch, "--nproc-per-node=2", "--max-restarts=2", "--restart-backoff=0", "--resume=latest",
               os.path.join(os.path.dirname(ddlaunch), "tests/integration/snapshot_probe")]
    assert "not now" in run(command).expect(0, 60).err
    second = run(command).expect(0, 60)
    assert "not now" not in second.err and "finished" in second.err


def test_a_nan_is_undone_by_the_command_in_the_report(project, run):
    assert [step for _ in range(3) for step in project.launch()] == [0, 10, 20]
    project.launch("--max-restarts=2", status=1, NAN_AT="30")
    (line,) = [line for line in project.job.err.splitlines() if "--resume=" in line]
    command = line.split(None, 2)[2]
    env = {"PYTHONPATH": python_package(), "THEN": "sys.exit(step < 30)"}
    assert run(["sh", "-c", f'"$0" {command}', project.ddlaunch], env=env).expect(0, 60).out == "20 1\n30 1\n"


def test_snapshots_that_the_user_has_gone_back_from_stay_abandoned(project):
    assert [step for _ in range(3) for step in project.launch()] == [0, 10, 20]
    before = project.files()
    project.launch("--resume=10", "--max-restarts=1", status=1, NAN_AT="0")
    next(project.directory.glob("*.aborted")).unlink()
    assert project.files() == before, "a launch without a snapshot has not gone back for good"
    assert project.launch("--resume=10") == [10]
    assert "abandoned" in project.command("list", "snapshots").out
    assert project.launch() == [20] and "--resume=30" in project.job.err


def test_a_choice_that_rank_0_lacks_is_not_ignored_in_silence(project, loopback_port):
    meeting = ["--nnodes=2", "--master-addr=127.0.0.1", f"--master-port={loopback_port}"]
    first = project.start(*meeting, "--node-rank=0")
    second = project.start(*meeting, "--node-rank=1", "--resume=never")
    assert "--resume=never has no effect" in second.expect(0, 60).err
    assert "--resume" not in first.expect(0, 60).err


def test_a_missing_step_and_a_damaged_record_change_no_file(project):
    project.launch("--resume=5", status=67)
    assert not project.directory.exists()
    project.launch()
    before = project.files()
    project.launch("--resume=5", "--max-restarts=3", status=67)
    assert "--resume=5" in project.job.err and project.files() == before
    (record,) = project.directory.glob("*.record")
    record.write_bytes(before[record.name].replace(b"more.txt", b"most.txt"))
    before = project.files()
    project.launch("--max-restarts=3", status=67)
    assert record.name in project.job.err and record.name in project.command("verify", "snapshots", status=1).err
    assert project.files() == before and project.launch("--resume=never") == [0]


@pytest.mark.parametrize("hosts", [1, pytest.param(2, marks=pytest.mark.tier("full"))])
def test_a_living_owner_keeps_its_training_and_a_killed_one_does_not(project, hosts, request):
    here, there = request.getfixturevalue("cluster")(2) if hosts == 2 else (None, None)
    project.launch(on=here)
    owner = project.start(on=here, THEN="time.sleep(600)")
    owner.wait_for_text("10 1", 60, "out")
    project.launch("--resume=latest", on=there, status=67)
    project.command("discard", "snapshots", status=2)
    assert project.launch(on=there, status=67) == [] and "--name" in project.job.err
    for pid in children(owner.pid):  # as if its host had died, so nobody removes the owner file
        os.kill(pid, signal.SIGKILL if "ddl-owner" in Path(f"/proc/{pid}/comm").read_text() else 0)
    owner.signal(signal.SIGKILL)
    assert list(project.directory.glob("*.owner*"))
    assert project.start(on=there, SEED="3").expect(0, 60).out == "10 1\n"
    assert not list(project.directory.glob("*.owner*"))


def test_an_owner_that_is_being_stopped_is_waited_for(project):
    owner = project.start(THEN="import signal; signal.signal(15, signal.SIG_IGN); print(flush=True); time.sleep(2)")
    owner.wait_for_text("1\n\n", 60, "out")
    owner.signal(signal.SIGTERM)
    assert project.launch() == [10]


def test_a_restart_keeps_the_trainings_of_a_shell_script_apart(project):
    script = f"SEED=1 {PYTHON} train.py 1 && SEED=2 {PYTHON} train.py 2 && test $TORCHELASTIC_RESTART_COUNT = 1"
    job = project.run([project.ddlaunch, "--max-restarts=1", "--no-python", "sh", "-c", script],
                      env={"PYTHONPATH": python_package()})
    assert job.expect(0, 60).out == "0 1\n0 2\n10 1\n10 2\n"


def test_a_chain_gets_past_a_finished_stage_to_the_unfinished_one(project):
    stages = "snapshots.finish(); second = open_training('second', None, ''); print(bool(second.resume()) + 100)"
    assert project.launch("--resume=latest", THEN=stages + "; second.take(5, b'')") == [0, 100]
    assert project.launch("--resume=5", THEN=stages) == [10, 101]
    assert project.launch("--resume=latest", THEN=stages + "; second.finish()") == [20, 101]
    assert project.launch("--resume=latest") == []


def test_what_an_older_run_has_finished_does_not_cut_a_program_short(project):
    stages = "snapshots.finish(); second = open_training('second', 'b', ''); second.resume(); second.finish(); print(1)"
    assert project.launch(THEN=stages) + project.launch() == [0, 1, 0]
    assert project.launch("--resume=latest", THEN=stages) == [10, 1]


LEAVING = """
import os, sys
from ddlaunch._lifecycle import Lifecycle, open_training
from ddlaunch._snapshots import Fact
snapshots = open_training("snapshots", None, "")
print(len(snapshots._choose().remarks), Lifecycle(snapshots).repeats_stop(), flush=True)
snapshots._describe(Fact.REMARKS, "x" * 7000)
snapshots.resume()
Lifecycle(snapshots).leave()
if os.environ["TORCHELASTIC_RESTART_COUNT"] == "0":
    exec(os.environ["THEN"])
"""


@pytest.mark.parametrize("end, repeats", [("os.kill(os.getpid(), 9)", True), ("sys.exit(1)", False)])
def test_a_restart_has_the_remarks_and_repeats_a_stop_unless_the_program_has_exited(project, end, repeats):
    (project.folder / "train.py").write_text(LEAVING)
    assert project.start("--max-restarts=1", THEN=end).expect(0, 60).out == f"0 False\n7000 {repeats}\n"


def test_jobs_that_start_at_once_never_share_a_training(project):
    project.launch()
    wait = "while not os.path.exists('go'): time.sleep(0.01)"
    jobs = [project.start(THEN=wait) for _ in range(4)]
    wait_until(lambda: all(job.out or not job.running for job in jobs), "all have begun or are refused", 60)
    (project.folder / "go").touch()
    assert sorted(job.expect(0 if job.out else 67, 60).out for job in jobs) == 3 * [""] + ["10 1\n"]


def test_an_owner_that_was_taken_for_dead_writes_nothing_more(project):
    owner = project.start(THEN="while not os.path.exists('go'): time.sleep(0.01)")
    owner.wait_for_text("0 1", 60, "out")
    next(project.directory.glob("*.owner*")).unlink()
    owner.wait_for_text("taken over", 30)
    (project.folder / "go").touch()
    owner.expect(0, 60)
    assert not parts_on_disk(project.directory)


def test_list_verify_and_discard(probes, project):
    for step in "12":
        probes.save("replicated=1000", step)
    (project.directory / "notes.txt").write_text("the user's")
    rows = [line.split()[:6] for line in project.command("list", "snapshots").out.splitlines()[1:3]]
    assert [[row[0], *row[2:]] for row in rows] == [[step, "587.2", "KiB", "2", "complete"] for step in "21"]
    project.command("verify", "snapshots")
    (part,) = project.directory.glob("*-step2-*.rank1")
    damage([part], "rank 1", 2)
    assert part.name in project.command("verify", "snapshots", status=1).out
    part.unlink()
    assert "2 of 3 parts" in project.command("verify", "snapshots", "2", status=1).out
    for wrong in (["snapshots", "7"], ["snapshots", ""], ["missing"]):
        project.command("discard", *wrong, status=2)
    project.command("discard", "snapshots", "2")
    assert set(parts_on_disk(project.directory)) == {1}
    project.command("discard", "snapshots")
    assert list(project.files()) == ["notes.txt"]


def test_a_part_with_the_mark_of_an_unfinished_file_counts_nowhere(probes, project):
    for step in "12":
        probes.save(steps=step)
    (part,) = project.directory.glob("*-step2-*.rank1")
    Path(f"{part}.begun.partial").touch()
    assert "1 of 2 parts" in project.command("list", "snapshots").out
    project.command("verify", "snapshots", status=1)
    for which in ("2", part):
        assert "1 of 2 parts" in project.command("export", "snapshots", which, "file", status=1).err
    (training,) = json.loads(project.command("list", "snapshots", "--json").out)["trainings"]
    assert [(one["step"], one["complete"]) for one in training["snapshots"]] == [(2, False), (1, True)]
    assert probes.load() == {("disk", 1)}


def test_the_list_shows_identities_without_secrets(probes, project):
    for number, identity in enumerate(['fold "1" {}', '{"hf_token": "hunter2"}']):
        (project.folder / str(number)).write_text(identity)
        probes.save(f"identity=open('{number}').read()", ranks=1)
    table, line = (project.command("list", "snapshots", *flags).out for flags in ([], ["--json"]))
    assert 'fold "1" {}' in table and "hunter2" not in table + line
    hidden, plain = sorted(one["identity"] for one in json.loads(line)["trainings"])
    assert hidden.startswith("***") and plain == 'fold "1" {}'
    assert not any(b"hunter2" in content for content in project.files().values())
    assert probes.load("identity=open('1').read()", ranks=1) == {("disk", 2)}
    assert json.loads(project.command("list", ".", "--json").out) == {"trainings": []}
    project.command("discard", "snapshots", "--json", status=2)


@pytest.mark.parametrize(("redirect", "answer"), [("", "y\n"), ("</dev/null", "")])
def test_discard_asks_on_a_terminal_before_it_removes_several_trainings(probes, project, environment, redirect, answer):
    def discard(typed, rest=""):
        command = ["sh", "-c", f'"$0" snapshots discard snapshots {rest}', project.ddlaunch]
        return talk(command, typed, project.folder, environment)[0]

    for identity in "ab":
        probes.save(f"identity='{identity}'", ranks=1)
    before = project.files()
    assert [discard(refusal) for refusal in ("\n", "no\n", "\x04")] == [1, 1, 1] and project.files() == before
    assert discard(answer, redirect) == 0 and not project.files()


def test_older_snapshots_give_way_when_room_is_short(probes, cluster):
    (host,) = cluster(1)
    probes.directory.mkdir()
    mount(host, "-t", "tmpfs", "-o", "size=2700k", "none", probes.directory)
    for step in range(1, 7):
        probes.launch(f"probe = Probe(own=1 << 20)\nprobe.resume()\nassert probe.take_all({step})", ranks=1,
                      start=host.run).expect(0, 60)
        assert not probes.lines_with("cannot write")
    listing = subprocess.run(host.holder.inside("ls", probes.directory, mount=True), capture_output=True, check=True)
    assert listing.stdout.count(b"rank0") == 2 and b"-step6-" in listing.stdout


def test_the_librarys_warnings_reach_the_console_and_the_events_under_redirects(probes):
    for step in "12":
        probes.save(steps=step)
    next(probes.directory.glob("*-step2-*.rank1")).unlink()
    probes.launch("Probe().resume()", "--redirects=3", "--log-dir=logs", "--events=events").expect(0, 60)
    events = map(json.loads, (probes.folder / "events").read_text().splitlines())
    warnings = [event["text"] for event in events if event["level"] == "warning"]
    (damaged,) = [text for text in warnings if "step 2" in text]
    assert damaged in probes.said() and len(warnings) == probes.said().count("warning: ")
