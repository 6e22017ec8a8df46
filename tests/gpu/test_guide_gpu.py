"""What the guide tells a new user to do: test the node, and build and run the two programs of docs/guide/cpp.md."""
import os
import re
import sys

import pytest
from harness.fixtures import ROOT
from harness.real_gpus import needs_a_gpu

sys.path.append(str(ROOT / "tests/docs"))
from pages import named_block

pytestmark = [needs_a_gpu, pytest.mark.skipif("GPU_PROGRAMS" not in os.environ, reason="run it with tests/gpu/run")]


@pytest.fixture
def build(run, tmp_path):
    """Builds with the guide's commands. Only the least version of CMake is lowered, since the machine may lack it."""
    def text_of(name):
        return named_block("docs/guide/cpp.md", name).text

    def make(source, project):
        (tmp_path / "train.cpp").write_text(text_of(source))
        (tmp_path / "CMakeLists.txt").write_text(re.sub(r"VERSION ([\d.]+)", r"VERSION 3.24...\1", text_of(project)))
        run(["bash", "-ec", text_of("build")], name="build").expect(0, 180)
        return tmp_path / "train"

    return make


def test_the_second_program_ends_the_same_after_a_kill(build, launch):
    command = ["--max-restarts=3", build("program", "cmake")]
    unbroken, killed = launch(*command, agents=2, name="unbroken"), launch(*command, agents=2)
    killed.kill_after_a_snapshot()
    assert killed.succeeds(restarts=1)["resumes"][0]["step"] > 0, killed.describe()
    unbroken.succeeds()
    last = [re.findall(r"step 200: y = (\S+) x \+ (\S+)", job.out) for job in (unbroken, killed)]
    assert last[0] == last[1] and [float(one) for one in last[0][0]] == pytest.approx([3, 2], abs=0.05), last


def test_the_first_program_counts_its_ranks(build, launch):
    job = launch(build("bootstrap", "bootstrap-cmake"), agents=2)
    job.succeeds()
    assert sorted(re.findall(r"^rank (\d) of 2", job.out, re.MULTILINE)) == ["0", "1"], job.describe()


def test_the_node_passes_its_test(run, ddlaunch):
    process = run([ddlaunch, "test", "--standalone", "--nproc-per-node=gpu"]).expect(0, 120)
    assert "GPU" in process.out + process.err, process.describe()
