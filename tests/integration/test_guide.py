"""The complete program of docs/library/cpp.md: installed, and compiled and run by the page's own commands."""
import os
import signal
import subprocess
import sys
from pathlib import Path

import pytest
from harness.fixtures import ROOT, need
from harness.launching import wait_for_workers

sys.path.append(str(ROOT / "tests/docs"))
from pages import named_block


def test_the_page_shows_the_whole_file():
    assert named_block("docs/library/cpp.md", "program").text == (ROOT / "examples/train.cpp").read_text()


@pytest.mark.release_only
def test_it_trains_through_a_kill_and_resumes(run, ddlaunch, tmp_path, mark):
    need("pkg-config")
    build, prefix = Path(ddlaunch).absolute().parent, tmp_path / "prefix"
    subprocess.run(["cmake", "--install", build / "src/worker", "--prefix", prefix], check=True)
    found = {"PKG_CONFIG_PATH": str(next(prefix.rglob("pkgconfig"))), "PATH": f"{build}:{os.environ['PATH']}"}
    job = run(["bash", "-ec", f"cd {tmp_path}\n" + named_block("docs/library/cpp.md", "build-and-run").text], env=found)
    job.wait_for_text("epoch 2:", stream="out", seconds=120)
    before = wait_for_workers(mark, 4)
    os.kill(before[0], signal.SIGKILL)
    alone = run([tmp_path / "train"])
    lines = job.expect(0, 60).out.splitlines()
    assert lines[-1] == "epoch 10: y = 3.0000 x + 2.0000" and job.out.count("epoch 1:") == 1, job.describe()
    assert set(lines) == set(alone.expect(0, 60).out.splitlines())
    assert run([tmp_path / "train", tmp_path / "checkpoints"]).expect(0, 60).out == "", "nothing is left to train"
