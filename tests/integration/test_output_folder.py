"""A trainer's snapshots keep an empty output folder empty, and move in once it has content. Needs no framework."""
import os
import subprocess

import pytest
from harness.fixtures import PYTHON, python_package

pytestmark = pytest.mark.release_only  # the shared library is built without sanitizers

# Adds 10 steps in each round. It prints where it starts, and what it has found in its output folder.
TRAIN = """
import os
import ddlaunch
from ddlaunch.pytorch.trainers.folder import Folder
steering = dict(os.environb)  # These variables steer the test, and are no settings of the training.
os.chdir(steering.get(b"NODE", b"."))
output = steering.get(b"OUTPUT", b"out").decode()
found = sorted(os.listdir(output)) if os.path.exists(output) else []
ddlaunch.barrier()
folder = Folder(output, None, 60)
snapshots = ddlaunch.Snapshots(folder.path)
newest = snapshots.resume()
step = newest.step if newest else 0
snapshots.mark_loaded()
os.write(1, " ".join([str(step), *found]).encode() + b"\\n")
def save():
    open(f"{output}/model", "w").close()
exec(steering.get(b"FIRST", ""))
folder.on_step(has_saved=False)
snapshots.take(step + 10, b"state")
snapshots.wait()
exec(steering.get(b"THEN", ""))
"""


@pytest.fixture
def top(tmp_path):
    (tmp_path / "train.py").write_text(TRAIN)
    (tmp_path / "top").mkdir()
    return tmp_path / "top"


@pytest.fixture
def start(top, run, ddlaunch):
    def start(*flags, wrapper=(), **env):
        command = [*wrapper, ddlaunch, "--restart-backoff=0", f"--python={PYTHON}", *flags, top.parent / "train.py"]
        return run(command, env={"PYTHONPATH": python_package(), **env}, cwd=top)

    return start


@pytest.fixture
def launch(start):
    return lambda *flags, **options: start("--standalone", *flags, **options).expect(0, 60).out.splitlines()


@pytest.mark.parametrize("env", [{}, {"OUTPUT": "link/"}, {"OUTPUT": ".", "NODE": "out"}], ids=["plain", "link", "dot"])
def test_an_empty_folder_stays_empty_and_one_with_content_carries_the_snapshots(launch, top, env):
    (top / "out").mkdir(0o700)
    (top / "link").symlink_to("out")
    mode = (top / "out").stat().st_mode
    assert launch("--max-restarts=1", THEN="assert step", **env) == ["0", "10"]
    assert (top / ".out.snapshots").stat().st_mode == mode
    assert launch("--max-restarts=1", FIRST="save()", THEN="assert step > 20", **env) == ["20", "30 _snapshots model"]
    assert (top / "out").stat().st_mode == mode
    (top / "out").rename(top / "moved")
    assert launch(OUTPUT="moved") == ["40 _snapshots model"] and not list(top.glob(".moved*"))


@pytest.mark.parametrize(("first", "change", "line"), [
    ("", "rm -r out", "10"), ("", "rm -r out; mkdir out; touch out/log", "10 log"), ("", "rm -r .out.snapshots", "0"),
    ("save()", "rm -r out", "0"), ("save()", "rm -r out/*", "0"), ("save()", "rm -r out/_snapshots", "0 model"),
    ("", "chmod 755 out", "10"), ("", "touch out/log", "10 log"), ("", "touch out/log; rm out/log", "10"),
    ("", "cd ..; mv top old; cp -a old top", "10"), ("", "mv .out.snapshots out/_snapshots", "10 _snapshots"),
    ("", "mkdir out/_snapshots; mv .out.snapshots/*.record out/_snapshots", "10 _snapshots")])
def test_only_a_removal_of_the_snapshots_starts_anew(launch, top, first, change, line):
    launch(FIRST=first)
    subprocess.run(["sh", "-ec", change], cwd=top, check=True)
    assert launch() == [line]


@pytest.mark.parametrize("then", ["", "save()"])
def test_a_finished_training_is_found(launch, top, then):
    assert launch(THEN=f"snapshots.finish(); {then}") + launch("--resume=latest") == ["0"]
    snapshots = top / ("out/_snapshots" if then else ".out.snapshots")
    assert [path.suffix for path in snapshots.glob("[!.]*")] == [".finished"]
    assert not then or os.listdir(top) == ["out"]


def test_the_commands_take_either_name(launch, top, run, ddlaunch):
    def command(*words):
        return run([ddlaunch, "snapshots", *words], cwd=top).expect(0).out

    launch()
    (top / "link").symlink_to("out")
    assert "out/_snapshots" in command("list", "out")
    for name in ("out/_snapshots", "link/_snapshots/", top / "out/_snapshots"):
        assert "intact" in command("verify", name)
    command("discard", "out/_snapshots")
    assert launch(FIRST="save()") == ["0"]
    (top / ".out.snapshots").unlink()
    assert "intact" in command("verify", ".out.snapshots")


@pytest.mark.parametrize("second", ["a", "b"], ids=["shared", "a disk each"])
def test_two_nodes(start, top, loopback_port, second):
    def launch(*nodes, **env):
        flags = "--nnodes=2", "--nproc-per-node=2", "--master-addr=127.0.0.1", f"--master-port={loopback_port}"
        jobs = [start(*flags, f"--node-rank={rank}", NODE=node, **env) for rank, node in enumerate(nodes)]
        return [job.expect(0, 60).out.splitlines()[0] for job in jobs]

    (top / "a").mkdir()
    (top / "b").mkdir()
    assert launch("a", second) == ["0", "0"]
    assert launch("a", second, FIRST="os.environ['RANK'] == '0' and save()") == ["10", "10"]
    assert launch(second, "a") == ["20" if second == "b" else "20 _snapshots model", "20 _snapshots model"]


@pytest.mark.tier("full")
@pytest.mark.skipif(os.geteuid() != 0, reason="needs root")
@pytest.mark.parametrize("script", [
    'mount --bind out out; exec "$@"', 'chmod a-w .; exec setpriv --bounding-set=-dac_override "$@"',
    'mkdir -p .out.snapshots; chown 65534 .out.snapshots; exec "$@"'], ids=["mount point", "unwritable", "taken"])
def test_without_a_place_beside_the_folder_they_lie_inside(launch, top, script):
    (top / "out").mkdir()
    mode, wrapper = (top / "out").stat().st_mode, ("unshare", "--mount", "sh", "-ec", script, "sh")
    assert launch(wrapper=wrapper) + launch(wrapper=wrapper) == ["0", "10 _snapshots"]
    assert (top / "out").stat().st_mode == mode and not list(top.glob(".out.snapshots/*"))
