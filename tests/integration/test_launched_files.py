"""A restart runs the files that were launched, or the job ends. The programs need no PyTorch."""
import secrets
import shutil

import pytest
from harness.fixtures import PYTHON, python_package
from harness.snapshots import parts_on_disk
from harness.waiting import wait_until

pytestmark = pytest.mark.release_only  # the shared library is built without sanitizers

REFUSED = 67

# Each round prints the versions of the two modules. The first runs $THEN and fails, and the next runs $AFTER.
TRAIN = """\
import os, sys, time
import ddlaunch
from parts import net
VERSION = "old"
def report():
    print(VERSION, net.VERSION, __file__, net.__file__, sys.argv, sys.path[0], flush=True)
def edit(*paths):
    os.system("sed -i '/^VERSION/s/old/new/; s/^rate: 1/rate: 2/; 1i # edited' " + " ".join(paths))
if __name__ == "__main__":
    steering = dict(os.environb)
    is_first = not os.path.exists("began")
    open("settings.yaml").close()
    exec(steering.get(b"BEFORE", ""))
    snapshots = ddlaunch.Snapshots("snapshots", identity=steering.get(b"IDENTITY", b"").decode())
    newest = snapshots.resume()
    snapshots.mark_loaded()
    exec(steering.get(b"OPENED", ""))
    snapshots.take(newest.step + 1 if newest else 1, b"state")
    snapshots.wait()
    report()
    open("began", "w").close()
    exec(steering.get(b"THEN" if is_first else b"AFTER", ""))
    sys.exit(is_first)
"""
EDIT = "edit('train.py', 'parts/net.py')"


class Project:
    def __init__(self, folder, ddlaunch, run):
        self.folder, self.ddlaunch, self.run = folder, ddlaunch, run
        self.name = f"--rdzv-id={secrets.token_hex(8)}"
        (folder / "parts").mkdir()
        (folder / "train.py").write_text(TRAIN)
        (folder / "parts/__init__.py").touch()
        (folder / "parts/net.py").write_text('VERSION = "old"\n')
        (folder / "settings.yaml").write_text("rate: 1\n")
        (folder / "wrapper").write_text(f"#!/bin/sh\nPYTHONPATH={python_package()} {PYTHON} train.py\n")
        (folder / "wrapper").chmod(0o755)

    def start(self, *words, **env):
        words = words or ["train.py"]
        python = [] if "--no-python" in words else [f"--python={PYTHON}"]
        command = [self.ddlaunch, self.name, "--restart-backoff=0", "--max-restarts=1", *python, *words]
        return self.run(command, env={"PYTHONPATH": python_package(), "PYTHONDONTWRITEBYTECODE": "", **env})

    def launch(self, *words, status=0, **env):
        self.job = self.start(*words, **env).expect(status, 60)
        return self.job.out.splitlines()


@pytest.fixture
def project(tmp_path, ddlaunch, run):
    return Project(tmp_path, ddlaunch, run)


@pytest.mark.parametrize("words", ["train.py --flag", "--preload=off ./train.py", "--preload=json train.py", "-m train",
                                   "--snapshots train.py", "--no-python ./wrapper"])
def test_a_restart_runs_the_launched_text_under_its_own_paths(project, words):
    other_run = f"os.system('{PYTHON} -I -m compileall -q parts')"
    first, second = project.launch(*words.split(), THEN=f"{EDIT}; {other_run}")
    assert first == second and first.startswith("old old") and "runs the launched text" in project.job.err
    imported = project.run([PYTHON, "-c", "from parts import net; print(net.VERSION)"]).expect(0, 60)
    assert imported.out == "new\n"


def test_a_restart_without_an_edit_has_no_hook(project):
    project.launch(AFTER="assert not {'DDLAUNCH_HOOK', 'DDLAUNCH_LAUNCHED_TEXT'} & set(os.environ)")
    assert "launched" not in project.job.err


def test_tracebacks_and_spawned_children_have_the_launched_text(project):
    spawn = "import multiprocessing as m; child = m.get_context('spawn').Process(target=report); child.start()"
    lines = project.launch(status=1, IDENTITY="a", THEN=EDIT, AFTER=f"{spawn}; child.join(); 1 / 0")
    assert len(lines) == 3 and len(set(lines)) == 1
    assert 'exec(steering.get(b"THEN"' in project.job.err and "_launched" not in project.job.err


def test_removed_modules_come_back(project):
    first, second = project.launch(THEN="os.system('rm -r train.py parts')")
    assert first == second


def test_the_record_keeps_the_launched_text(project):
    project.launch(status=1, THEN=EDIT, AFTER="sys.exit(1)")
    project.launch()
    assert "train.py has changed" in project.job.err


def test_a_module_that_is_edited_during_the_restart_is_not_run(project):
    (project.folder / "late.py").write_text('VERSION = "old"\n')
    late = "import late; print(late.VERSION, flush=True)"
    lines = project.launch(THEN=late, AFTER=f"edit('late.py'); {late}")
    assert [line.split()[0] for line in lines] == ["old"] * 5


