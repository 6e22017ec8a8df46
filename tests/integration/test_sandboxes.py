"""Service meshes, remapped root, gVisor, and mounts of object stores."""
import json
import os
import shutil
import signal
import tempfile

import pytest
from harness.fixtures import PYTHON, WORKERS, need, python_package
from harness.fuse import ObjectMount
from harness.launching import agent
from harness.preloading import Project

pytestmark = [pytest.mark.release_only, pytest.mark.tier("full")]  # the shared library is built without sanitizers


@pytest.mark.parametrize("source", ["127.0.0.6", "own"])
def test_nodes_behind_sidecars_outlive_their_coordinator(job, source):
    need("nft")
    running = job(3, "2:3", agents=0)
    sidecars = [host.run([PYTHON, WORKERS / "sidecar.py", source]) for host in running.hosts]
    for index, host in enumerate(running.hosts):
        sidecars[index].wait_for_text("listening")
        host.run(["nft", "add table ip t; add chain ip t c { type nat hook prerouting priority -100; }; "
                  "add rule ip t c meta l4proto tcp redirect to :15006"]).expect(0)
    for index in range(3):
        running.start(index)
    first, _ = running.wait_for_round(3)
    running.agents[0].signal(signal.SIGKILL)
    running.wait_for_round(2, first)
    running.end()
    for sidecar in sidecars:
        sidecar.signal(signal.SIGKILL)
        sidecar.wait()


def test_users_who_are_both_root_inside_share_no_folder(run, ddlaunch):
    if os.geteuid() != 0:
        pytest.skip("changing the user needs root")
    with tempfile.TemporaryDirectory(dir="/tmp") as shared:
        os.chmod(shared, 0o1777)
        launcher = shutil.copy(ddlaunch, shared)
        for uid in (61001, 61002):
            run(["setpriv", f"--reuid={uid}", f"--regid={uid}", "--clear-groups", "unshare", "--map-root-user",
                 *agent(launcher, ["--no-python", "/bin/true"], "--tee=3")],
                env={"TMPDIR": shared, "XDG_RUNTIME_DIR": f"{shared}/none"}, cwd=shared).expect(0)
            shutil.rmtree(f"/dev/shm/ddlaunch-ports-{uid}")
            assert os.stat(f"{shared}/ddlaunch-logs-{uid}").st_mode & 0o77 == 0


GVISOR = ["runsc", "--network=none", "--ignore-cgroups", "do"]


@pytest.mark.tier("release")
def test_a_job_restarts_in_gvisor(run, ddlaunch):
    need("runsc")
    script = "[ $TORCHELASTIC_RESTART_COUNT = 1 ] && exit; setsid sleep 600 & exit 3"
    check = '"$@" && ! grep -qs sleep /proc/*/comm'
    run([*GVISOR, "sh", "-c", check, "sh",
         *agent(ddlaunch, ["--no-python", "sh", "-c", script], "--max-restarts=1")]).expect(0, 60)


@pytest.mark.tier("release")
def test_workers_are_forked_in_gvisor(run, ddlaunch, tmp_path):
    need("runsc")
    project = Project(tmp_path, run, ddlaunch)
    project.write("train.py", "import torch\nassert torch.PRELOADED\n"
                              "assert b'RANK=' in open('/proc/self/environ', 'rb').read()")
    project.launch("--preload=torch", before=GVISOR).expect(0, 60)


@pytest.fixture
def bucket(tmp_path):
    with ObjectMount(tmp_path / "bucket") as made:
        yield made


@pytest.fixture
def script(run, ddlaunch):
    def start(text, *flags, ranks=1):
        text = "import ddlaunch, os\nworld = ddlaunch.World.from_environment()\n" + text
        program = ["--no-python", PYTHON, "-c", text]
        return run(agent(ddlaunch, program, *flags, workers_here=ranks), env={"PYTHONPATH": python_package()})

    return start


OPEN = "checkpoints = ddlaunch.Checkpoints(world, 'bucket')\nnewest = checkpoints.load()\n"


@pytest.mark.parametrize("save", ["save", "save_shard"])
def test_checkpoints_need_no_rename(bucket, script, save):
    script(OPEN + f"for step in (1, 2, 3): checkpoints.{save}(step, bytes([step]) * 300_000, b'end')",
           ranks=2).expect(0)
    script(OPEN + "assert newest.step == 3 and newest.data == b'\\3' * 300_000 + b'end'", ranks=2).expect(0)
    assert sorted(name for name in bucket.files if name.endswith((".ckpt", ".partial"))) == [
        "run1-gen1-step2.ckpt", "run1-gen1-step3.ckpt"]


@pytest.mark.parametrize("steps", [1, 2])
def test_a_checkpoint_that_was_cut_short_in_place_is_not_loaded(bucket, script, steps):
    """The limit on a file's size kills the writer in the middle of its last save."""
    script(OPEN + f"""
import resource, signal
signal.signal(signal.SIGXFSZ, signal.SIG_DFL)
resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
resource.setrlimit(resource.RLIMIT_FSIZE, (100_000, 100_000))
for step in range(1, {steps + 1}): checkpoints.save(step, bytes(200_000 if step == {steps} else 10))
""").expect(128 + signal.SIGXFSZ)
    assert len(bucket.files[f"run1-gen1-step{steps}.ckpt"]) == 100_000
    script(OPEN + f"assert (newest.step if newest else 0) == {steps - 1}\ncheckpoints.save(5, b'')").expect(0)
    assert all(len(content) < 1000 for content in bucket.files.values())


def test_reports_need_no_rename(bucket, script):
    script("os.environ['TORCHELASTIC_ERROR_FILE'] = 'bucket/error'\nassert ddlaunch.report_error('no data')",
           "--result-file=bucket/result").expect(0)
    assert json.loads(bucket.files["result"])["exit_code"] == 0
    assert b"no data" in bucket.files["error"] and len(bucket.files) == 2


def test_snapshots_need_no_rename(bucket, script):
    resume = ("snapshots = ddlaunch.Snapshots('bucket', identity='one')\nnewest = snapshots.resume()\n"
              "state = bytes(range(256)) * 20_000\n")
    script(resume + "snapshots.take_replicated(1, state)\nassert snapshots.wait()", "--max-restarts=1").expect(0)
    assert not [name for name in bucket.files if ".partial" in name]
    script(resume + "assert newest.replicated.data == state\nsnapshots.finish()", "--max-restarts=1").expect(0)
    assert [name.split(".")[-1] for name in bucket.files] == ["gitignore", "finished"]
