"""The records of ended jobs: what `status` says of them, and that no home directory can harm a job."""
import json
import os
import signal
import subprocess
import time
from pathlib import Path

import pytest
from harness.fixtures import PYTHON, python_package
from harness.fuse import INIT, Mount
from harness.launching import UNTIL_GO, agent, launch_on
from harness.procfs import assert_nothing_left
from harness.waiting import TIME_SCALE, wait_until

TRUE = ["--no-python", "/bin/true"]


@pytest.fixture
def records(environment):
    return lambda: sorted(Path(environment["XDG_STATE_HOME"]).glob("ddlaunch/jobs/*"))


@pytest.fixture
def name(mark):
    """An id that cannot be a host's name, so that `status` asks no resolver."""
    return f"../a b/é:[{mark}"


def test_a_failure_is_kept_privately_and_scripts_see_no_change(run, ddlaunch, records, name):
    before = run([ddlaunch, "status", "--json", name]).expect(1)
    run([ddlaunch, f"--rdzv-id={name}", "--max-restarts=1", "--no-python", "sh", "-c",
         "echo ValueError: hush $KEY >&2; exit 7"], env={"KEY": "hush", "DDLAUNCH_TOKEN": "hush" * 4}).expect(7)
    [record] = records()
    assert [path.stat().st_mode & 0o777 for path in (record, record.parent)] == [0o600, 0o700]
    assert "hush" not in record.read_text()
    status = run([ddlaunch, "status", name]).expect(1)
    assert "exit code 7" in status.err and "ValueError" in status.err and not status.out
    after = run([ddlaunch, "status", "--json", name]).expect(1)
    assert (after.out, after.err) == (before.out, before.err)


def test_status_opens_with_the_error_and_its_place(run, ddlaunch, records, tmp_path):
    (tmp_path / "train.py").write_text("import sys\nraise ValueError('cannot log in with ' + sys.argv[2])\n")
    run([ddlaunch, "--no-python", PYTHON, "train.py", "--hub_token", "hush1234"]).expect(1)
    job_id = json.loads(records()[0].read_text())["job_id"]
    for word in (f"--rdzv-id={job_id}", job_id, job_id[:-1]):
        first, error, place, *_ = run([ddlaunch, "status", word]).expect(1).err.splitlines()
        assert job_id in first and error.endswith("ValueError: cannot log in with ***") and "train.py:2" in place
    as_json = run([ddlaunch, "status", "--json", job_id[:-1]]).expect(1)
    assert not as_json.out and "29400" not in as_json.err


def test_the_start_of_an_id_shows_a_running_job_unless_it_is_a_whole_id(run, ddlaunch, records, name):
    run([ddlaunch, f"--rdzv-id={name}1", *TRUE]).expect(0)
    for end in ("10x", "11x"):
        run([ddlaunch, f"--rdzv-id={name}{end}", *UNTIL_GO])
    wait_until(lambda: len(records()) == 3, "all are on record")
    assert json.loads(run([ddlaunch, "status", "--json", f"{name}10"]).expect(0).out)["job_id"] == f"{name}10x"
    assert "finished" in run([ddlaunch, "status", f"{name}1"]).expect(1).err
    candidates = run([ddlaunch, "status", name]).expect(1).err
    assert f"{name}10x" in candidates and f"{name}11x" in candidates
    run([ddlaunch, "stop", f"{name}10"]).expect(1)


def test_an_old_record_passes_neither_for_a_running_job_nor_for_a_killed_one(run, ddlaunch, records, name):
    run([ddlaunch, f"--rdzv-id={name}", *TRUE]).expect(0)
    job = run([ddlaunch, f"--rdzv-id={name}", *UNTIL_GO])
    wait_until(lambda: len(records()) == 2 and records()[1].read_text(), "the second launch is on record")
    assert not run([ddlaunch, "status", name]).expect(0).err
    job.signal(signal.SIGKILL)
    job.wait()
    text = run([ddlaunch, "status", name]).expect(1).err
    assert text.index("no result") < text.index("finished")


@pytest.mark.release_only
def test_a_stopped_job_tells_its_step(run, ddlaunch, name):
    script = "import ddlaunch, time; ddlaunch.checkpoint_requested(41); print('up'); time.sleep(600)"
    job = run([ddlaunch, f"--rdzv-id={name}", "--shutdown-timeout=1", "--no-python", PYTHON, "-c", script],
              env={"PYTHONPATH": python_package()})
    job.wait_for_text("up", stream="out")
    job.signal(signal.SIGINT)
    job.expect(66)
    text = run([ddlaunch, "status", name]).expect(1).err
    assert "was stopped" in text and "step  41" in text