@pytest.mark.parametrize("path, status", [("train.py", 0), ("parts/net.py", REFUSED)])
def test_only_the_script_is_known_if_it_is_saved_while_the_job_starts(project, path, status):
    lines = project.launch(status=status, BEFORE=f"is_first and (time.sleep(0.05), edit('{path}'))")
    assert all(line.startswith("old old") for line in lines)


def test_a_module_that_the_job_generates_is_no_obstacle(project):
    project.launch(BEFORE="is_first and (time.sleep(0.05), os.system('echo > made.py')); time.sleep(0.05); import made")


@pytest.mark.parametrize("words, path", [("train.py", "settings.yaml"), ("--no-python ./wrapper", "wrapper")])
def test_another_changed_file_ends_the_job_and_the_snapshot_stays(project, words, path):
    assert len(project.launch(*words.split(), status=REFUSED, THEN=f"os.system('echo >> {path}')")) == 1
    assert path in project.job.err and parts_on_disk(project.folder / "snapshots")


def test_allow_inexact_accepts_a_changed_file(project):
    project.launch("--allow-inexact", "train.py", THEN="edit('settings.yaml')")
    assert "settings.yaml" in project.job.err


@pytest.mark.parametrize("change, status", [("edit('parts/net.py')", REFUSED),
                                            ("os.system('echo >> parts/net.py')", 0)])
def test_a_module_beyond_the_limit_may_only_get_new_comments(project, change, status):
    (project.folder / "parts/net.py").write_text('VERSION = "old"\n' + "#" * (2 << 20))
    project.launch(status=status, THEN=change)


def test_files_that_the_job_writes_may_change(project):
    (project.folder / "wrapper").write_text(f"#!/bin/sh\necho $$ > made.yaml\nsleep 0.05\n{PYTHON} train.py\n")
    project.launch("--no-python", "./wrapper", BEFORE="open('made.yaml').close()",
                   THEN="open('settings.yaml', 'a').write('steps: 1')")


def test_a_job_without_a_training_only_warns(project):
    (project.folder / "train.py").write_text("open(__file__, 'w').write('print(2)'); exit(1)")
    assert project.launch() == ["2"] and "train.py has changed since the launch" in project.job.err


def test_ddlaunch_restart_takes_the_edits_which_then_count_as_launched(project):
    undo = "os.system('sed -i /^VERSION/s/new/other/ parts/net.py')"
    job = project.start(THEN=f"{EDIT}; edit('settings.yaml'); print('edited', flush=True); time.sleep(60)",
                        AFTER=f"newest.step == 1 and ({undo}, sys.exit(1))", PET_SHUTDOWN_TIMEOUT="1")
    wait_until(lambda: "edited" in job.out, job.describe, 60, 0.05)
    project.run([project.ddlaunch, "restart", project.name])
    lines = job.expect(0, 60).out.splitlines()
    assert [line[:7] for line in lines] == ["old old", "edited", "new new", "new new"]
    assert "takes the edited parts/net.py, settings.yaml, train.py" in job.err


def test_a_node_that_joins_later_runs_the_launched_text(project, cluster):
    hosts = cluster(2)
    shutil.copytree(project.folder / "parts", project.folder / "other/parts")
    (project.folder / "other/parts/net.py").write_text('VERSION = "new"\n')
    (project.folder / "other/train.py").write_text("print('another program')")
    (project.folder / "other/settings.yaml").write_text("rate: 1\n")
    (project.folder / "other/began").touch()
    command = [project.ddlaunch, project.name, "--nnodes=1:2", "--rdzv-backend=c10d", "--rdzv-endpoint=h0:29400",
               "--rdzv-conf=last_call_timeout=0", "--shutdown-timeout=1", f"--python={PYTHON}", "train.py"]
    env = {"PYTHONPATH": python_package(), "OPENED": "is_first and (open('began', 'w'), time.sleep(60))"}
    first = hosts[0].run(command, env=env)
    wait_until((project.folder / "began").exists, first.describe, 60, 0.05)
    second = hosts[1].run(["env", "--chdir=other", *command], env=env)
    assert second.expect(0, 60).out.startswith(f"old old {project.folder}/other/train.py")


@pytest.mark.parametrize("then, entries", [("os.system('touch data/b')", "a/b/"), ("open('data/b', 'w')", "")])
def test_a_listed_folder_counts_as_data_unless_the_program_writes_there(project, then, entries):
    (project.folder / "data").mkdir()
    (project.folder / "data/a").touch()
    describe = "ddlaunch._listed_folders.describe(lambda name, entries: print(entries, flush=True))"
    lines = project.launch(BEFORE="import glob; glob.glob('data/*')", THEN=then, AFTER=describe)
    assert "".join(lines[2:]) == entries