def test_one_node_writes_and_each_can_ask(cluster, ddlaunch, records):
    hosts = cluster(2)
    hosts[1].mount_own_shm()
    for process in launch_on(hosts, ddlaunch, TRUE, "--rdzv-id=run7"):
        process.expect(0)
    assert len(records()) == 1
    for words in ([], ["run7"]):
        text = hosts[1].run([ddlaunch, "status", *words]).expect(1).err
        assert "job run7" in text and "finished" in text and ":29400" not in text


def test_jobs_that_end_at_once_leave_the_last_hundred(run, ddlaunch, records, tmp_path, mark):
    jobs = [run(agent(ddlaunch, UNTIL_GO, workers_here=1)) for _ in range(8)]
    wait_until(lambda: len(records()) == 8, "all are on record")
    folder = records()[0].parent
    for index in range(120):
        (folder / f"{time.time_ns() // 1000}-{index}.json").write_text("{}")
    (tmp_path / "go").touch()
    for job in jobs:
        job.expect(0)
    assert_nothing_left(mark)
    assert 92 <= len(records()) <= 100  # a listing may show a file under both its names
    assert [json.loads(path.read_text()).get("exit_code") for path in records()[-8:]] == [0] * 8


@pytest.mark.parametrize("kind", ["own", "missing", "foreign"])
def test_only_an_own_home_gets_the_folder(run, ddlaunch, tmp_path, kind):
    home = tmp_path / "home"
    if kind != "missing":
        home.mkdir()
    if kind == "foreign":
        if os.geteuid() != 0:
            pytest.skip("giving a folder away needs root")
        os.chown(home, 200_001, -1)
    assert not run([ddlaunch, *TRUE], env={"HOME": str(home), "XDG_STATE_HOME": "relative"}).expect(0).err
    assert (home / ".local").exists() == (home / ".local/state/ddlaunch/jobs").exists() == (kind == "own")


def test_a_full_home_is_silent(cluster, ddlaunch, tmp_path):
    script = 'mkdir home && mount -t tmpfs -o size=4k none home && echo >home/all && exec "$@"'
    job = cluster(1)[0].run(["env", f"--chdir={tmp_path}", "sh", "-c", script, "sh", ddlaunch, *TRUE],
                            env={"XDG_STATE_HOME": f"{tmp_path}/home"})
    assert not job.expect(0).err


class HangingMount(Mount):
    """It takes requests and answers none, so not even SIGKILL ends a caller."""

    def __init__(self, path):
        self.held = []
        super().__init__(path)

    def holds(self, operation, number, _caller):
        if operation != INIT:
            self.held.append(number)
        return operation != INIT

    def __exit__(self, *_):
        subprocess.run(["umount", "--force", "--lazy", "--no-canonicalize", self.path], check=True)


@pytest.mark.tier("full")
@pytest.mark.alone
@pytest.mark.release_only
def test_a_hanging_home_holds_up_neither_the_exit_nor_a_pipe(run, ddlaunch, tmp_path, name):
    piped = ["bash", "-o", "pipefail", "-c", '"$@" 2>&1 | cat', "bash", ddlaunch]
    with HangingMount(tmp_path / "home") as home:
        env = {"HOME": str(home.path), "XDG_STATE_HOME": ""}
        job = run([*piped, "--no-python", "sh", "-c", "sleep 0.6; date +%s.%N"], env=env).expect(0)
        assert home.held and time.time() - float(job.out) < 0.4 * TIME_SCALE
        assert str(home.path) in run([*piped, "status", name], env=env).expect(1, 5).out


@pytest.mark.tier("full")
@pytest.mark.release_only
def test_a_wait_for_the_token_on_a_hanging_home_names_that_file(run, ddlaunch, tmp_path, loopback_port):
    endpoint = f"127.0.0.1:{loopback_port}"
    launch = ["--nnodes=2", f"--rdzv-endpoint={endpoint}", "--no-python", "true"]
    with HangingMount(tmp_path / "home") as home:
        env = {"HOME": str(home.path), "XDG_CONFIG_HOME": ""}
        for waiting in [run([ddlaunch, *arguments], env=env) for arguments in (launch, ["status", endpoint])]:
            waiting.wait_for_text(f"token file {home.path}/.config/ddlaunch/token", 20)
